/*
 * Leases, the watchdog and the start of the resource: core/fencing/lease.ts, core/node/pulses.ts,
 * heartbeat-disk/grants.ts, quorum-device/lease.ts and standing.ts.
 *
 * Time is only an ordering. Bit j of `n[i].grants` is set while node j grants node i a lease, and is cleared at some
 * later step. That one step stands for three instants: the lease that rests on the grant expires, the watchdog resets
 * the node unless another grant is left, and j has been silent for the takeover time. The budget keeps them in this
 * order, and merging them leaves the protocol no margin.
 *
 * With two or three voters, a node and any one grant are a quorum.
 */

/* A lease that rests on the quorum device's vote alone. */
#define BY_VOTE NODES

inline forgetMemory(i) {
#ifdef SLOW_STORE
  loseUnsaved(i);
#endif
  n[i].view = NONE;
  n[i].enteredFor = NOBODY;
  /*
   * Answers to the previous agent do not count for the next one, even if it has lost its store and asks for the same
   * epoch.
   */
  each(a) { n[a].enteredFor = (n[a].enteredFor == i -> NOBODY : n[a].enteredFor) }
  endLeadership(i);
  n[i].isolation = NONE;
  n[i].others = 0;
  n[i].poweredOn = 0;
#ifdef FOUND_OFF
  n[i].foundOff = 0;
#endif
#ifdef DEVICE
  n[i].confirmed = 0;
#endif
#if defined(FORCE) && !defined(TWO_LOGS)
  /* The assumption: an agent that starts hears the pulses of the newest generation before it takes part in a view. */
  n[i].news = generation;
#endif
  set = bit(i);
  unbroken = without(unbroken, set);
#ifdef ABSENCE
  heirs = without(heirs, set);
#endif
  leased = without(leased, set);
  hasKnownAll = without(hasKnownAll, set);
  hasRun = without(hasRun, set)
}

#define afterBoot(e, i) without(e, bit(6 + (i)) | (ownerOf(e) == (i) -> LIVE : 0))
inline endBoot(i) {
  forgetMemory(i);
#ifdef ABSENCE
  absent = without(absent, set);
  paused = paused & absent;
  unawaited = unawaited & absent;
#endif
  up = without(up, set);
  booting = without(booting, set);
  running = without(running, set);
  armed = without(armed, set);
  vote = without(vote, set);
  n[i].grants = 0;
  n[i].slot = 0;
#ifdef TWO_LOGS
  listening = listening | set;
#endif
#ifdef NEW_NODES
  conf = (i == 0 && conf == RELOADED -> NEW_CONF : conf);
#endif
  for (a : 0 .. RECORDS - 1) {
    n[a].grantees = without(n[a].grantees, set);
    for (k : 0 .. n[a].last) { n[a].log[k] = afterBoot(n[a].log[k], i) }
  }
#ifdef HELD_BACK
  n[NODES].members = without(n[NODES].members, set);
#endif
  for (k : 0 .. chosenLast) { chosen[k] = afterBoot(chosen[k], i) }
}

/*
 * With a quorum device, the partner can form a view alone during a boot, so booting is a step. With three nodes, an
 * agent that has not taken a step yet is equivalent to one that is still booting, and POWER covers longer absences.
 */
inline beginBoot(i) {
#ifdef DEVICE
  booting = booting | bit(i)
#else
  up = up | bit(i)
#endif
}

inline finishBoot(i) {
  booting = without(booting, bit(i));
  up = up | bit(i);
  printf("node%d has booted\n", i + 1)
}

inline reset(i) {
  printf("node%d resets itself\n", i + 1);
  endBoot(i);
  beginBoot(i)
}

/* core/node/fenced-boot.ts. With unmanaged guests, a fenced node that runs nothing releases its watchdog and stays up. */
#define knowsFenced(i) has(fencedIn(committed(i)), i)
#ifdef GUESTS
#define mustReset(i) (knowsFenced(i) && has(running, i))
#else
#define mustReset(i) knowsFenced(i)
#endif

/* The keeper. */
#define canExpire(i, from) has(without(n[i].grants, n[i].granting), from)
inline expire(i, from) {
  n[i].grants = without(n[i].grants, bit(from));
  if
  :: from == BY_VOTE -> printf("the lease of node%d by the device's vote runs out\n", i + 1)
  :: else -> printf("the last grant of node%d to node%d runs out\n", from + 1, i + 1)
  fi;
  if
  :: n[i].grants == 0 && has(armed, i) -> reset(i)
  :: else
  fi
}

#define sharesDisk(i, j) (has(onDisk & up, i) && has(onDisk & up, j))

/* mayGrant, isBarred, mayGrantOnDisk */
#if defined(BUG_KEPT_BEFORE_START)
#define isKeptByOption(from, to) true
#elif defined(KEEP)
/* The log says that the resource runs only after it has started. */
#define isKeptByOption(from, to) (ownerOf(committed(from)) != to || has(running, to))
#else
#define isKeptByOption(from, to) false
#endif
#define isReleasedArmed(from, to) (n[to].isolation == WITHDRAWN && has(armed, to) && ownerOf(committed(from)) != to)
/* needsTime. Without the switch, the lease may expire during any hand-over, as it does after a failed stop. */
#ifdef SLOW_STOP
#define needsTime(i) (n[i].isolation != NONE && has(running, i))
#else
#define needsTime(i) false
#endif
#define isKept(from, to) \
  (sharesDisk(from, to) && \
    (isReleasedArmed(from, to) || \
      (has(n[to].grants, from) && (!hasCaughtUp(from) || isKeptByOption(from, to) || needsTime(to)))))
#ifdef BUG_HALTED_NO_GRANTS
#define isBarred(from, to) (isHalted(from) || has(fencedIn(newest(from)), to))
#else
#define isBarred(from, to) has(fencedIn(newest(from)), to)
#endif
#define grantsNow(from, to) \
  (from != to && (has(n[to].ring, from) || sharesDisk(from, to)) && \
    (has(n[from].grantees, to) || isKept(from, to)) && !isBarred(from, to))

/* echoersOf */
#define hasLapsed(i) (n[i].view != NONE && n[i].grants == 0)
#define isStale(i) (hasLapsed(i) && !has(unbroken, i))

/* echoedWithDevice, waiveEchoes: whether the partner's echo is needed in addition to the device's vote */
#ifdef NEW_NODES
#define partner(i) lowest(without(n[i].ring, bit(i)))
#else
#define partner(i) (1 - (i))
#endif
#ifdef BUG_NO_VIEW_NO_ECHO
#define isWaived(i) false
#else
#define isWaived(i) (n[partner(i)].view == NONE && !(hasLapsed(i) && has(n[i].grantees, partner(i))))
#endif
#define needsEcho(i) (n[i].ring != bit(i) && !isWaived(i))

/* isKept in standing.ts. Whether the node has heard of the others' view is left open, which only allows more starts. */
#ifdef DISK
#define isKeptAlone(i) (n[i].view == NONE)
#else
#define isKeptAlone(i) false
#endif

inline settleLease(i) {
  n[i].granting = 0;
  each(b) { n[i].granting = n[i].granting | (grantsNow(b, i) << b) }
#if defined(NEW_NODES)
  /* The partner's echo may not be enough without the device's vote. */
  b = isDeviceQuorum(i, newest(i), n[i].ring) && !isStale(i) && (n[i].granting != 0 || !needsEcho(i));
  n[i].granting = (n[i].granting != 0 && isNodeQuorum(newest(i), n[i].ring) -> n[i].granting : b << BY_VOTE);
#elif defined(DEVICE) && !defined(BUG_NO_LEASE_BY_VOTE)
  n[i].granting = n[i].granting | ((has(quorate, i) && !isStale(i) && !needsEcho(i)) << BY_VOTE);
#endif
#ifdef FORCE
  /* In a forced generation only the voters grant, and a single voter is its own quorum. */
  n[i].granting = (n[i].generation == 0 -> n[i].granting : n[i].granting & n[i].voters);
#ifndef BUG_NO_OWN_LEASE
  n[i].granting = n[i].granting | (n[i].voters == bit(i) -> up & bit(i) : 0);
#endif
#endif
#ifdef TWO_LOGS
  n[i].granting = (isSuperseded(i) || has(sidelined, i) -> 0 : n[i].granting);
#endif
  /* An old grant matters only to a node that may run the resource. Forgetting the others saves most of the states. */
  n[i].grants = n[i].granting | (mayActAlone(i) || has(armed, i) -> n[i].grants : 0);
  leased = (n[i].granting != 0 -> leased | bit(i) : (n[i].grants == 0 -> without(leased, bit(i)) : leased))
}

/* act, standingOf, and the LRM. The resource starts as soon as it may, so it never has to fail first. */
inline act(i) {
  if
  :: isMine(i) && has(leased, i) && n[i].isolation != WITHDRAWN ->
    armed = armed | bit(i);
    b = n[i].isolation == NONE && !isHalted(i) && (n[i].view == CAUGHT_UP || (isKeptAlone(i) && has(hasRun, i)));
#ifndef BUG_HAND_OVER
    /* declaresReleased */
    for (k : n[i].commit .. n[i].last) { b = b && !names(n[i].log[k], i, BY_RELEASE) }
#endif
    mayStart = mayStart | (b << i);
    if
    :: b && !has(running, i) -> running = running | bit(i); printf("node%d STARTS THE RESOURCE\n", i + 1)
    :: else
    fi
  :: !isMine(i) && hasCaughtUp(i) && !has(running, i) -> armed = without(armed, bit(i))
  :: else
  fi;
#ifdef DISK
  hasRun = hasRun | (running & bit(i));
#endif
}
