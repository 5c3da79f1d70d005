/*
 * A slow store: core/log/saving.ts and view-change.ts. The record of the node `slow` is its memory, and the record STORE
 * is its disk. A write may take any time.
 */

inline copyRecord(to, from) {
  copyLog(to, from);
  n[to].commit = n[from].commit;
  n[to].entered = n[from].entered;
  n[to].viewEpoch = n[from].viewEpoch;
  n[to].grantees = n[from].grantees
}

#define isUnsaved(field) (n[STORE].field != n[slow].field)
#define canSave(i) (i == slow && (isUnsaved(entered) || isUnsaved(viewEpoch) || isUnsaved(last) || isUnsaved(commit)))
inline save(i) {
  copyRecord(STORE, i);
  printf("node%d completes a write\n", i + 1)
}

inline loseUnsaved(i) {
  if
  :: i == slow -> copyRecord(i, STORE)
  :: else
  fi
}
