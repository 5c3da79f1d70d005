/** How long `on-degraded=restart` takes, with the times of the real VM driver. holdfast-figures(7) has the timeline. */

import t from 'tap';
import type { OperationResult } from '../../../src/ports/resource-driver.js';
import type { StorageState } from '../../../src/sim/world/health.js';
import type { ResourceBehaviour } from '../../../src/sim/world/resources.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

/** That of vSphere with its defaults. */
const aimS = 320;
/** A probe of hung storage, then a kill that works, that libvirt gives up, or that it does not answer. */
const stopS = { hangs: 10 + 10, fails: 1, sticks: 10 + 40, silent: 10 + 45 } as const;
const answerS = 20;

interface Loss {
  /** Of /srv/a and /srv/b on node1, which have the odd and the even VMs. */
  readonly states: readonly [StorageState, StorageState];
  readonly vms: number;
  /** From the first kill on, libvirt on node1 answers no call. */
  readonly hangsLibvirt?: boolean;
}

/** Returns the seconds until node1 is reset, and until the last VM without storage runs elsewhere. */
async function lose({ states, vms, hangsLibvirt = false }: Loss) {
  let isSilent = false;
  const hang = () => {
    isSilent = true;
  };
  // No write can be flushed, so the migration of a paused VM fails at its end.
  const resources = (sid: string): Partial<ResourceBehaviour> => ({
    migrateMs: isSilent ? [answerS * 1_000, answerS * 1_000] : [1_000, 1_000],
    fault: ({ operation, nodeId }) => {
      if (nodeId !== 1) return null;
      if (isSilent) return { kind: operation === 'stop' ? 'fail' : 'unbegun' };
      return operation === 'migrate' && stateOf(sid) === 'fails' ? { kind: 'fail' } : null;
    },
  });
  const stateOf = (sid: string) => states[Number(sid.slice(-1)) % 2 === 1 ? 0 : 1];
  const options = { monitorsHealth: true, fenceBoundMs: 60_000, offAfterResetMs: null, resources };
  const world: World = newWorld({ seed: 1, nodes: 3, options });
  await world.run(5_000);
  const sids = Array.from({ length: vms }, (_, i) => `vm:${i + 1}`);
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { uselessNodes: 'all' } }),
    ...sids.map((sid) => world.request('node1', { ...add(sid), nodeId: 1 })),
    world.runFor(40_000),
  ]);
  const driver = world.node(1).drivers.get('vm');
  if (driver === undefined) throw new Error('node1 has no VM driver');
  const run = driver.run.bind(driver);
  const pause = (seconds: number) => new Promise<void>((resolve) => world.after(seconds * 1_000, resolve));
  const killed = new Set<string>();
  driver.run = async (operation, resource, timeoutMs): Promise<OperationResult> => {
    const state = stateOf(resource.sid);
    const isKill = operation === 'stop' && resource.isStoppedForStorage === true && state !== 'works';
    if (isKill && hangsLibvirt) void pause(10).then(hang);
    if (isKill && !killed.has(resource.sid)) await pause(stopS[hangsLibvirt ? 'silent' : state]);
    else if (isSilent) await pause(answerS);
    const result = await run(operation, resource, timeoutMs);
    if (result.outcome === 'killed') killed.add(resource.sid);
    return result;
  };
  const fromMs = world.nowMs;
  world.supplies.setStorage(1, '/srv/a', states[0]);
  world.supplies.setStorage(1, '/srv/b', states[1]);
  const hasMoved = (sid: string) => world.where(sid).some(({ nodeId }) => nodeId !== 1);
  await world.runUntil(() => sids.every((sid) => stateOf(sid) === 'works' || hasMoved(sid)), fromMs + 700_000);
  if (world.violations.length > 0) throw new Error(world.violations[0]?.text);
  const [reset] = world.resets;
  return { resetS: reset && (reset.atMs - fromMs) / 1_000, tookS: (world.nowMs - fromMs) / 1_000 };
}

const losses: Readonly<Record<string, Loss>> = {
  'QEMU can be killed': { states: ['hangs', 'hangs'], vms: 1 },
  'a paused VM keeps failing to migrate': { states: ['fails', 'fails'], vms: 1 },
  'libvirt hangs': { states: ['sticks', 'sticks'], vms: 3, hangsLibvirt: true },
  'libvirt hangs, and a LUN fails': { states: ['sticks', 'fails'], vms: 3, hangsLibvirt: true },
  'libvirt hangs, with more VMs than workers': { states: ['sticks', 'sticks'], vms: 9, hangsLibvirt: true },
};

for (const [name, loss] of Object.entries(losses)) {
  t.test(`the VMs run elsewhere within ${aimS} s: ${name}`, async (t) => {
    const { resetS, tookS } = await lose(loss);
    t.ok(tookS < aimS, `it took ${tookS} s`);
    t.ok(tookS > 120 + (resetS === undefined ? 120 : 60), 'the storage had its time, and so had the last writes');
  });
}

t.test('the reset follows the last monitor at once', async (t) => {
  const { resetS = 0 } = await lose({ states: ['sticks', 'sticks'], vms: 3, hangsLibvirt: true });
  t.ok(resetS < 150 + stopS.silent + answerS + 3, `it came after ${resetS} s`);
});

t.test('a healthy VM still has two minutes to leave', async (t) => {
  const { resetS = 0 } = await lose({ states: ['sticks', 'works'], vms: 2, hangsLibvirt: true });
  t.ok(resetS > 120 + stopS.silent + 120, `the reset came after ${resetS} s`);
});
