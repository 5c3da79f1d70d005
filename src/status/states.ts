/** What a resource can be doing, and the conditions that a node can be in, each with its words. */

/** `settled`: it needs no attention. `passing`: it ends by itself. */
export type Bearing = 'good' | 'settled' | 'passing' | 'bad';

/** From the gravest to the one that needs no attention. */
export const activities = {
  failed: { words: 'in error', bearing: 'bad' },
  unknown: { words: 'unknown', bearing: 'bad' },
  waiting: { words: 'waiting to start', bearing: 'bad' },
  restarting: { words: 'restarting', bearing: 'bad' },
  frozen: { words: 'frozen', bearing: 'passing' },
  paused: { words: 'paused', bearing: 'passing' },
  starting: { words: 'starting', bearing: 'passing' },
  'warming-up': { words: 'not ready yet', bearing: 'passing' },
  stopping: { words: 'stopping', bearing: 'passing' },
  relocating: { words: 'relocating', bearing: 'passing' },
  migrating: { words: 'migrating', bearing: 'passing' },
  running: { words: 'running', bearing: 'good' },
  stopped: { words: 'stopped', bearing: 'settled' },
  unmanaged: { words: 'unmanaged', bearing: 'settled' },
} as const satisfies Readonly<Record<string, { readonly words: string; readonly bearing: Bearing }>>;

export type Activity = keyof typeof activities;

export const conditions = {
  online: { words: 'online', bearing: 'good' },
  draining: { words: 'entering maintenance', bearing: 'passing' },
  maintenance: { words: 'in maintenance', bearing: 'passing' },
  'shutting-down': { words: 'shutting down', bearing: 'passing' },
  joining: { words: 'joining', bearing: 'passing' },
  offline: { words: 'offline', bearing: 'passing' },
  isolated: { words: 'isolated', bearing: 'bad' },
  unreachable: { words: 'unreachable', bearing: 'bad' },
  fenced: { words: 'fenced', bearing: 'bad' },
  removed: { words: 'removed', bearing: 'settled' },
} as const satisfies Readonly<Record<string, { readonly words: string; readonly bearing: Bearing }>>;

export type Condition = keyof typeof conditions;
