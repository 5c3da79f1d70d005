/* The hand-over through the heartbeat disk: core/node/heartbeat-disk/isolation.ts. */

/* hearOfView */
#define hearsOfView(i, leader) \
  (n[leader].leadership == ACTIVE && !has(n[leader].members, i) && sharesDisk(i, leader) && \
    n[leader].entered > n[i].viewEpoch && n[leader].entered > n[i].others)

/*
 * mustStop. A node that has heard of a view and stops nothing behaves like one that has not heard of it. An idle node may hand
 * over whatever the leader's log says.
 */
#define mustStop(i, leader) \
  (n[i].view == NONE && (has(armed, i) || !has(running, i)) && n[i].granting == 0 && !has(n[i].ring, leader))
#define canHear(i, leader) (hearsOfView(i, leader) && (n[i].isolation != NONE || mustStop(i, leader)))
inline hear(i, leader) {
  n[i].others = n[leader].entered;
  n[i].isolation = (n[i].isolation == NONE -> STOPPING : n[i].isolation);
  printf("node%d reads on the disk that view %d runs without it\n", i + 1, epochNumber(n[i].others))
}

/* considerIsolation, hasStoppedAll */
#define canWithdraw(i) (n[i].isolation == STOPPING || (n[i].isolation == WITHDRAWN && has(running, i)))
/* With a pending probe of another resource, the withdrawal is not complete, and the watchdog stays armed. */
inline withdraw(i, isProbed) {
  n[i].isolation = WITHDRAWN;
  running = without(running, bit(i));
  armed = without(armed, hasKnownAll & (isProbed << i));
  printf("node%d has stopped the resource\n", i + 1)
}

/* The withdrawal does not cover the resource, which the node has not probed and may still be running. */
#define canWithdrawOthers(i) (n[i].isolation == STOPPING && has(running, i))
inline withdrawOthers(i) {
  n[i].isolation = WITHDRAWN;
  printf("node%d has stopped all other resources\n", i + 1)
}

/* covers, in state/withdrawal.ts */
#ifdef BUG_UNCOVERED
#define isCovered(i) true
#else
#define isCovered(i) (!has(running, i))
#endif

#if defined(BUG_HAND_OVER)
#define endsIsolation(i) (n[i].view != NONE)
#elif defined(BUG_ANY_VIEW)
#define endsIsolation(i) (n[i].view == CAUGHT_UP)
#else
#define endsIsolation(i) (hasCaughtUp(i) && n[i].viewEpoch > n[i].others)
#endif

inline settleIsolation(i) {
  hasKnownAll = hasKnownAll | (hasCaughtUp(i) << i);
  if
  :: endsIsolation(i) -> n[i].isolation = NONE; n[i].others = 0
  :: else
  fi;
  /* A withdrawal is never erased: the leader may not have read the slot again, or the next write may hang. */
  n[i].slot = (n[i].isolation == WITHDRAWN && isCovered(i) && has(onDisk, i) -> n[i].others : n[i].slot)
}
