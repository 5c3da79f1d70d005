/*
 * A lost node that is a VM. This is a model of its own, because the main one has no clocks that could stand still. It takes
 * from cluster.pml that the log orders all commands, and that the resource starts elsewhere once the node is fenced. It
 * mirrors core/node/fence-devices/suspension.ts, manager/nodes.ts and host/fence-devices/hypervisors/hypervisor.ts.
 *
 * Time passes in ticks, and a leader reads the VM's state once in each.
 */

#define BOUND 3

mtype = { RUNNING, PAUSED, SAVED, OFF, REBOOTED, WORKS, REFUSES, UNREACHABLE, NOTHING, SUSPENDED };

/* The VM, and what is left of its bound by its own clock. */
mtype vm = RUNNING;
bit connected = 1;
byte left = BOUND;
mtype hypervisor = WORKS;

/* The log. */
bit fenced, isSuspended;

/* The other nodes: their silence, and the leader's watch. */
byte silence;
bit hasLeader = 1;
mtype found = NOTHING;
byte watched;

/* The VM has stood still since it last held a full lease. */
bit wasSuspended;
byte events = EVENTS;

hidden byte oneCopy, neverResumed, noFailover;
#define check(property, condition) property = (condition); assert(property)

#define isStill (vm == PAUSED || vm == SAVED)
#define isAlive (vm == RUNNING || isStill)
#define isLost (hasLeader && !fenced && silence > 0)
#define answers (hypervisor != UNREACHABLE)
#ifdef BUG_SAVED_IS_OFF
#define readsOff (vm == OFF || vm == SAVED)
#else
#define readsOff (vm == OFF)
#endif

/* suspicionsOf */
#if defined(BUG_NO_WATCH)
#define isCleared true
#elif defined(BUG_ONE_READING)
#define isCleared (found != NOTHING && found != SUSPENDED)
#else
#define isCleared (found == OFF || found == UNREACHABLE || (found == RUNNING && watched >= BOUND))
#endif

inline forget() { found = NOTHING; watched = 0 }

inline fence() {
  fenced = 1;
#ifdef CHECK_oneCopy
  check(oneCopy, !isAlive);
#endif
#ifdef CHECK_noFailover
  check(noFailover, !(AFTER_SUSPENSION -> isSuspended : vm == REBOOTED && !answers));
#endif
  isSuspended = 0
}

/* watchLostVms */
inline read() {
  if
  :: !isLost || found == SUSPENDED || found == OFF
  :: else ->
    if
    :: !answers && found != RUNNING -> found = UNREACHABLE
    :: answers && readsOff -> found = OFF
    :: answers && isStill && !readsOff -> found = SUSPENDED; printf("the leader sees the VM suspended\n")
    /* A failed reading does not end a watch that has seen the VM run. */
    :: else -> watched = (found == RUNNING && watched < BOUND -> watched + 1 : watched); found = RUNNING
    fi
  fi
}

active proctype cluster() {
end:
  do
  /* ---- a tick ---- */
  :: d_step {
    if
    :: vm == RUNNING && connected && !fenced -> left = BOUND; silence = 0; isSuspended = 0; wasSuspended = 0; forget()
    :: else ->
      silence = (silence <= BOUND -> silence + 1 : silence);
      left = (vm == RUNNING -> left - 1 : left);
      if :: vm == RUNNING && left == 0 -> vm = REBOOTED; printf("the watchdog resets the VM\n") :: else fi
    fi;
    read()
  }

  /* ---- events. The one assumption: a hypervisor is not lost between a suspension and its record in the log. ---- */
  :: d_step { events > 0 -> events--; connected = !connected; printf("EVENT: the VM has a network: %d\n", connected) }
  :: d_step {
    events > 0 && vm == RUNNING && answers -> events--; vm = PAUSED; wasSuspended = 1;
    /* It lasts for at least one reading. */
    silence = (silence <= BOUND -> silence + 1 : silence); read();
    printf("EVENT: the VM is paused\n")
  }
  :: d_step { vm == PAUSED -> vm = SAVED; printf("the VM is saved\n") }
  :: d_step { isStill -> vm = RUNNING; printf("an operator resumes the VM\n") }
  :: d_step { events > 0 && isAlive -> events--; vm = OFF; printf("EVENT: the VM is killed\n") }
  :: d_step { events > 0 && hypervisor == WORKS -> events--; hypervisor = REFUSES; printf("EVENT: the hypervisor refuses\n") }
  :: d_step {
    events > 0 && answers && (isSuspended || !wasSuspended) ->
    events--; hypervisor = UNREACHABLE; printf("EVENT: the hypervisor is unreachable\n")
  }
  :: d_step {
    hypervisor != WORKS -> hypervisor = WORKS; printf("the hypervisor works\n")
  }
  :: d_step {
    events > 0 && hasLeader -> events--; hasLeader = 0; forget();
#ifdef BUG_FORGETS_SUSPENSION
    isSuspended = 0;
#endif
    printf("EVENT: the leader is lost\n")
  }
  :: d_step { !hasLeader -> hasLeader = 1; printf("another node leads\n") }

  /* ---- the leader ---- */
  :: d_step { isLost && found == SUSPENDED && !isSuspended -> isSuspended = 1; printf("the log has the VM as suspended\n") }
  :: d_step { isLost && hypervisor == WORKS && !readsOff -> vm = OFF; printf("the hypervisor powers the VM off\n") }
  :: d_step { isLost && answers && readsOff -> printf("THE VM IS FENCED by its device\n"); fence() }
  :: d_step { isLost && silence > BOUND && !isSuspended && isCleared -> printf("THE VM IS FENCED by waiting\n"); fence() }
  :: d_step {
    /* A power cycle may be undone at any time. */
#ifdef BUG_STARTS_SUSPENDED
    hasLeader && hypervisor == WORKS && (readsOff || vm == SAVED) ->
#else
    hasLeader && hypervisor == WORKS && readsOff ->
#endif
    printf("the hypervisor starts the VM\n");
#ifdef CHECK_neverResumed
    check(neverResumed, vm == OFF);
#endif
    vm = (vm == SAVED -> RUNNING : REBOOTED)
  }
  od
}
