/*
 * The record of current DRBD replicas, on two nodes. This is a model of its own: it takes from cluster.pml that the log
 * orders all commands, and that only the owner runs the resource. It mirrors core/state/drbd.ts, apply/drbd.ts and
 * agent/drbd/, and DRBD 8.4 with `fencing resource-and-stonith`.
 */

#define NOBODY 2
#define peer(n) (1 - n)

mtype = { DOWN, DISKLESS, INCONSISTENT, OUTDATED, CONSISTENT, UP_TO_DATE, IDLE, READ, SENT, ALLOWED };

/* The log. */
bit listed[2] = 1;
byte owner = 0;

/* DRBD. A node believes that it is connected for some time after `live` has ended. */
bit cut, live = 1;
bit connected[2] = 1, sawInSync[2], primary[2], frozen[2], runs[2];
mtype disk[2] = UP_TO_DATE;
/* Its metadata. */
mtype stored[2] = CONSISTENT;
bit peerOutdated[2], ahead[2];

/* A call of the handler, and whether DRBD still wants its answer. A claim of `connected`, and whether its index holds. */
mtype handler[2] = IDLE, claim[2] = IDLE;
bit wanted[2], indexHolds[2];

/* The truth. */
bit lacksWrites[2];
byte events;
hidden byte currentRuns, noSplitBrain, noFailover, noThaw;
bit wasForced;

#define hasDisk(n) (disk[n] != DOWN && disk[n] != DISKLESS)
#define mayFail (events < EVENTS)

#ifdef BUG_NO_RECORD
#define isListed(n) true
#else
#define isListed(n) listed[n]
#endif

#ifdef BUG_NO_DISK_CHECK
#define isUpToDate(n) (hasDisk(n) && disk[n] != INCONSISTENT)
#else
#define isUpToDate(n) (disk[n] == UP_TO_DATE)
#endif

#ifdef BUG_STALE_VOUCHES
#define mayVouch(n) true
#else
#define mayVouch(n) (listed[n] || !listed[peer(n)])
#endif

/* What a node has to report if it is to stay current in a forced quorum. */
#if defined(BUG_FORCE_TRUSTS_LOG)
#define isStillPrimary(n) true
#elif defined(BUG_FORCE_TRUSTS_ROLE)
#define isStillPrimary(n) primary[n]
#else
#define isStillPrimary(n) (primary[n] && runs[n])
#endif

inline record(first, second) {
  listed[0] = first;
  listed[1] = second;
#ifndef BUG_NO_INDEX
  indexHolds[0] = 0;
  indexHolds[1] = 0;
#endif
}

inline breakConnection() {
  if
  :: live -> sawInSync[0] = (disk[1] == UP_TO_DATE); sawInSync[1] = (disk[0] == UP_TO_DATE); live = 0
  :: else
  fi
}

inline goDown(n) {
  breakConnection();
  disk[n] = DOWN; connected[n] = 0; sawInSync[n] = 0; primary[n] = 0; frozen[n] = 0; runs[n] = 0; wanted[n] = 0
}

inline compare() {
  if
  :: hasDisk(0) && hasDisk(1) ->
#ifdef CHECK_noSplitBrain
    noSplitBrain = !(ahead[0] && ahead[1]) && !(primary[0] && primary[1]);
    assert(noSplitBrain);
#endif
    disk[0] = (ahead[1] -> INCONSISTENT : UP_TO_DATE); stored[0] = (ahead[1] -> INCONSISTENT : CONSISTENT);
    disk[1] = (ahead[0] -> INCONSISTENT : UP_TO_DATE); stored[1] = (ahead[0] -> INCONSISTENT : CONSISTENT);
    peerOutdated[0] = ahead[0]; peerOutdated[1] = ahead[1]
  :: else
  fi
}

inline checkData(n) {
#ifdef CHECK_currentRuns
  currentRuns = !lacksWrites[n];
  assert(currentRuns);
#endif
  skip
}

active [2] proctype node() {
  bit n = _pid;
end:
  do
  /* ---- faults and repairs ---- */
  :: d_step { mayFail && !cut && n == 0 -> events++; cut = 1; breakConnection(); printf("EVENT the link is cut\n") }
  :: d_step { cut && n == 0 -> cut = 0; printf("EVENT the link is back\n") }
  :: d_step { mayFail && disk[n] != DOWN -> events++; goDown(n); printf("EVENT node%d loses power\n", n + 1) }
  :: d_step { mayFail && hasDisk(n) -> events++; disk[n] = DISKLESS; printf("EVENT the disk of node%d fails\n", n + 1) }
  :: d_step {
    mayFail && live && !primary[n] && primary[peer(n)] && disk[0] == UP_TO_DATE && disk[1] == UP_TO_DATE ->
    events++; goDown(n); stored[n] = OUTDATED; peerOutdated[peer(n)] = 1; connected[peer(n)] = 0; sawInSync[peer(n)] = 0;
    printf("EVENT node%d takes DRBD down\n", n + 1)
  }
  :: d_step {
    !hasDisk(n) ->
    disk[n] = (stored[n] == CONSISTENT && peerOutdated[n] -> UP_TO_DATE : stored[n]);
    printf("EVENT node%d attaches its disk\n", n + 1);
    if :: live -> compare() :: else fi
  }
#ifdef FORCE
  /* The worst log that can be left says that this node is current and the owner. */
  :: d_step {
    mayFail && disk[n] != DOWN && disk[peer(n)] == DOWN ->
    events++;
#ifdef CHECK_noThaw
    wasForced = 1;
#endif
    owner = (runs[n] -> n : NOBODY);
    record(n == 0 && isStillPrimary(0), n == 1 && isStillPrimary(1));
    handler[peer(n)] = IDLE;
    printf("EVENT quorum is forced on node%d\n", n + 1)
  }
  /* A hand-over completes although the demotion has failed. */
  :: d_step { owner == n && primary[n] && !runs[n] -> owner = NOBODY; printf("node%d stays primary\n", n + 1) }
#endif

  /* ---- DRBD ---- */
  :: d_step {
    connected[n] && !live ->
    connected[n] = 0; sawInSync[n] = 0; frozen[n] = primary[n] && !peerOutdated[n];
    printf("node%d notices the loss of its peer\n", n + 1)
  }
  :: d_step {
    /* A diskless primary accepts only the data that it has worked on. */
    n == 0 && !cut && !connected[0] && !connected[1] && disk[0] != DOWN && disk[1] != DOWN &&
    !(primary[0] && !hasDisk(0) && lacksWrites[1]) && !(primary[1] && !hasDisk(1) && lacksWrites[0]) ->
    live = 1; connected[0] = 1; connected[1] = 1; frozen[0] = 0; frozen[1] = 0; wanted[0] = 0; wanted[1] = 0;
    peerOutdated[0] = 0; peerOutdated[1] = 0;
    printf("the replicas connect\n");
    compare()
  }
  :: d_step {
    live && disk[n] == INCONSISTENT && disk[peer(n)] == UP_TO_DATE ->
    disk[n] = UP_TO_DATE; stored[n] = CONSISTENT; lacksWrites[n] = lacksWrites[peer(n)];
    ahead[peer(n)] = 0; peerOutdated[peer(n)] = 0;
    printf("node%d has resynced\n", n + 1)
  }
  :: d_step {
    runs[n] && !frozen[n] && disk[n] == UP_TO_DATE && (!connected[n] || (live && !hasDisk(peer(n)))) ->
    checkData(n); ahead[n] = 1; lacksWrites[peer(n)] = 1;
    printf("node%d acknowledges a write that its peer lacks\n", n + 1)
  }
  :: d_step {
    runs[n] && live && !hasDisk(n) && disk[peer(n)] == UP_TO_DATE ->
    checkData(peer(n)); ahead[peer(n)] = 1; lacksWrites[n] = 1;
    printf("node%d acknowledges a write that only its peer has\n", n + 1)
  }

  /* ---- the handler. Its request may be committed at any later time, or be lost. ---- */
  :: d_step {
    handler[n] == IDLE && isUpToDate(n) && !connected[n] && (frozen[n] || (owner == n && !primary[n])) ->
    wanted[n] = 1; handler[n] = SENT;
#ifdef BUG_SKIPS_COMMIT
    if :: listed[n] && !listed[peer(n)] -> handler[n] = ALLOWED :: else fi;
#endif
    printf("node%d calls the handler\n", n + 1)
  }
  :: d_step {
    handler[n] == SENT && isListed(n) && owner != peer(n) ->
    record(n == 0, n == 1); handler[n] = ALLOWED;
    printf("the log has node%d alone\n", n + 1)
  }
  :: d_step { handler[n] != IDLE -> handler[n] = IDLE; wanted[n] = 0 }
  :: d_step {
    handler[n] == ALLOWED && wanted[n] && isUpToDate(n) ->
#ifdef CHECK_noThaw
    noThaw = !(wasForced && frozen[n] && runs[n] && disk[peer(n)] == DOWN);
    assert(noThaw);
#endif
    handler[n] = IDLE; wanted[n] = 0; peerOutdated[n] = 1; frozen[n] = 0;
    printf("node%d may go on alone\n", n + 1)
  }

  /* ---- the agent reads the record, then looks at DRBD, and then claims that its peer is current ---- */
  :: d_step { claim[n] == IDLE -> claim[n] = READ; indexHolds[n] = 1 }
  :: d_step {
    /* It also needs its peer's report of the connection, which matters only if no node is listed. */
    claim[n] == READ && disk[n] == UP_TO_DATE && connected[n] && (live -> disk[peer(n)] == UP_TO_DATE : sawInSync[n]) &&
    (listed[0] || listed[1] || connected[peer(n)]) ->
    claim[n] = SENT;
    printf("node%d sees its peer in sync\n", n + 1)
  }
  :: d_step {
    claim[n] == SENT && indexHolds[n] && mayVouch(n) ->
    record(1, 1); claim[n] = IDLE; indexHolds[n] = 0;
    printf("the log has both nodes\n")
  }
  :: d_step { claim[n] != IDLE -> claim[n] = IDLE; indexHolds[n] = 0 }

  /* ---- the resource. The manager may choose any node. ---- */
  :: d_step { owner == NOBODY -> owner = n; printf("node%d becomes the owner\n", n + 1) }
  :: d_step { owner == n && !primary[n] -> owner = NOBODY }
  :: d_step {
    owner == n && !primary[n] && isListed(n) && isUpToDate(n) && (live -> !primary[peer(n)] : !connected[n] && peerOutdated[n]) ->
    primary[n] = 1; disk[n] = UP_TO_DATE;
    printf("node%d is promoted\n", n + 1)
  }
  :: d_step {
    owner == n && primary[n] && !runs[n] && isListed(n) ->
    runs[n] = 1;
    printf("node%d starts the resource\n", n + 1);
    if :: disk[n] == UP_TO_DATE -> checkData(n) :: else fi;
#ifdef CHECK_noFailover
    noFailover = n == 0 || disk[0] != DOWN;
    assert(noFailover);
#endif
  }
  :: d_step { runs[n] && !frozen[n] -> runs[n] = 0; printf("node%d stops the resource\n", n + 1) }
  :: d_step { primary[n] && !runs[n] -> primary[n] = 0; frozen[n] = 0; printf("node%d is demoted\n", n + 1) }
  od
}
