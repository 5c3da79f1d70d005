/*
 * The leader's decisions: core/manager/nodes.ts and core/fencing/takeover.ts. Where several proofs are possible, the
 * model tries each. `node-up` is part of the assignment, because only the owner's record has any effect.
 */

#define holder(i) ownerOf(committed(i))
#define isOwned(i) (statusOf(committed(i)) == OWNED)
#define isHolderLost(i) (isSettled(i) && isOwned(i) && !has(n[i].members, holder(i)))

/* mayDeclareFenced, neededSilenceMs. Only reports from this view count. */
#define silent(i) without(n[i].heard & savedView(i), n[holder(i)].grants)
#if defined(BUG_ONE_REPORT)
#define haveWaited(i) (silent(i) != 0)
#elif !defined(DEVICE)
#define haveWaited(i) hasTwo(silent(i))
#elif defined(BUG_NO_DEVICE_WAIT)
#define haveWaited(i) (silent(i) != 0)
#elif defined(NEW_NODES)
/* The wait outlasts a lease by the device's vote only if the leader has needed that vote for its hold. */
#define haveWaited(i) \
  (has(holding, i) && (silent(i) & newSide(newest(i))) != 0 && (silent(i) & formerSide(newest(i))) != 0 && \
    ((holdsByNodes(i) && !has(n[i].ring, holder(i))) || !has(n[holder(i)].grants, BY_VOTE)))
#elif defined(FORCE)
#define haveWaited(i) (silent(i) != 0 && (n[i].generation != 0 || !has(n[holder(i)].grants, BY_VOTE)))
#else
#define haveWaited(i) (silent(i) != 0 && !has(n[holder(i)].grants, BY_VOTE))
#endif

#ifdef BUG_NEVER_TAKES_OVER
#define canTakeOver(i) false
#else
#define canTakeOver(i) (isHolderLost(i) && haveWaited(i))
#endif
inline takeOver(i) {
  propose(i, withFence(committed(i), BY_TAKEOVER));
  printf("node%d proposes entry %d: node%d is fenced, after the takeover time\n", i + 1, entryNumber(n[i].last), holder(i) + 1)
}

#define canProveReboot(i) (isSettled(i) && isOwned(i) && has(n[i].heard, holder(i)) && (committed(i) & LIVE) == 0)
inline proveReboot(i) {
  propose(i, withFence(committed(i), BY_REBOOT));
  printf("node%d proposes entry %d: node%d has rebooted\n", i + 1, entryNumber(n[i].last), holder(i) + 1)
}

/* withdrawnFrom */
#ifdef BUG_OLD_SLOT
#define hasWithdrawn(i) (n[holder(i)].slot != 0)
#else
#define hasWithdrawn(i) (n[holder(i)].slot == n[i].entered)
#endif
#define canRelease(i) (isHolderLost(i) && hasWithdrawn(i))
inline release(i) {
  propose(i, withStatus(committed(i), BY_RELEASE));
  printf("node%d proposes entry %d: node%d has released the resource\n", i + 1, entryNumber(n[i].last), holder(i) + 1)
}

/* whileRecovering, with any placement */
#if defined(FORCE) && !defined(BUG_NON_VOTER_RUNS)
#define targets(i) (n[i].members & n[i].voters)
#else
#define targets(i) n[i].members
#endif
#ifdef BUG_FENCED_TARGET
#define barred(i) 0
#else
#define barred(i) fencedIn(committed(i))
#endif
#define canAssign(i, to) \
  (isSettled(i) && !isOwned(i) && statusOf(committed(i)) != PROBING && n[i].heard == n[i].members && \
    has(without(targets(i), barred(i)), to))
inline assign(i, to) {
  propose(i, assigned(committed(i), to));
  printf("node%d proposes entry %d: the resource runs on node%d\n", i + 1, entryNumber(n[i].last), to + 1)
}
