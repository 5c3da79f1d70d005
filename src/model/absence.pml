/*
 * A node that takes no steps for any time, beside a quorum device: core/log/quorum-hold.ts. Either its agent is stopped,
 * or it is a VM that is paused together with its clocks. Only a node that runs nothing is absent, since a paused holder
 * is the subject of suspension.pml, and a watchdog soon resets one without an agent.
 */

#define mayBeAbsent(i) (absent == 0 && has(without(up, armed), i) && !isMine(i))

/* The partner sees the agent leave corosync's group, and then waits for nothing. */
inline stopAgent(i) {
  unawaited = (n[i].ring != bit(i) -> bit(i) : 0);
  replaceAgent(i);
  absent = bit(i);
  printf("EVENT: the agent of node%d stops\n", i + 1)
}

inline pause(i) {
  absent = bit(i);
  paused = absent;
  printf("EVENT: node%d is paused\n", i + 1)
}

/* The device votes for the partner only after this. The partner's wait then passes, while the paused clock stands still. */
#define canDropConnection(i) has(without(paused, unawaited), i)
inline dropConnection(i) {
  unawaited = bit(i);
  vote = without(vote, bit(i));
  printf("the device drops its connection to node%d\n", i + 1)
}

/* noteDeviceConnection */
inline endAbsence(i) {
#ifndef BUG_PAUSE_LEAVES_NO_GAP
  if
  :: has(paused & unawaited, i) -> dropProofs(i)
  :: else
  fi;
#endif
  absent = 0;
  paused = 0;
  unawaited = 0;
  printf("node%d continues\n", i + 1)
}
