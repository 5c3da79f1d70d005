import type { Follower } from './follower.js';
import { checkpoints, snapshots } from './metadata.js';
import { runningConfiguration } from './running.js';
import { seed } from './seed.js';
import { StoredPart, type StoredPartOptions } from './stored-part.js';
import type { TpmTracker } from './tpm-tracker.js';
import { variables } from './variables.js';

/** If a definition has no room for all, the earlier rows get it. A VM's size follows from its XML, see agent/definitions.ts. */
export function stateTable(options: StoredPartOptions, tpm: TpmTracker) {
  return {
    variables: new StoredPart('variables', variables, options),
    // It is a secret that changes often, so the log has a command for it.
    tpm,
    seed: new StoredPart('seed', seed, options),
    running: new StoredPart('running', runningConfiguration, options),
    snapshots: new StoredPart('snapshots', snapshots, options),
    checkpoints: new StoredPart('checkpoints', checkpoints, options),
  } as const satisfies Readonly<Record<string, Follower>>;
}
