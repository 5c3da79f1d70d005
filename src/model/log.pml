/*
 * Views and commits: core/log/view-change.ts, replication.ts, device-views.ts and quorum-hold.ts.
 *
 * A message is a step in which the receiver reads the sender's state. The step can be delayed indefinitely, and a
 * partition before it loses the message.
 */

#define leaderOf(i) n[n[i].candidate]
#define isSettled(i) \
  (n[i].leadership == ACTIVE && appliedIndex(i) == n[i].last && has(quorate & storing & mayDecide & n[i].heard, i))

/* The agents that a view has to include. */
#define participants(i) (n[i].ring & storing)

/* The nodes whose disk is not behind the epoch, the view or the log of leader i. */
#ifdef SLOW_STORE
#define slowOnlyIf(condition) ((condition) -> ALL : without(ALL, bit(slow)))
#else
#define slowOnlyIf(condition) ALL
#endif
#define savedEpoch(i) slowOnlyIf(n[STORE].entered == n[i].entered)
#define savedView(i) slowOnlyIf(n[STORE].viewEpoch == n[i].entered)
#ifdef BUG_EARLY_ACK
#define savedLog(i) ALL
#else
#define savedLog(i) slowOnlyIf(n[STORE].viewEpoch == n[i].entered && n[STORE].last == n[i].last)
#endif

/*
 * A forced node that has missed the overruling may have started the resource since. The old log does not know that copy,
 * so it gets no new view until each forced node that is up runs nothing and can start nothing.
 */
#if !defined(TWO_LOGS)
#define mayTakePart(i) true
#elif defined(BUG_OVERRULES_RUNNING)
#define mayTakePart(i) (!has(listening, i))
#else
#define activeForced (up & forcedNodes & (armed | ~(listening | overruled)))
#define mayTakePart(i) (!has(listening, i) && !(has(overruled, i) && activeForced != 0))
#endif

#ifdef NEW_NODES
/* deviceCounts, isQuorum, isDeviceQuorum. Each side has one or two nodes, and the device has one vote. */
#if defined(BUG_NO_CAST_VOTE)
#define deviceCounts(i, e) has(quorate, i)
#elif defined(BUG_NO_DEVICE_IN_CHANGE)
#define deviceCounts(i, e) (has(vote, i) && votesIn(e) == (i != 1 && conf != OLD_CONF -> NEW_VOTES : OLD_VOTES))
#else
#define deviceCounts(i, e) has(vote, i)
#endif
#define isNodeQuorum(e, ids) (hasTwo((ids) & newSide(e)) && hasTwo((ids) & formerSide(e)))
#define isDeviceQuorum(i, e, ids) (deviceCounts(i, e) && ((ids) & newSide(e)) != 0 && ((ids) & formerSide(e)) != 0)
/* Corosync calls node1 and node3 quorate even while node2 has the device's vote. */
#if defined(BUG_HOLD_WITHOUT_VOTE) || defined(BUG_NO_CAST_VOTE)
#define holdsByNodes(i) hasTwo(n[i].ring)
#else
#define holdsByNodes(i) isNodeQuorum(newest(i), n[i].ring)
#endif
#endif

#ifdef FORCE
#define isCurrent(i) (n[i].generation == generation)
#else
#define isCurrent(i) true
#endif

inline copyLog(to, from) {
#ifdef CHECK_logKept
  check(logKept, n[to].generation == n[from].generation || (!isForced(to) && (newest(to) & PROGRESS) == 0));
#endif
#ifdef FORCE
  /* The log of another generation replaces even what was committed. */
  n[to].commit = (n[to].generation == n[from].generation -> n[to].commit : 0);
  n[to].generation = n[from].generation;
  n[to].voters = n[from].voters;
#endif
  for (k : 0 .. ENTRIES - 1) { n[to].log[k] = n[from].log[k] }
  n[to].last = n[from].last
}

/* Property 3: the log with which a view starts or commits has everything that its generation has committed. */
inline checkLog(i) {
#ifdef CHECK_logStable
  for (k : 0 .. chosenLast) { check(logStable, !isCurrent(i) || n[i].log[k] == chosen[k]) }
#endif
  skip
}

inline endLeadership(i) {
  n[i].leadership = NONE;
  n[i].members = 0;
  lateOff = lateOff | n[i].sending;
  n[i].sending = 0;
  n[i].tried = 0;
  n[i].ownCycles = 0
}

inline enterEpoch(i, epoch, candidateId) {
  n[i].entered = epoch;
  n[i].enteredFor = candidateId
}

/* considerView, needsNewView, startViewChange */
#ifdef BUG_ENDLESS_VIEWS
#define isOutdated(i) (n[i].leadership == ACTIVE)
#elif defined(BUG_SLOW_LEFT_OUT)
#define isOutdated(i) (without(n[i].members, participants(i)) != 0 || n[i].followers != participants(i))
#else
#define isOutdated(i) (n[i].members != participants(i) || n[i].followers != n[i].members)
#endif
#define needsNewView(i) (n[i].leadership == NONE || (n[i].leadership == CHANGING -> n[i].ahead != 0 : isOutdated(i)))
#define canAsk(i) (n[i].candidate == i && has(quorate, i) && needsNewView(i) && mayTakePart(i))
inline ask(i) {
  b = 0;
  each(a) { b = (has(n[i].ring, a) && n[a].entered > b -> n[a].entered : b) }
  check(fits, b < 100);
  enterEpoch(i, b + 1, i);
  n[i].leadership = CHANGING;
  n[i].members = 0;
  printf("node%d asks for epoch %d\n", i + 1, epochNumber(n[i].entered))
}

/* An agent that has heard of a generation neither starts a view of an older one, nor helps another agent to. */
#if !defined(FORCE) || defined(BUG_IGNORES_NEWS) || defined(BUG_OLD_LOG_WINS)
#define mayUseLog(i, source) true
#else
#define mayUseLog(i, source) (n[source].generation >= n[i].news)
#endif
#ifdef BUG_FOLLOWS_OLDER
#define mayFollow(i) true
#else
#define mayFollow(i) mayUseLog(i, n[i].candidate)
#endif

/* onStartViewChange */
#define canEnter(i) \
  (has(storing & up, i) && leaderOf(i).leadership == CHANGING && leaderOf(i).entered > n[i].entered && mayFollow(i) && \
    mayTakePart(i))
inline enter(i) {
  endLeadership(i);
  enterEpoch(i, leaderOf(i).entered, n[i].candidate);
  printf("node%d enters epoch %d\n", i + 1, epochNumber(n[i].entered))
}

/* hasCaughtUp */
#ifdef BUG_EARLY_CATCH_UP
#define knowsAll(i, leader) (n[leader].leadership == ACTIVE || n[i].commit == n[i].last)
#else
#define knowsAll(i, leader) (n[leader].leadership == ACTIVE)
#endif

/* advance */
inline advance(i, leader) {
  n[i].commit = (n[leader].commit > n[i].commit -> n[leader].commit : n[i].commit);
  n[i].commit = (n[i].commit > n[i].last -> n[i].last : n[i].commit);
  if
  :: knowsAll(i, leader) -> n[i].view = CAUGHT_UP
  :: else
  fi;
#ifdef DEVICE
  unbroken = unbroken | ((n[leader].leadership == ACTIVE) << i);
#endif
  valid = valid | ((n[leader].leadership == ACTIVE || n[i].commit == n[i].last) << i)
}

/* onStartView, and the save that follows it */
inline install(i, leader) {
  copyLog(i, leader);
  n[i].viewEpoch = n[leader].entered;
  n[i].view = JOINED;
  n[i].grantees = n[leader].members;
  advance(i, leader);
#ifdef DEVICE
  n[i].confirmed = 0;
#endif
#if defined(NEW_NODES)
  n[i].storingIds = n[leader].members;
#elif defined(DEVICE)
  sole = (n[leader].members == bit(i) -> sole | bit(i) : without(sole, bit(i)));
#endif
#ifdef BUG_EARLY_HOLD
  unbroken = unbroken | bit(i);
#endif
}

/* The nodes whose hold can prove the newest log. */
#ifdef DEVICE
#define confirmers ((n[0].confirmed != 0) | (n[1].confirmed != 0) << 1 | (n[NODES - 1].confirmed != 0) << (NODES - 1))
#define proving (unbroken | confirmers)
#else
#define proving unbroken
#endif

/* whyNotWithDevice, deviceWait. The wait ends only after a node outside the ring has noticed its gap. */
#if !defined(DEVICE)
#define mayStartWithDevice(i) false
#elif defined(BUG_IGNORES_GAP)
#define mayStartWithDevice(i) ((n[i].followers & valid) != 0 && without(vote | unbroken, n[i].ring) == 0)
#elif defined(BUG_SURVIVOR_FORGETS)
#define mayStartWithDevice(i) ((n[i].followers & valid & unbroken) != 0 && without(vote | unbroken, n[i].ring) == 0)
#else
/* knowLastView: with two nodes, it matters only for a view that one has stored alone. */
#define mayStartWithDevice(i) \
  ((n[i].followers & valid & sole) != 0 || \
    ((n[i].followers & valid & proving) != 0 && without(vote | proving, n[i].ring | unawaited) == 0))
#endif

/* countingAnswers */
#ifdef BUG_COUNTS_LOST_STORE
#define counting(i) n[i].followers
#else
#define counting(i) (n[i].followers & valid & savedEpoch(i))
#endif

/* newest. It leaves the node with the newest log among the answers in `b`. */
#define rank(i) (n[i].viewEpoch * ENTRIES + n[i].last)
#if defined(FORCE) && !defined(BUG_OLD_LOG_WINS)
#define isNewer(i, j) (n[i].generation == n[j].generation -> rank(i) > rank(j) : n[i].generation > n[j].generation)
#else
#define isNewer(i, j) (rank(i) > rank(j))
#endif
inline findSource(i) {
  b = (has(counting(i), i) -> i : lowest(counting(i)));
  each(k) { b = (has(counting(i), k) && isNewer(k, b) -> k : b) }
}

/* finishViewChange, onLogPart, startView */
#if defined(FORCE) || defined(NEW_NODES)
#define areEnough(i) has(startable, i)
#else
#define areEnough(i) (hasTwo(counting(i)) || mayStartWithDevice(i))
#endif
#define canStartView(i) \
  (n[i].leadership == CHANGING && n[i].candidate == i && has(quorate, i) && n[i].followers == participants(i) && \
    has(savedEpoch(i), i) && areEnough(i))
inline startView(i) {
  findSource(i);
#if defined(FORCE) && defined(CHECK_logStable)
  check(logStable, n[b].generation >= n[i].generation);
#endif
  copyLog(i, b);
  n[i].leadership = STARTING;
#ifdef BUG_SLOW_LEFT_OUT
  n[i].members = n[i].followers & savedEpoch(i);
#else
  n[i].members = n[i].followers;
#endif
  printf("node%d starts view %d with the log of node%d: last entry %d, known commit %d\n",
    i + 1, epochNumber(n[i].entered), b + 1, entryNumber(n[i].last), entryNumber(n[i].commit));
  checkLog(i);
  install(i, i)
}

#define hasLeader(i) (n[i].candidate != NOBODY && n[i].candidate != i && leaderOf(i).leadership >= STARTING)
#define canJoin(i) \
  (hasLeader(i) && has(leaderOf(i).followers & leaderOf(i).members & storing, i) && n[i].viewEpoch != n[i].entered)
inline join(i) {
  b = n[i].candidate;
  install(i, b);
  printf("node%d joins view %d\n", i + 1, epochNumber(n[i].entered))
}

/* onAppend, and the save that follows it */
#define canAppend(i) (hasLeader(i) && has(leaderOf(i).heard & storing, i) && n[i].last < leaderOf(i).last)
inline append(i) {
  b = n[i].candidate;
  n[i].last++;
  newest(i) = n[b].log[n[i].last];
  advance(i, b);
  printf("node%d stores entry %d\n", i + 1, entryNumber(n[i].last))
}

/* onAck, storedIndex */
#if defined(NEW_NODES)
#define isStoredByVotes(i) \
  (isNodeQuorum(newest(i), n[i].stored & valid) || \
    (n[i].stored == n[i].members && isDeviceQuorum(i, newest(i), n[i].stored & valid)))
#elif defined(DEVICE)
#define isStoredByVotes(i) (has(quorate, i) && n[i].stored == n[i].members && (n[i].stored & valid) != 0)
#else
#define isStoredByVotes(i) hasTwo(n[i].stored & valid & savedLog(i))
#endif
#ifdef FORCE
#define isStored(i) (n[i].generation == 0 -> isStoredByVotes(i) : isMajority(n[i].stored & valid, n[i].voters))
#else
#define isStored(i) isStoredByVotes(i)
#endif
#define canCommit(i) ((n[i].leadership == STARTING || (n[i].leadership == ACTIVE && n[i].commit < n[i].last)) && isStored(i))
inline commitLog(i) {
  printf("node%d commits entry %d in view %d\n", i + 1, entryNumber(n[i].last), epochNumber(n[i].entered));
  checkLog(i);
  for (k : 0 .. ENTRIES - 1) { chosen[k] = (isCurrent(i) -> n[i].log[k] : chosen[k]) }
  chosenLast = (isCurrent(i) -> n[i].last : chosenLast);
  n[i].leadership = ACTIVE;
  n[i].commit = n[i].last;
  advance(i, i);
}

/* onCommit */
#define canLearn(i) \
  (hasLeader(i) && has(leaderOf(i).stored, i) && leaderOf(i).leadership == ACTIVE && \
    (n[i].commit < leaderOf(i).commit || n[i].view == JOINED))
inline learn(i) {
  b = n[i].candidate;
  advance(i, b);
  printf("node%d learns that entry %d is committed\n", i + 1, entryNumber(n[i].commit))
}

/* propose. The manager waits until its last command is committed, so a view has at most one uncommitted entry. */
inline propose(i, next) {
  entry = next;
#ifdef TWO_LOGS
  entry = entry | (isCurrent(i) -> 0 : PROGRESS);
#endif
  check(fits, n[i].last + 1 < ENTRIES);
  n[i].last++;
  newest(i) = entry
}

/* leaveView. Until this step, the node acts on its old view, as it does while its corosync is stalled. */
#define canLeave(i) (!has(quorate, i) && (n[i].view != NONE || n[i].leadership != NONE))
inline leave(i) {
  /* A view begins only once. */
  n[i].enteredFor = (n[i].viewEpoch == n[i].entered || n[i].enteredFor == i -> NOBODY : n[i].enteredFor);
  n[i].view = NONE;
  endLeadership(i);
  printf("node%d notices that it has no quorum\n", i + 1)
}

/* Steps that take milliseconds. Every timer of the protocol is much slower. */
#define isBusy(i) \
  (canAsk(i) || canEnter(i) || canStartView(i) || canJoin(i) || canAppend(i) || canCommit(i) || canLearn(i))

#ifdef DEVICE
/* The device has taken its vote away, and corosync notices only now. Until then, both nodes may count it. */
#ifdef NEW_NODES
#define deservesVote(i) has(n[i].ring, favoured)
#else
#define deservesVote(i) \
  (favoured != NOBODY && has(without(up, paused & unawaited), i) && \
    (favoured == i || n[i].ring == without(up, unawaited)))
#endif
#define canLoseVote(i) (has(vote, i) && !deservesVote(i))
inline loseVote(i) {
  vote = without(vote, bit(i));
  printf("node%d loses the device's vote\n", i + 1)
}

/* expireHold, which needs no event from corosync */
#define canNoticeGap(i) has(without(proving | heirs, without(holding, absent) | paused), i)
inline dropProofs(i) {
  unbroken = without(unbroken, bit(i));
#ifdef ABSENCE
  heirs = without(heirs, bit(i));
#endif
  n[i].confirmed = 0
}

inline noticeGap(i) {
  dropProofs(i);
  printf("node%d notices a gap in its proofs of quorum\n", i + 1)
}

/* confirmAfterGap, confirmPeer */
#ifdef BUG_CONFIRMS_ANY_PEER
#define isStillInView(i, peer) true
#else
#define isStillInView(i, peer) \
  (n[peer].view != NONE && n[peer].viewEpoch == n[i].viewEpoch && n[peer].entered == n[i].viewEpoch)
#endif
inline confirmPeers() {
  each(a) {
    set = (n[a].view == CAUGHT_UP && has(without(holding & storing, unbroken), a) -> without(n[a].ring, bit(a)) : 0);
    each(b) { n[a].confirmed = n[a].confirmed | (has(set, b) && isStillInView(a, b) -> bit(b) : 0) }
#ifdef FORCE
    n[a].confirmed = (n[a].generation == 0 -> n[a].confirmed : 0);
#endif
    /* giveUpHold */
    n[a].confirmed = (has(storing, a) -> n[a].confirmed : 0)
  }
}
#endif

#ifdef HELD_BACK
inline dropHeld() {
  heldFor = NOBODY;
  for (k : 0 .. ENTRIES - 1) { n[NODES].log[k] = 0 }
  n[NODES].last = 0;
  n[NODES].commit = 0;
  n[NODES].entered = 0;
  n[NODES].viewEpoch = 0;
  n[NODES].members = 0;
  n[NODES].leadership = NONE
}

inline hold(i) {
  b = n[i].candidate;
  heldFor = i;
  copyLog(NODES, b);
  n[NODES].commit = n[b].commit;
  n[NODES].entered = n[b].entered;
  n[NODES].viewEpoch = n[b].entered;
  n[NODES].members = n[b].members;
  n[NODES].leadership = n[b].leadership
}

inline joinLate(i) {
  install(i, NODES);
  printf("node%d joins view %d, which its corosync had held back\n", i + 1, epochNumber(n[i].entered))
}
#endif

/* Derives who reaches whom, and what each leader knows about its ring. */
inline settleViews() {
  quorate = 0;
  each(a) {
    n[a].ring = (has(up, a) -> (has(cut | absent, a) -> bit(a) : without(up, cut | absent)) : 0);
#ifdef NEW_NODES
    set = (conf == NEW_CONF -> NEW_NODES : OLD_NODES);
    n[a].ring = n[a].ring & (has(set, a) -> set : bit(a));
#endif
#ifdef TWO_LOGS
    /* Only the nodes that side with the same log are participants. */
    set = nodesWith(heedsForce);
    set = without((has(set, a) -> set : ALL ^ set), sidelined);
    n[a].ring = n[a].ring & (has(set, a) -> set : bit(a));
#endif
#ifdef REMOVED
    n[a].ring = n[a].ring & (isForced(a) -> forcedNodes : ALL ^ forcedNodes);
#endif
    set = n[a].ring & storing;
#ifdef FORCE
    /* An agent of a newer generation precedes the others. */
    each(b) {
      each(k) { set = (has(n[a].ring, k) && n[k].generation > n[b].generation -> without(set, bit(b)) : set) }
    }
#endif
#ifdef BROKEN
    set = (without(set, unfit) != 0 -> without(set, unfit) : set);
#endif
    n[a].candidate = lowest(set);
#ifdef DEVICE
    vote = (deservesVote(a) -> vote | bit(a) : vote);
#endif
    b = hasTwo(n[a].ring) || has(vote, a);
#ifdef FORCE
    b = (n[a].generation == 0 -> b : isMajority(n[a].ring, n[a].voters));
#endif
#ifdef TWO_LOGS
    b = b && !has(sidelined, a);
#endif
    quorate = quorate | (b << a);
#ifndef DEVICE
    /* A stale view gives a node without the resource no step that it could not have taken before the partition. */
    if
    :: canLeave(a) && !mayActAlone(a) -> leave(a)
    :: else
    fi;
#endif
  }
  each(a) {
    n[a].followers = 0;
    n[a].heard = 0;
    n[a].stored = 0;
    n[a].ahead = 0;
    if
    :: n[a].leadership != NONE ->
      each(b) {
        set = n[a].ring & bit(b);
        if
        :: n[b].entered == n[a].entered && n[b].enteredFor == a ->
          n[a].followers = n[a].followers | (set & participants(a));
          set = (n[b].view != NONE && n[b].viewEpoch == n[a].entered -> set : 0);
          n[a].heard = n[a].heard | set;
          n[a].stored = n[a].stored | (n[b].last == n[a].last -> set : 0)
        :: else -> n[a].ahead = n[a].ahead | (n[b].entered >= n[a].entered -> set : 0)
        fi
      }
    :: else
    fi
  }
#ifdef FULL_STORE
  /* isBystander: an agent that cannot store joins each view in its memory, and grants the leader a lease. */
  each(a) {
    b = n[a].candidate;
    if
    :: !has(storing, a) && b != NOBODY && n[b].leadership >= STARTING -> n[a].grantees = n[b].members
    :: else
    fi
  }
#endif
#ifndef BUG_ABSENT_KEEPS_HOLD
  /* giveUpHold. The partner may commit alone although this node has quorum. */
  unbroken = unbroken & storing;
#endif
#ifdef HELD_BACK
  if
  :: heldFor != NOBODY &&
    (n[heldFor].entered != n[NODES].entered || n[heldFor].viewEpoch == n[NODES].entered || n[heldFor].enteredFor == NOBODY) ->
    dropHeld()
  :: else
  fi;
#endif
}
