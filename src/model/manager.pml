/*
 * The leader's decisions: core/manager/nodes.ts and core/fencing/takeover.ts. Where several proofs are possible, the
 * model tries each. `node-up` is part of the assignment, because only the owner's record has any effect.
 */

#define holder(i) ownerOf(committed(i))
#define isOwned(i) (statusOf(committed(i)) == OWNED)
#define isHolderLost(i) (isSettled(i) && isOwned(i) && !has(n[i].members, holder(i)))

/* mayDeclareFenced, neededSilenceMs. Only reports from this view count. */
#define silent(i) without(n[i].heard, n[holder(i)].grants)
#if defined(BUG_ONE_REPORT)
#define haveWaited(i) (silent(i) != 0)
#elif !defined(DEVICE)
#define haveWaited(i) hasTwo(silent(i))
#elif defined(BUG_NO_DEVICE_WAIT)
#define haveWaited(i) (silent(i) != 0)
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
#define canAssign(i, to) \
  (isSettled(i) && !isOwned(i) && n[i].heard == n[i].members && has(without(n[i].members, fencedIn(committed(i))), to))
inline assign(i, to) {
  propose(i, assigned(committed(i), to));
  printf("node%d proposes entry %d: the resource runs on node%d\n", i + 1, entryNumber(n[i].last), to + 1)
}
