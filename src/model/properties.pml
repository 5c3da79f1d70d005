/* The properties. -DCHECK_name turns one on. Property 3 is in log.pml, since only two steps can break it. */

/* After every step. */
inline checkStep() {
#ifdef CHECK_oneCopy
  check(oneCopy, !hasTwo(running));
#endif
#ifdef CHECK_ownerStarts
  each(a) { check(ownerStarts, !has(mayStart, a) || names(chosen[chosenLast], a, OWNED)) }
#endif
#ifdef CHECK_leaseKept
  /* If no message is under way, only a timer can still help, and the lease may end first. A fenced boot has no claim. */
  set = without(vote & storing & valid, fencedIn(newest(0)) | fencedIn(newest(1)));
  each(a) { check(leaseKept, !isQuiet || !has(set, a) || hasLapsed(a) || n[a].granting != 0) }
#endif
#ifdef CHECK_noFailover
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
    check(quorumRuns, running != 0 || !(hasTwo(set) || has(set & quorate & unbroken, a)));
#endif
#ifdef CHECK_survivorRuns
    check(survivorRuns, running != 0 || !has(set & quorate & sole, a));
#endif
  }
  skip
}
