/* What happens to the cluster. Each fault and each repair is one event of the budget EVENTS. */

#if defined(FULL_STORE) && !defined(DEVICE)
#error "FULL_STORE needs DEVICE: with three nodes, an agent follows views in memory, which the model leaves out"
#endif
#if defined(DEVICE) && (defined(DISK) || defined(HELD_BACK))
#error "DEVICE cannot be combined with DISK or HELD_BACK"
#endif
#if (defined(FORCE) || defined(NEW_NODES)) && (defined(DISK) || defined(FENCE) || defined(HELD_BACK) || defined(FULL_STORE))
#error "FORCE and NEW_NODES cannot be combined with DISK, FENCE, HELD_BACK or FULL_STORE"
#endif
#if defined(NEW_NODES) && (defined(FORCE) || !defined(DEVICE))
#error "NEW_NODES needs DEVICE, and cannot be combined with FORCE"
#endif
#if (defined(SLOW_STORE) || defined(HALT)) && \
  (defined(FORCE) || defined(NEW_NODES) || defined(FENCE) || defined(HELD_BACK) || defined(LOST_STORE))
#error "SLOW_STORE and HALT cannot be combined with FORCE, NEW_NODES, FENCE, HELD_BACK or LOST_STORE"
#endif
#if defined(SLOW_STORE) && (defined(DEVICE) || defined(HALT))
#error "SLOW_STORE cannot be combined with DEVICE or HALT"
#endif
#if defined(ABSENCE) && (!defined(DEVICE) || defined(FORCE) || defined(NEW_NODES) || defined(FENCE) || defined(FULL_STORE))
#error "ABSENCE needs DEVICE, and cannot be combined with FORCE, NEW_NODES, FENCE or FULL_STORE"
#endif
#if defined(TWO_LOGS) && (!defined(FORCE) || FORCES != 1 || defined(DEVICE))
#error "TWO_LOGS needs FORCE with one force, and cannot be combined with DEVICE"
#endif

/* With AFTER_FORCE, the budget is kept for the time after the first force. */
#if defined(FORCED_DIES)
/* The first event comes when the forced node runs the resource, and is still alone. */
#define mayStrike (events > 0 && generation > 0 && (events < EVENTS || up == running))
#elif defined(AFTER_FORCE)
#define mayStrike (events > 0 && generation > 0)
#else
#define mayStrike (events > 0)
#endif

inline partition(isolated) {
  cut = isolated;
  if
  :: cut == 0 -> printf("EVENT: the network is whole again\n")
  :: cut == ALL -> printf("EVENT: the whole network is down\n")
  :: else -> printf("EVENT: node%d alone is cut off\n", lowest(cut) + 1)
  fi
}

/* With FLAP, the only node that is ever isolated on its own is the first owner. */
#if defined(DEVICE)
#define mayIsolate(i) false
#elif defined(FLAP)
#define mayIsolate(i) (i == firstOwner)
#else
#define mayIsolate(i) true
#endif

inline loseStore(i) {
  for (k : 0 .. ENTRIES - 1) { n[i].log[k] = 0 }
  n[i].last = 0;
  n[i].commit = 0;
  n[i].entered = 0;
  n[i].viewEpoch = 0;
  n[i].grantees = 0;
#ifdef FORCE
  n[i].generation = 0;
  n[i].voters = ALL;
#endif
#ifdef NEW_NODES
  n[i].storingIds = 0;
#endif
  valid = without(valid, bit(i));
  sole = without(sole, bit(i));
  storing = storing | bit(i)
}

/* holdToPassOn, inheritHold */
#if defined(BUG_RESTART_ENDS_HOLD)
#define passesHoldOn(i) false
#elif defined(BUG_ALWAYS_INHERITS)
#define passesHoldOn(i) true
#else
#define passesHoldOn(i) (n[i].ring == bit(i))
#endif
inline replaceAgent(i) {
#ifdef DEVICE
  b = (unbroken | heirs) & bit(i);
  k = n[i].confirmed;
  entry = unbroken;
  forgetMemory(i);
  unbroken = (passesHoldOn(i) -> entry : unbroken);
  n[i].confirmed = (passesHoldOn(i) -> k : 0);
#ifdef ABSENCE
  heirs = heirs | (n[i].ring == bit(i) -> b : 0);
#endif
#else
  forgetMemory(i);
#endif
  skip
}

#ifdef ABSENCE
#include "absence.pml"
#endif

/* The watchdog keeps counting, and the resource keeps running. The members of the last view are stored with the log. */
inline restartAgent(i) {
  replaceAgent(i);
#ifdef BROKEN
  unfit = without(unfit, bit(i));
#endif
#ifdef BUG_FORGETS_MEMBERS
  n[i].grantees = 0;
#endif
  printf("EVENT: the agent of node%d restarts\n", i + 1)
}

/* The events of one node. Node1 also chooses those of the network and the quorum device. */
inline strike(i) {
  if
#ifdef NETWORK
  :: d_step { mayStrike && i == 0 && cut != 0 -> partition(0) }
  :: d_step { mayStrike && i == 0 && cut != ALL -> partition(ALL) }
  :: d_step { mayStrike && mayIsolate(i) && cut != bit(i) -> partition(bit(i)) }
#endif
#ifdef HELD_BACK
  :: d_step {
      mayStrike && mayIsolate(i) && heldFor == NOBODY && canJoin(i) ->
      hold(i);
      cut = cut | bit(i);
      cut = (hasTwo(cut) -> ALL : cut);
      printf("EVENT: node%d is cut off, and its corosync stalls with the start of view %d\n", i + 1, epochNumber(n[i].entered))
    }
#endif
#ifdef DISK_LOSS
  :: d_step { mayStrike -> onDisk = onDisk ^ bit(i); printf("EVENT: node%d reaches the heartbeat disk: %d\n", i + 1, has(onDisk, i)) }
#endif
#ifdef POWER
  :: d_step { mayStrike && has(up, i) -> endBoot(i); printf("EVENT: node%d loses power\n", i + 1) }
  :: d_step { mayStrike && has(up, i) -> endBoot(i); beginBoot(i); printf("EVENT: node%d crashes\n", i + 1) }
  :: d_step { mayStrike && !has(up | booting | shot, i) -> beginBoot(i); printf("EVENT: node%d has power again\n", i + 1) }
#endif
#ifdef TWO_LOGS
  :: d_step { mayStrike && i == 0 && up != 0 -> blackOut() }
#endif
#ifdef BROKEN
  :: d_step { mayStrike && !has(broken, i) -> broken = broken | bit(i); printf("EVENT: the manager of node%d throws\n", i + 1) }
  :: d_step { mayStrike && i == 0 && broken == 0 -> broken = ALL; printf("EVENT: every manager throws\n") }
#endif
#ifdef RESTART
  :: d_step { mayStrike && has(without(up, absent), i) -> restartAgent(i) }
#endif
#ifdef ABSENCE
  :: d_step { mayStrike && mayBeAbsent(i) -> stopAgent(i) }
  :: d_step { mayStrike && mayBeAbsent(i) -> pause(i) }
#endif
#ifdef LOST_STORE
  :: d_step {
      mayStrike && has(valid, i) && !has(shot, i) ->
      endBoot(i);
      loseStore(i);
      beginBoot(i);
      printf("EVENT: node%d boots with an empty store\n", i + 1)
    }
#endif
#ifdef FULL_STORE
  :: d_step { mayStrike && has(storing, i) -> storing = without(storing, bit(i)); printf("EVENT: the store of node%d is full\n", i + 1) }
  :: d_step { mayStrike && !has(storing, i) -> storing = storing | bit(i); printf("EVENT: the store of node%d has room again\n", i + 1) }
#endif
#ifdef DEVICE
  :: d_step { mayStrike && favoured != i -> favoured = i; printf("EVENT: the quorum device favours node%d\n", i + 1) }
  :: d_step { mayStrike && i == 0 && favoured != NOBODY -> favoured = NOBODY; printf("EVENT: the quorum device is down\n") }
#endif
  fi
}
