/*
 * A halted log: core/log/log.ts and resync.ts. Applying an entry is a step of its own, and the node is halted until it
 * takes it. So any entry may throw on any nodes, for any time.
 */

#define canRetry(i) (has(up, i) && n[i].applied < n[i].commit)
inline retry(i) {
  n[i].applied++;
  printf("node%d applies entry %d\n", i + 1, entryNumber(n[i].applied))
}

/* The entries after the snapshot stay, since the node may have acknowledged them. */
#define canResync(i, from) \
  (isHalted(i) && n[i].view != NONE && has(n[i].ring & n[i].grantees, from) && n[from].viewEpoch == n[i].viewEpoch && \
    n[from].applied > n[i].applied)
inline resync(i, from) {
  b = n[from].applied;
  for (k : 0 .. b) { n[i].log[k] = n[from].log[k] }
  n[i].applied = b;
  n[i].commit = (b > n[i].commit -> b : n[i].commit);
  n[i].last = (b > n[i].last -> b : n[i].last);
  printf("node%d installs the snapshot of node%d at entry %d\n", i + 1, from + 1, entryNumber(b))
}
