/** A short list that outlasts the agent and a reset. Nothing waits for the disk, so its last change may be lost. */
export interface KeptList<Item> {
  readonly items: readonly Item[];
  /** Neither throws nor blocks. */
  replace(items: readonly Item[]): void;
}

/** For an agent that has no disk. */
export function listInMemory<Item>(): KeptList<Item> {
  const list = {
    items: [] as readonly Item[],
    replace(items: readonly Item[]): void {
      list.items = items;
    },
  };
  return list;
}
