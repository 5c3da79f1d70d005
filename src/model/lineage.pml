/*
 * Two logs that both progress: core/log/lineage.ts and forced-quorum.ts. Nodes that return while the forced ones are off
 * continue the old log. News travels in pulses, so it may cross a partition of the ring. With REMOVED, the two sides
 * never share a ring, and pulses are all that they exchange.
 */

#ifdef BUG_REMOVED_GIVE_WAY
#define mayOverrule(i) false
#else
#define mayOverrule(i) (hasProgressed(i) && has(without(leased, asked), i))
#endif
#ifdef BUG_REMOVED_UNHEARD
#define isDeaf(i) isForced(i)
#else
#define isDeaf(i) false
#endif

#define canHearForce(i) (has(without(up, overruled), i) && n[i].news == 0 && without(up & forcedNodes, overruled) != 0)
inline hearForce(i) {
  if
  :: mayOverrule(i) ->
    overruled = overruled | bit(i);
    printf("node%d OVERRULES the force\n", i + 1)
  :: else ->
    n[i].news = generation;
    printf("node%d is superseded, and contests: %d\n", i + 1, hasProgressed(i));
    leave(i)
  fi
}

#define canHearOverruled(i) (has(without(up, overruled), i) && (up & overruled) != 0 && !isDeaf(i))
inline hearOverruled(i) {
  overruled = overruled | bit(i);
  n[i].news = n[i].generation;
  printf("node%d stores that the force is overruled\n", i + 1);
  if
  :: isForced(i) -> leave(i)
  :: else
  fi
}

/* The operator settles a contest. A node must not forget a resource that it runs. */
#ifdef BUG_DISCARDS_RUNNING
#define mayDiscard(i) true
#else
#define mayDiscard(i) (!has(running, i))
#endif
#define canDiscard(i) \
  ((up & contesting) != 0 && (up & forcedNodes) != 0 && has(up & (contesting | forcedNodes), i) && mayDiscard(i))
inline discard(i) {
  overruled = overruled | (forcedNodes & bit(i));
  listening = listening | bit(i);
  forgetMemory(i);
  loseStore(i);
  n[i].news = 0;
  printf("the operator discards the store of node%d\n", i + 1)
}

/* Each node may return at any time, without an event of the budget. */
inline blackOut() {
  endBoot(0);
  endBoot(1);
  endBoot(2);
  away = ALL;
  printf("EVENT: all nodes lose power\n")
}

/*
 * isListening. The assumption: a node that has booted hears all running agents before it takes part in a view. With the
 * forced log, it also hears their replies to that news.
 */
#define isDisputed ((up & contesting) != 0 || nodesWith(canHearForce) != 0)
#define hasListened(i) (has(up, i) && !canHearForce(i) && !canHearOverruled(i) && !(isForced(i) && isDisputed && !isDeaf(i)))
inline settleLineage() {
  each(a) { listening = without(listening, hasListened(a) << a) }
}
