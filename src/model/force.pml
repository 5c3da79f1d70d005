/*
 * Forced quorum: core/log/forced-quorum.ts. Each force begins a generation, in which only the nodes that were present
 * vote. The votes never return to those of corosync here.
 */

/* The partition cannot commit, and all nodes outside it are off, as the operator confirms. */
#define hasProof(i) (n[i].generation == 0 && has(vote, i) && (n[i].ring & valid & (sole | proving)) != 0)
#define canForce(i) \
  (generation < FORCES && n[i].candidate == i && n[i].ring == (up | booting) && \
    !isMajority(n[i].ring & valid, n[i].voters) && !hasProof(i))
#ifdef BUG_NO_PROBE
#define FORCED_STATUS BY_PROBE
#else
#define FORCED_STATUS PROBING
#endif
/* Only the candidate stores the new generation in this step. The others join its view, unless they miss the start. */
inline force(i) {
  ask(i);
  b = i;
  each(a) {
    if
    :: has(without(n[i].ring, bit(i)), a) ->
      endLeadership(a);
      enterEpoch(a, n[i].entered, i);
      b = (isNewer(a, b) -> a : b)
    :: else
    fi
  }
  copyLog(i, b);
  propose(i, withStatus(newest(i), FORCED_STATUS));
  generation++;
  n[i].generation = generation;
  n[i].news = generation;
  n[i].voters = n[i].ring;
  n[i].commit = n[i].last;
  for (k : 0 .. ENTRIES - 1) { chosen[k] = n[i].log[k] }
  chosenLast = n[i].last;
  n[i].leadership = STARTING;
  n[i].members = n[i].ring;
  away = without(ALL, up);
#ifdef TWO_LOGS
  asked = n[i].ring;
#endif
  printf("node%d FORCES QUORUM with the log of node%d, and begins generation %d\n", i + 1, b + 1, generation);
  install(i, i)
}

/* The probe waits for each node that was present at the force, until it has reported or the takeover time has passed. */
#ifdef BUG_PROBES_VIEW_ONLY
#define isAwaited(i, j) false
#else
#define isAwaited(i, j) (has(without(n[i].voters, n[i].members), j) && (n[j].grants & n[i].members) != 0)
#endif
#define canProbe(i) \
  (isSettled(i) && statusOf(committed(i)) == PROBING && n[i].stored == n[i].members && \
    !isAwaited(i, 0) && !isAwaited(i, 1) && !isAwaited(i, NODES - 1))
inline probe(i) {
  b = lowest(running & n[i].members);
  if
  :: b == NOBODY ->
    propose(i, withStatus(committed(i), BY_PROBE));
    printf("node%d proposes entry %d: no member runs the resource\n", i + 1, entryNumber(n[i].last))
  :: else ->
    propose(i, assigned(committed(i), b));
    printf("node%d proposes entry %d: adopt the copy on node%d\n", i + 1, entryNumber(n[i].last), b + 1)
  fi
}

/* A running agent hears of a generation from a node that has stored it. `forgetMemory` covers an agent that starts. */
#define canHearNews(i) (has(up, i) && leaderOf(i).generation > n[i].news)
inline hearNews(i) {
  n[i].news = leaderOf(i).generation;
  printf("node%d hears of generation %d\n", i + 1, n[i].news)
}

/* A node that was off at the force may return at any time, without an event of the budget. */
#define canReturn(i) has(away, i)
inline comeBack(i) {
  beginBoot(i);
  printf("node%d has power again\n", i + 1)
}

inline powerOff(i) {
  endBoot(i);
  printf("EVENT: node%d loses power\n", i + 1)
}

/* The resource keeps running, so this copy may be one that no log knows. */
inline wipe(i) {
  if
  :: has(up, i) -> restartAgent(i)
  :: else
  fi;
  loseStore(i);
  printf("EVENT: node%d has lost its store\n", i + 1)
}

/* One outage is free of the budget too. It leaves node i unable to commit. */
#define next(i) (((i) + 1) % NODES)
#define previous(i) (((i) + NODES - 1) % NODES)
inline outage(i) {
  if
#if defined(DEVICE) && defined(OUTAGE_POWER)
  :: d_step { !hadOutage -> powerOff(next(i)); endBoot(i); beginBoot(i); printf("EVENT: node%d boots\n", i + 1) }
#elif defined(OUTAGE_POWER) && defined(SURVIVOR)
  :: d_step { !hadOutage && i == SURVIVOR && has(running, next(i)) -> powerOff(next(i)); powerOff(previous(i)) }
#elif defined(OUTAGE_POWER)
  :: d_step { !hadOutage && has(up, i) -> powerOff(next(i)); powerOff(previous(i)) }
#endif
#if defined(DEVICE) && defined(OUTAGE_STORE)
  :: d_step { !hadOutage -> wipe(i) }
#elif defined(OUTAGE_STORE)
  :: d_step { !hadOutage -> wipe(next(i)); wipe(previous(i)) }
#endif
#ifdef OUTAGE_MIXED
  :: d_step { !hadOutage -> wipe(next(i)); powerOff(previous(i)) }
  :: d_step { !hadOutage -> powerOff(next(i)); wipe(previous(i)) }
#endif
  fi;
  hadOutage = true
}

inline settleForce() {
  away = without(away, up | booting);
  each(a) {
#ifndef TWO_LOGS
    n[a].news = (has(up, a) -> n[a].news : generation);
#endif
    n[a].news = (n[a].generation > n[a].news -> n[a].generation : n[a].news);
    /* The device does not vote in a forced generation. */
    set = (n[a].generation != 0) << a;
    sole = without(sole, set);
    unbroken = without(unbroken, set);
    findSource(a);
    set = counting(a);
    startable = without(startable, bit(a));
    if
    :: b != NOBODY && mayUseLog(a, b) ->
      startable = startable | ((isMajority(set, n[b].voters) || (n[b].generation == 0 && mayStartWithDevice(a))) << a)
    :: else
    fi
  }
}
