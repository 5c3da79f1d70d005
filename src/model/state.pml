/* The variables of the model. A set of nodes is a bit mask. Index 0 is node1, which has the lowest id. */

#if defined(DEVICE) && !defined(NEW_NODES)
#define NODES 2
#else
#define NODES 3
#endif

/* The fault budget bounds the log. A search that outgrows this array fails. */
#ifndef ENTRIES
#define ENTRIES 12
#endif

#ifndef CYCLES
#define CYCLES 1
#endif

#ifndef FORCES
#define FORCES 1
#endif

#define NOBODY 3
#define ALL ((1 << NODES) - 1)
#define bit(i) (1 << (i))
#define has(set, i) (((set) >> (i)) & 1)
#define without(set, others) ((set) & ~(others))
#define hasTwo(set) (((set) & ((set) - 1)) != 0)
#define isMajority(ids, voters) (hasTwo(voters) -> hasTwo((ids) & (voters)) : ((ids) & (voters)) != 0)
#define lowest(set) (has(set, 0) -> 0 : (has(set, 1) -> 1 : (has(set, 2) -> 2 : NOBODY)))
#define nodesWith(test) (test(0) | test(1) << 1 | test(NODES - 1) << (NODES - 1))
#define each(i) for (i : 0 .. NODES - 1)

/*
 * A log entry is the whole replicated state after its command:
 *
 *   bits 0-1   the node that the resource is assigned to, or was last
 *   bit  2     LIVE: the assignment names that node's present boot
 *   bits 3-5   OWNED, or the proof that the resource no longer runs there
 *   bits 6-8   the nodes whose present boot is declared fenced
 *   bits 9-14  the phase of each node's power cycle, with NEW_NODES the votes that count, or with TWO_LOGS the mark PROGRESS
 *
 * Boot ids are only ever compared for equality. So instead of numbering boots, `endBoot` clears the bits that name one.
 */
#define LIVE 4
#define PROGRESS 512
#define OWNED 1
#define BY_TAKEOVER 2
#define BY_REBOOT 3
#define BY_DEVICE 4
#define BY_RELEASE 5
#define BY_PROBE 6
/* After a force, until the probe has ended. */
#define PROBING 7
#define ownerOf(e) ((e) & 3)
#define statusOf(e) (((e) >> 3) & 7)
#define fencedIn(e) (((e) >> 6) & 7)
#define cycleOf(e, i) (((e) >> (9 + 2 * (i))) & 3)
#define names(e, i, status) (((e) & 63) == ((i) | LIVE | ((status) << 3)))
#define assigned(e, i) (without(e, 63) | (i) | LIVE | (OWNED << 3))
#define withStatus(e, status) (without(e, 56) | ((status) << 3))
#define withFence(e, proof) (withStatus(e, proof) | (has(e, 2) << (6 + ownerOf(e))))
#define withCycle(e, i, phase) (without(e, 3 << (9 + 2 * (i))) | ((phase) << (9 + 2 * (i))))

#ifdef NEW_NODES
#define OLD_NODES 3
#define OLD_VOTES 0
#define JOINT_VOTES 1
#define NEW_VOTES 2
#define votesIn(e) ((e) >> 9)
#define withVotes(e, votes) (((e) & 511) | ((votes) << 9))
#define newSide(e) (votesIn(e) == OLD_VOTES -> OLD_NODES : NEW_NODES)
#ifdef BUG_ONLY_NEW_SIDE
#define formerSide(e) newSide(e)
#else
#define formerSide(e) (votesIn(e) == NEW_VOTES -> NEW_NODES : OLD_NODES)
#endif
/* The corosync.conf of node1. Its ring follows a moment after the reload. */
#define OLD_CONF 0
#define RELOADED 1
#define NEW_CONF 2
#endif

#define NONE 0
/* Phases of a power cycle. */
#define OFF 1
#define ON 2
#define UNDO 3
/* A node's view. */
#define JOINED 1
#define CAUGHT_UP 2
/* Phases of a leadership, whose epoch is always the node's `entered`. */
#define CHANGING 1
#define STARTING 2
#define ACTIVE 3
/* Phases of isolation. */
#define STOPPING 1
#define WITHDRAWN 2

typedef Node {
  /* On disk. */
  short log[ENTRIES];
  byte last;
  byte commit;      /* what this node knows to be committed */
#ifdef HALT
  byte applied;
#endif
  byte entered;
  byte enteredFor;  /* NOBODY once this agent can no longer join that view */
  byte viewEpoch;
  byte grantees;    /* the members of that view that are still in the same boot */
#ifdef FORCE
  byte generation;
  byte voters = ALL;
  byte news;        /* the newest generation that this node has heard of */
#endif
#ifdef NEW_NODES
  byte storingIds;  /* the members of the last view that it has stored */
#endif

  /* In the agent's memory. */
  byte view;
  byte leadership;
  byte members;     /* of the view that it leads */
  byte isolation;
  byte others;      /* the epoch of the view that it has heard of and is not in */
  byte ownCycles;   /* power cycles that this leadership began */
  byte tried;       /* nodes that it has sent `off` for */
  byte sending;     /* those of them whose command has not landed */
#ifdef FOUND_OFF
  byte foundOff;    /* nodes that it has read as off, in the boot that its log had then */
#endif
  byte poweredOn;   /* nodes for which its run without a quorum has ended */
#ifdef DEVICE
  byte confirmed;   /* the peers that were still in its view after its last gap */
#endif

  byte grants;      /* who has granted this node a lease that has not run out; see lease.pml */
  byte slot;        /* the epoch of the last withdrawal in its slot on the heartbeat disk */

  /* Derived in `settle`. */
  byte ring;
  byte candidate;   /* the node that has to lead its ring */
  byte followers;   /* nodes in its ring that have entered its epoch for it, itself included */
  byte heard;       /* followers that are in the view of that epoch */
  byte stored;      /* those of them that have all of its log; a slow one may have it only in memory */
  byte ahead;       /* nodes in its ring that have entered its epoch, or a later one, for another candidate */
  byte granting     /* who renews its lease now */
}

#ifdef HELD_BACK
/* The extra record is a start-view message that a stalled corosync holds back for the node `heldFor`. */
#define RECORDS (NODES + 1)
byte heldFor = NOBODY;
#elif defined(SLOW_STORE)
/* The extra record is what the node `slow` has on disk. */
#define RECORDS (NODES + 1)
#define STORE NODES
byte slow;
#else
#define RECORDS NODES
#endif
Node n[RECORDS];

/* The world. */
byte up = ALL;
byte booting;       /* reset or powered on, and not up yet */
byte cut;           /* isolated from all others */
byte onDisk;        /* can reach the heartbeat disk */
byte storing = ALL; /* the store is not full */
byte running;
byte armed;
byte favoured;      /* gets the quorum device's vote in a split; NOBODY while the device is down */
byte vote;          /* corosync there counts the device's vote */
byte lateOff;       /* an `off` command that no leader waits for is still in flight */
byte events = EVENTS;

/* One flag for each node. */
byte valid = ALL;   /* the store has everything that the node has acknowledged */
byte sole;          /* it is the only member of the last view that it has stored */
byte unbroken;      /* it has held quorum ever since its last view began */
byte leased;        /* the current agent holds a lease */
byte hasRun;        /* the current agent has seen the resource run here */
byte hasKnownAll;   /* the current agent has caught up once */
byte quorate;       /* derived */

#if defined(FORCE) || defined(NEW_NODES)
byte startable;     /* derived: the answers to this candidate allow a view */
#endif
#ifdef FORCE
byte generation;    /* the number of forces so far */
byte away;          /* off since the last force */
bool hadOutage;
#endif
#ifdef TWO_LOGS
byte asked;         /* was asked to take part in the force */
byte overruled;     /* has stored that the force is overruled */
byte listening;     /* has booted, and takes part in no view yet */
#endif
#ifdef BROKEN
byte broken;        /* its manager throws */
byte unfit;         /* the current agent reports that it cannot decide */
#define mayDecide without(ALL, broken)
#else
#define mayDecide ALL
#endif
#ifdef ABSENCE
byte absent;        /* is paused, or has no agent */
byte paused;
byte unawaited;     /* absent, and the partner's wait does not cover its hold */
byte heirs;         /* known to the checker only: an agent of this boot has held quorum, and there was no gap since */
#else
#define absent 0
#define paused 0
#define unawaited 0
#define heirs 0
#endif
#ifdef NEW_NODES
byte conf;
byte holding;       /* derived: has quorum by the votes in its log, which is what a hold and a silence count */
#else
#define holding quorate
#endif

/* Known to the checker only. */
short chosen[ENTRIES]; /* everything that any leader has committed */
byte chosenLast;
byte shot;          /* powered off by a fence device, and still off */
byte cycles = CYCLES; /* power cycles that may still begin */
byte firstOwner;    /* only with FLAP */
#ifdef SLOW_STORE
byte returning;     /* was isolated, and is not in the last view of all others again */
#endif

/* Scratch values, which never outlive a step and are not part of the state. */
hidden byte a, b, k, set, mayStart;
hidden short entry;

/* What `renumber` has subtracted. It is right only when a single run is replayed, which is when it is printed. */
hidden byte droppedEpochs, droppedEntries;
#define epochNumber(epoch) ((epoch) + droppedEpochs)
#define entryNumber(index) ((index) + droppedEntries)

#ifdef HALT
#define appliedIndex(i) n[i].applied
#else
#define appliedIndex(i) n[i].commit
#endif
#ifdef BUG_HALTED_STARTS
#define knownIndex(i) n[i].commit
#else
#define knownIndex(i) appliedIndex(i)
#endif
#define isHalted(i) (knownIndex(i) < n[i].commit)
#define hasCaughtUp(i) (n[i].view == CAUGHT_UP && !isHalted(i))

#define committed(i) n[i].log[appliedIndex(i)]
#define newest(i) n[i].log[n[i].last]
#define isMine(i) names(committed(i), i, OWNED)

/* Only for these nodes can an old grant or a stale view matter. */
#if defined(HALT)
#define mayActAlone(i) (isMine(i) || names(n[i].log[n[i].commit], i, OWNED))
#elif defined(TWO_LOGS)
#define mayActAlone(i) (isMine(i) || (hasProgressed(i) && n[i].news == 0 && !has(overruled, i)))
#else
#define mayActAlone(i) isMine(i)
#endif

#ifdef TWO_LOGS
/* The old log has an entry from after the force. It may be committed without this node knowing. */
#ifdef BUG_FORCE_ALWAYS_WINS
#define hasProgressed(i) false
#else
#define hasProgressed(i) ((newest(i) & PROGRESS) != 0)
#endif
#define isForced(i) (n[i].generation != 0)
#define heedsForce(i) (n[i].news != 0)
#define isSuperseded(i) (n[i].news > n[i].generation)
#define contests(i) (isSuperseded(i) && hasProgressed(i))
#define forcedNodes (isForced(0) | isForced(1) << 1 | isForced(2) << 2)
#define contesting nodesWith(contests)
#define sidelined (contesting | (forcedNodes & overruled))
#endif

/* Each property is asserted through a variable, so that Spin's message names it. */
hidden byte oneCopy, ownerStarts, logStable, leaseKept, poweredBackOn, quorumRuns, survivorRuns, forcedRuns, changeEnds,
  logKept, noFailover, fits;
#define check(property, condition) property = (condition); assert(property)
