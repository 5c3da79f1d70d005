/* The properties. -DCHECK_name turns one on. Property 3 is in log.pml, since only two steps can break it. */

/* After every step. */
inline checkStep() {
#ifdef CHECK_oneCopy
  check(oneCopy, !hasTwo(running));
#endif
#ifdef CHECK_ownerStarts
  each(a) { check(ownerStarts, !has(mayStart, a) || !isCurrent(a) || names(chosen[chosenLast], a, OWNED)) }
#endif
#ifdef CHECK_logKept
  check(logKept, (contesting & without(leased, asked)) == 0);
#endif
#ifdef CHECK_leaseKept
  /*
   * If no message is in flight, only a timer can still help, and the lease may expire first. A fenced boot has no
   * claim.
   */
#ifdef DEVICE
  set = without(vote & storing & valid, fencedIn(newest(0)) | fencedIn(newest(1)));
#else
  set = without(quorate & armed, fencedIn(newest(0) | newest(1) | newest(2)));
#endif
#ifdef SLOW_STORE
  /* A node that was left out needs a new view. That waits for the slow store if its node leads, or completes the quorum. */
  returning = cut | without(returning, n[0].grantees & n[1].grantees & n[2].grantees & n[STORE].grantees);
  set = without(set, (isUnsaved(entered) && (n[slow].candidate == slow || n[slow].ring != ALL) -> returning : 0));
#endif
#ifdef NEW_NODES
  /* Only node1 votes on both sides. It needs a lease only while its watchdog is armed. */
  set = set & armed & 1;
#endif
  each(a) { check(leaseKept, !isQuiet || !has(set, a) || hasLapsed(a) || n[a].granting != 0) }
#endif
#if defined(CHECK_noFailover) && defined(NEW_NODES)
  /* Meant to fail: node3 takes the resource over from node1, by the new votes. */
  check(noFailover, running != bit(2) || has(up, 0) || chosenLast == 0 || ownerOf(chosen[chosenLast - 1]) != 0 || \
    votesIn(chosen[chosenLast - 1]) != NEW_VOTES);
#elif defined(CHECK_noFailover)
  /* Meant to fail: the counterexample is a failover to another node by the proof PROOF. */
  if
  :: chosenLast > 1 && statusOf(chosen[chosenLast - 1]) == PROOF ->
    check(noFailover, without(running, bit(ownerOf(chosen[chosenLast - 1]))) == 0)
  :: else
  fi;
#endif
  skip
}

/*
 * Property 5, in a state in which no step is left. The search for cycles shows that every run reaches such a state, so
 * the only fairness needed is that the cluster does not stop while it can take a step.
 */
inline checkRest() {
  printf("nothing more happens\n");
#ifdef CHECK_poweredBackOn
  check(poweredBackOn, shot == 0 || (up & valid) == 0);
#endif
  each(a) {
    set = n[a].ring & storing & valid;
#ifdef CHECK_quorumRuns
    check(quorumRuns, running != 0 || (set & mayDecide) == 0 || !(hasTwo(set) || has(set & quorate & (unbroken | heirs), a)));
#endif
#ifdef CHECK_survivorRuns
    check(survivorRuns, running != 0 || !has(set & quorate & sole, a));
#endif
#ifdef CHECK_forcedRuns
    check(forcedRuns, running != 0 || generation == 0 || !(has(set, a) && isCurrent(a) && isMajority(set, n[a].voters)));
#endif
  }
#ifdef CHECK_changeEnds
  set = n[0].ring & valid;
  if
  :: has(set & vote, 0) && (has(unbroken, 0) || without(n[0].storingIds, set) == 0) ->
    check(changeEnds, running != 0 && votesIn(committed(0)) == NEW_VOTES)
  :: else
  fi;
#endif
  skip
}
