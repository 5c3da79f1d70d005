/*
 * A leader that cannot decide: core/node/leads-last.ts. A node finds that out only while it leads. It then ranks behind
 * the others, unless they all do.
 */

#ifdef BUG_KEEPS_OFFICE
#define canGiveWay(i) false
#else
#define canGiveWay(i) (n[i].leadership == ACTIVE && has(without(broken, unfit), i))
#endif
inline giveWay(i) {
  unfit = unfit | bit(i);
  printf("node%d reports that it cannot decide\n", i + 1)
}

/* It withdraws the report only under a leader that works, and from which it would not take the lead. */
#if defined(BUG_RECLAIMS_OFFICE)
#define mayRetry(i) (!has(broken, n[i].candidate))
#elif defined(BUG_ROTATES_OFFICE)
#define mayRetry(i) (n[i].candidate < i)
#else
#define mayRetry(i) (!has(broken, n[i].candidate) && n[i].candidate < i)
#endif
#define canRetryOffice(i) (has(unfit, i) && hasLeader(i) && leaderOf(i).leadership == ACTIVE && mayRetry(i))
inline retryOffice(i) {
  unfit = without(unfit, bit(i));
  printf("node%d may lead again\n", i + 1)
}
