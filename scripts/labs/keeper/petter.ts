/**
 * The process that is measured: a watchdog keeper on an emulated watchdog, beside a real status socket, as in
 * holdfastd.
 *
 * `petter.js EMULATOR SOCKET PET_INTERVAL_MS LOAD` is started with an IPC channel. It sends `ready`, and then its
 * figures for each message that it gets. The message `arm` also arms the watchdog, after the figures were taken.
 */

import { createStatusServer } from '../../../src/api/status-server.js';
import type { AgentControl } from '../../../src/control/control.js';
import { loadNative } from '../../../src/host/os/native.js';
import type { Lateness } from '../../../src/host/watchdog/keeper.js';
import { createWatchdog } from '../../../src/host/watchdog/keeper.js';

const [emulator = '', socketPath = '', petIntervalMs, load] = process.argv.slice(2);
const leaseMs = 3_600_000;
/** Under the load `javascript` the thread is blocked for this long, and free for a moment in between, to answer. */
const blockedMs = 5_000;
const freeMs = 20;

const native = loadNative();
const watchdog = createWatchdog({ emulator }, native);

// The clients of this bench never finish a request, so no route is reached.
const unreachable = () => () => Promise.reject(new Error('nothing is behind this socket'));
const control = new Proxy({}, { get: unreachable }) as AgentControl;
const log = { warn: () => undefined, error: () => undefined };
const peerCredentials = (fd: number) => {
  const credentials = native.peerCredentials(fd);
  if (typeof credentials === 'number') throw new Error(`SO_PEERCRED failed with errno ${credentials}`);
  return credentials;
};
const server = createStatusServer({ socketPath, control, clientCredentials: peerCredentials, log });

/** The lateness of pets. `planned`: the number of pets that were not the first after arming. */
export interface LatenessFigures {
  readonly planned: number;
  readonly p50Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
}

export interface PetterFigures {
  readonly bootMs: number;
  readonly wakeups: number;
  readonly pets: number;
  readonly failedPets: number;
  readonly memoryLocked: boolean;
  /** The lateness at which pets began, and at which they had been carried out. */
  readonly begun: LatenessFigures;
  readonly done: LatenessFigures;
}

function figuresOf(lateness: Lateness): LatenessFigures {
  const at = (part: number) => lateness.quantileMs(part);
  return { planned: lateness.pets, p50Ms: at(0.5), p999Ms: at(0.999), maxMs: lateness.worstMs };
}

function figures(): PetterFigures {
  for (;;) {
    const { wakeups, pets, failedPets, memoryLocked } = watchdog.stats();
    const { begun, done } = watchdog.lateness();
    const again = watchdog.stats();
    // A pet in between would be counted in one of the two only.
    if (again.pets + again.failedPets !== pets + failedPets) continue;
    const bootMs = native.boottimeMs();
    return { bootMs, wakeups, pets, failedPets, memoryLocked, begun: figuresOf(begun), done: figuresOf(done) };
  }
}

async function arm(): Promise<void> {
  const timing = { timeoutS: 60, petIntervalMs: Number(petIntervalMs) };
  await watchdog.arm({ ...timing, leaseMs, leaseDeadlineMs: native.boottimeMs() + leaseMs });
  if (load !== 'javascript') return;
  setInterval(() => {
    const end = performance.now() + blockedMs;
    while (performance.now() < end);
  }, freeMs);
}

process.on('message', async (message) => {
  const answer = figures();
  if (message === 'arm') await arm();
  process.send?.(answer);
});

await server.listen();
process.send?.('ready');
