/*
 * A change of the votes beside a quorum device: core/state/electorate.ts and core/log/device-views.ts. Node1 gets a
 * corosync.conf with the nodes NEW_NODES. Node2 keeps the old one, and may be dead, alive or on its way back.
 */

#define canReload(i) (i == 0 && conf == OLD_CONF && has(up, i))
inline reload() {
  conf = RELOADED;
  printf("node1 reads the new corosync.conf\n")
}

#define canReconnect(i) (i == 0 && conf == RELOADED)
inline reconnect() {
  conf = NEW_CONF;
  printf("the corosync of node1 drops node2, and accepts the new nodes\n")
}

/* The device does not keep its vote for a node that is off. */
#define canTakeVote(i) (favoured != NOBODY && !has(up | booting, favoured) && has(up & (OLD_NODES | NEW_NODES), i))
inline takeVote(i) {
  favoured = i;
  printf("the quorum device turns to node%d\n", i + 1)
}

#define canBeginChange(i) (i == 0 && conf != OLD_CONF && isSettled(i) && votesIn(committed(i)) == OLD_VOTES)
inline beginChange(i) {
  propose(i, withVotes(committed(i), JOINT_VOTES));
  printf("node%d proposes entry %d: the former and the new votes count\n", i + 1, entryNumber(n[i].last))
}

/* After the takeover time, node2 has left the ring and the view, and no lease rests on its grant. */
#ifdef BUG_NO_CHANGE_WAIT
#define hasWaitedForChange(i) (conf == NEW_CONF && !has(n[i].members, 1))
#else
#define hasWaitedForChange(i) (conf == NEW_CONF && !has(n[i].members | n[0].grants, 1))
#endif
#ifdef BUG_EARLY_COMPLETION
#define isHeldUp(i) false
#else
#define isHeldUp(i) isHolderLost(i)
#endif
#define canEndChange(i) \
  (isSettled(i) && votesIn(committed(i)) == JOINT_VOTES && hasWaitedForChange(i) && !isHeldUp(i))
inline endChange(i) {
  propose(i, withVotes(committed(i), NEW_VOTES));
  printf("node%d proposes entry %d: only the new votes count\n", i + 1, entryNumber(n[i].last))
}

/* Proof 1: the others could not have committed. */
#ifdef BUG_PROOF_OF_ONE_SIDE
#define areAllHere(e, ids) (without(newSide(e), ids) == 0)
#else
#define areAllHere(e, ids) (without(newSide(e) | formerSide(e), ids) == 0)
#endif
#define confirmedBy(ids, i) (has(ids, i) -> n[i].confirmed : 0)
#define knownTo(ids) ((ids) | confirmedBy(ids, 0) | confirmedBy(ids, 1) | confirmedBy(ids, 2))
/* deviceWait. It outlasts the vote of the other voters, and the time in which they notice a gap, if they have one. */
#define hasWaited(i, e) (without((vote | without(proving, holding)) & (newSide(e) | formerSide(e)), n[i].ring) == 0)

inline settleVotes() {
  holding = vote;
  each(a) { holding = holding | (holdsByNodes(a) << a) }
  confirmPeers();
  startable = 0;
  each(a) {
    findSource(a);
    if
    :: b != NOBODY ->
      set = counting(a);
      entry = newest(b);
      startable = startable | ((isNodeQuorum(entry, set) || (isDeviceQuorum(a, entry, set) && \
        (without(n[b].storingIds, set) == 0 || ((areAllHere(entry, knownTo(set)) || (set & unbroken) != 0) && hasWaited(a, entry))))) << a)
    :: else
    fi
  }
}
