/* A cluster with one resource. README.md lists the switches, and scripts/labs/model/configurations.ts sets them. */

#include "state.pml"

/* Derived: no message is in flight. */
bool isQuiet;

#include "log.pml"
#ifdef SLOW_STORE
#include "slow-store.pml"
#endif
#ifdef HALT
#include "halt.pml"
#endif
#ifdef BROKEN
#include "broken.pml"
#endif
#include "lease.pml"
#include "isolation.pml"
#include "manager.pml"
#include "power.pml"
#include "faults.pml"
#ifdef FORCE
#include "force.pml"
#endif
#ifdef TWO_LOGS
#include "lineage.pml"
#endif
#ifdef NEW_NODES
#include "votes.pml"
#endif
#include "properties.pml"

#define dropEntry(log, last) \
  for (k : 1 .. last) { log[k - 1] = log[k] } \
  log[last] = 0; \
  last--
#define lower(epoch) epoch = (epoch > b -> epoch - b : 0)

/*
 * Drops the entries that all nodes know to be committed and the epochs that all have left behind, so that states which
 * differ only in their past become one. An empty store holds back neither.
 */
inline renumber() {
  set = 255;
  b = 255;
  for (a : 0 .. RECORDS - 1) {
    set = (n[a].viewEpoch != 0 && appliedIndex(a) < set -> appliedIndex(a) : set);
    b = (n[a].viewEpoch != 0 && n[a].viewEpoch <= b -> n[a].viewEpoch - 1 : b);
    /* A node with an empty store may have entered an earlier epoch than the others. */
    b = (n[a].entered != 0 && n[a].entered <= b -> n[a].entered - 1 : b)
  }
#ifdef FORCE
  /* An older generation may have committed more. */
  set = (set != 255 && chosenLast < set -> chosenLast : set);
#endif
  do
  :: set != 0 && set != 255 ->
    for (a : 0 .. RECORDS - 1) {
      if
      :: n[a].viewEpoch != 0 ->
        dropEntry(n[a].log, n[a].last);
#ifdef HALT
        n[a].applied--;
#endif
        n[a].commit--
      :: else
      fi
    }
    dropEntry(chosen, chosenLast);
    droppedEntries++;
    set--
  :: else -> break
  od;
  if
  :: b != 0 && b != 255 ->
    for (a : 0 .. RECORDS - 1) {
      lower(n[a].entered);
      lower(n[a].viewEpoch);
      lower(n[a].others);
#ifdef BUG_OLD_SLOT
      n[a].slot = n[a].slot != 0;
#else
      lower(n[a].slot);
#endif
    }
    droppedEpochs = droppedEpochs + b
  :: else
  fi;
  skip
}

/* What follows at once from a step, like core/node/periodic-work.ts. */
inline settle() {
#ifdef BROKEN
  unfit = unfit & up;
#endif
  settleViews();
#if defined(DEVICE) && !defined(NEW_NODES)
  confirmPeers();
#endif
#ifdef FORCE
  settleForce();
#endif
#ifdef TWO_LOGS
  settleLineage();
#endif
#ifdef NEW_NODES
  settleVotes();
#endif
  mayStart = 0;
  each(a) {
    settleLease(a);
#ifdef DISK
    settleIsolation(a);
#endif
    act(a)
  }
#if defined(FENCE) || defined(CHECK_leaseKept)
  isQuiet = true;
  each(a) {
    isQuiet = isQuiet && !isBusy(a);
    n[a].poweredOn = (seesProgress(a) -> 0 : n[a].poweredOn)
  }
#endif
#ifdef FLAP
  firstOwner = (events == 0 -> 0 : firstOwner);
#endif
  checkStep();
  renumber()
}

#define evenIfAbsent(guard, action) :: d_step { guard -> action }
#define step(guard, action) evenIfAbsent(!has(absent, me) && guard, action)
#define stepForEach(guard, action) \
  step(guard(me, 0), action(me, 0)) step(guard(me, 1), action(me, 1)) step(guard(me, 2), action(me, 2))

proctype node(byte me) {
#ifdef NEW_NODES
  /* Node3 has an empty store, so nothing that it does matters before node1 accepts it. */
endOfWait:
  has(OLD_NODES, me) || (conf == NEW_CONF && has(NEW_NODES, me));
#endif
end:
  do
  :: atomic {
      if
      step(canAsk(me), ask(me))
      step(canEnter(me), enter(me))
      step(canStartView(me), startView(me))
      step(canJoin(me), join(me))
      step(canAppend(me), append(me))
      step(canCommit(me), commitLog(me))
      step(canLearn(me), learn(me))
      step(canLeave(me), leave(me))
      step(canTakeOver(me), takeOver(me))
      step(canProveReboot(me), proveReboot(me))
      stepForEach(canAssign, assign)
      stepForEach(canExpire, expire)
      step(mustReset(me), reset(me))
#ifdef GUESTS
      step(knowsFenced(me) && !mustReset(me) && has(armed, me), armed = without(armed, bit(me)))
#endif
#ifdef DEVICE
      step(has(booting, me), finishBoot(me))
      evenIfAbsent(canLoseVote(me), loseVote(me))
      evenIfAbsent(canNoticeGap(me), noticeGap(me))
#endif
#ifdef ABSENCE
      evenIfAbsent(canDropConnection(me), dropConnection(me))
      evenIfAbsent(has(absent, me), endAbsence(me))
#endif
#ifdef SLOW_STORE
      step(canSave(me), save(me))
#endif
#ifdef HALT
      step(canRetry(me), retry(me))
      stepForEach(canResync, resync)
#endif
#ifdef BROKEN
      step(canGiveWay(me), giveWay(me))
      step(canRetryOffice(me), retryOffice(me))
#endif
#ifdef HELD_BACK
      step(heldFor == me, joinLate(me))
#endif
#ifdef DISK
      stepForEach(canHear, hear)
      step(canWithdraw(me), withdraw(me, 1))
#ifdef SLOW_PROBE
      step(canWithdraw(me), withdraw(me, 0))
      step(canWithdrawOthers(me), withdrawOthers(me))
#endif
      step(canRelease(me), release(me))
#endif
#ifdef FENCE
      step(canBeginCycle(me), beginCycle(me))
      step(canSendOff(me), sendOff(me))
      step(n[me].sending != 0, landOwnOff(me))
      step(has(lateOff, me), landLateOff(me))
      step(canConfirm(me), confirm(me))
      stepForEach(canGiveUp, giveUp)
      stepForEach(canPowerOn, powerOn)
      stepForEach(canEndRun, endRun)
      stepForEach(canEndCycle, endCycle)
#endif
#ifdef FOUND_OFF
      step(canRead(me), read(me))
      step(canProveOff(me), proveOff(me))
#endif
#ifdef NEW_NODES
      step(canExpire(me, BY_VOTE), expire(me, BY_VOTE))
      step(canReload(me), reload())
      step(canReconnect(me), reconnect())
      step(canTakeVote(me), takeVote(me))
      step(canBeginChange(me), beginChange(me))
      step(canEndChange(me), endChange(me))
#endif
#ifdef FORCE
      step(canForce(me), force(me))
      step(canProbe(me), probe(me))
#ifdef TWO_LOGS
      step(canHearForce(me), hearForce(me))
      step(canHearOverruled(me), hearOverruled(me))
      step(canDiscard(me), discard(me))
#else
      step(canHearNews(me), hearNews(me))
#endif
      step(canReturn(me), comeBack(me))
      :: outage(me)
#ifdef WIPE
      step(mayStrike && has(up & valid, me), wipe(me); events--)
#endif
#endif
      :: strike(me); events--
      fi;
      d_step { settle() }
    }
  od
}

/* All nodes are in view 1 and have caught up. Any of them runs the resource. */
init {
  atomic {
    if
    :: chosen[0] = assigned(0, 0)
    :: chosen[0] = assigned(0, 1)
#ifndef DEVICE
    :: chosen[0] = assigned(0, 2)
#endif
    fi;
#ifdef DEVICE
    if
    :: favoured = 0
    :: favoured = 1
    fi;
    unbroken = 3;
#endif
#ifdef FLAP
    firstOwner = ownerOf(chosen[0]);
#endif
#ifdef SLOW_STORE
    if
    :: slow = 0
    :: slow = 1
    :: slow = 2
    fi;
#endif
#ifdef DISK
    onDisk = ALL;
#endif
    d_step {
      each(a) {
        n[a].log[0] = chosen[0];
        n[a].entered = 1;
        n[a].viewEpoch = 1;
        n[a].view = CAUGHT_UP;
        n[a].grantees = ALL
      }
      n[0].leadership = ACTIVE;
      n[0].members = ALL;
#ifdef SLOW_STORE
      copyRecord(STORE, slow);
#endif
#ifdef NEW_NODES
      /* Node3 is new. */
      loseStore(2);
      n[2].view = NONE;
      n[2].enteredFor = NOBODY;
      for (a : 0 .. 1) { n[a].grantees = OLD_NODES; n[a].storingIds = OLD_NODES }
      n[0].members = OLD_NODES;
#endif
      settle()
    }
    run node(0);
    run node(1);
#if NODES == 3
    run node(2);
#endif
  }
#if defined(CHECK_poweredBackOn) || defined(CHECK_quorumRuns) || defined(CHECK_survivorRuns) || \
  defined(CHECK_forcedRuns) || defined(CHECK_changeEnds)
  /* The rest of the budget may go unused. */
  do
  :: d_step { events > 0 -> events = 0 }
#ifdef FORCE
  :: d_step { away != 0 -> away = 0 }
#endif
  :: atomic { timeout -> d_step { checkRest() } break }
  od
#endif
}
