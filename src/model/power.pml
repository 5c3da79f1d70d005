/*
 * Fence devices: core/manager/fence-devices.ts and core/node/fence-devices/. A device reports truthfully, but a command
 * may land at any later time, even in the node's next boot. The one limit is `lateMs`: it lands before a power-on run
 * ends.
 *
 * Powering off and its proof may fall between any two steps. Giving up and powering on wait until no message is in
 * flight, which keeps the search small.
 */

#define isOff(target) (!has(up | booting, target))
#define isOffPending(target) has(lateOff | n[0].sending | n[1].sending | n[NODES - 1].sending, target)

/* presenceOf */
#define isSilent(i) \
  (isHolderLost(i) && n[i].heard == n[i].members && !has(n[i].ring, holder(i)) && !sharesDisk(i, holder(i)))

/* The end of the lease limits the number of cycles (powerFencingLimitMs). Without clocks, a budget does. */
#define canBeginCycle(i) (cycles > 0 && isSilent(i) && cycleOf(committed(i), holder(i)) == NONE)
inline beginCycle(i) {
  cycles--;
  n[i].ownCycles = n[i].ownCycles | bit(holder(i));
  propose(i, withCycle(committed(i), holder(i), OFF));
  printf("node%d proposes entry %d: power node%d off\n", i + 1, entryNumber(n[i].last), holder(i) + 1)
}

/* tryLevels */
#define canSendOff(i) (isSilent(i) && cycleOf(committed(i), holder(i)) == OFF && !has(n[i].tried, holder(i)))
inline sendOff(i) {
  n[i].tried = n[i].tried | bit(holder(i));
  n[i].sending = n[i].sending | bit(holder(i));
  printf("node%d sends `off` for node%d\n", i + 1, holder(i) + 1)
}

inline landOff(target) {
  shot = shot | (!isOff(target) << target);
  endBoot(target);
  printf("the fence device powers node%d off\n", target + 1)
}

inline landOwnOff(i) {
  b = lowest(n[i].sending);
  n[i].sending = without(n[i].sending, bit(b));
  landOff(b)
}

inline landLateOff(target) {
  lateOff = without(lateOff, bit(target));
  landOff(target)
}

inline endJob(i, target) {
  lateOff = lateOff | (n[i].sending & bit(target));
  n[i].sending = without(n[i].sending, bit(target));
  n[i].tried = without(n[i].tried, bit(target));
  n[i].ownCycles = without(n[i].ownCycles, bit(target))
}

/* continuePowerOff, awaitSilence */
#ifdef BUG_UNCONFIRMED_OFF
#define readsOff(i) true
#else
#define readsOff(i) (!has(n[i].sending, holder(i)) && isOff(holder(i)))
#endif
#ifdef BUG_FORGETS_LATE_OFF
#define phaseAfterOff(i) ON
#else
#define phaseAfterOff(i) (has(n[i].ownCycles, holder(i)) -> ON : UNDO)
#endif
#define canConfirm(i) (isSilent(i) && has(n[i].tried, holder(i)) && readsOff(i))
inline confirm(i) {
  entry = withFence(committed(i), BY_DEVICE);
  propose(i, withCycle(entry, holder(i), phaseAfterOff(i)));
  endJob(i, holder(i));
  printf("node%d proposes entry %d: node%d is fenced by its device\n", i + 1, entryNumber(n[i].last), holder(i) + 1)
}

#ifdef FOUND_OFF
/* readSilentNodes. Any node may read, in a view or not. */
#define canRead(i) (has(up, i) && isOwned(i) && isOff(holder(i)) && n[i].foundOff == 0)
inline read(i) {
  n[i].foundOff = bit(holder(i));
  printf("node%d finds node%d off\n", i + 1, holder(i) + 1)
}

/* isFoundOff. An assignment that names the present boot is younger than the reading, so their boot ids differ. */
#define isSameBoot(i) ((committed(i) & LIVE) == 0)
#ifdef BUG_NO_READING
#define wasFoundOff(i) true
#else
#define wasFoundOff(i) (has(n[i].foundOff, holder(i)) && isSameBoot(i))
#endif
#define canProveOff(i) \
  (cycles > 0 && isSilent(i) && wasFoundOff(i) && cycleOf(committed(i), holder(i)) == NONE)
inline proveOff(i) {
  cycles--;
  entry = withFence(committed(i), BY_DEVICE);
  propose(i, withCycle(entry, holder(i), ON));
  printf("node%d proposes entry %d: node%d was found off\n", i + 1, entryNumber(n[i].last), holder(i) + 1)
}
#endif

/* The device has failed or is slow, the lease is near its end, or the node is back. */
#define canGiveUp(i, target) (isQuiet && isSettled(i) && cycleOf(committed(i), target) == OFF)
inline giveUp(i, target) {
  propose(i, withCycle(committed(i), target, UNDO));
  endJob(i, target);
  printf("node%d proposes entry %d: give up powering node%d off\n", i + 1, entryNumber(n[i].last), target + 1)
}

/* noteProgress, knownCycles. The 30 s after which a node counts as stalled outlast every exchange of messages. */
#define seesProgress(i) \
  (n[i].candidate != NOBODY && leaderOf(i).leadership == ACTIVE && has(leaderOf(i).heard, i) && n[i].commit == n[i].last)
#ifdef BUG_ONLY_LEADER_POWERS_ON
#define hasStalledRun(i, target) false
#else
#define hasStalledRun(i, target) \
  (isQuiet && has(up, i) && i != target && cycleOf(newest(i), target) != NONE && !has(n[i].poweredOn, target) && \
    !seesProgress(i))
#endif
#define hasLeaderRun(i, target) (isQuiet && n[i].leadership != NONE && cycleOf(committed(i), target) >= ON)

#define canPowerOn(i, target) (isOff(target) && (hasLeaderRun(i, target) || hasStalledRun(i, target)))
inline powerOn(i, target) {
  beginBoot(target);
  shot = without(shot, bit(target));
  printf("node%d powers node%d on\n", i + 1, target + 1)
}

/* endPass */
#define staysOn(target) (!isOff(target) && !isOffPending(target))
#define canEndRun(i, target) (hasStalledRun(i, target) && staysOn(target))
inline endRun(i, target) {
  n[i].poweredOn = n[i].poweredOn | bit(target);
  printf("node%d stops powering node%d on\n", i + 1, target + 1)
}

/* awaitPowerOn */
#define canEndCycle(i, target) \
  (hasLeaderRun(i, target) && isSettled(i) && \
    (staysOn(target) || (cycleOf(committed(i), target) == ON && has(n[i].heard, target))))
inline endCycle(i, target) {
  propose(i, withCycle(committed(i), target, NONE));
  printf("node%d proposes entry %d: the power cycle of node%d is done\n", i + 1, entryNumber(n[i].last), target + 1)
}
