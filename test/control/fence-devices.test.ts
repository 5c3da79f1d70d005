/** Applies users' requests about fence devices. */

import t from 'tap';
import {
  planFenceAdd,
  planFenceRemove,
  planFenceSet,
  planFenceValidate,
} from '../../src/control/changes/fence-devices.js';
import type { ChangeContext, PlannedChange } from '../../src/control/changes/planned-change.js';
import { review } from '../../src/control/review/review.js';
import { blankRecord } from '../../src/core/log/log.js';
import { type NodeOptions, newNode } from '../../src/core/node/local-node.js';
import { textsOf } from '../../src/core/problem.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { type ClusterState, type Command, emptyState } from '../../src/core/state/cluster-state.js';
import { protocolVersion } from '../../src/core/versions.js';
import type { FenceDevices, PoweredBy } from '../../src/ports/fence-devices.js';
import { failedDeviceWarnings, fenceDeviceStatus, unvalidatedDeviceWarning } from '../../src/status/fence-devices.js';
import { add } from '../fixtures/core/add-resource.js';

const someOptions: NodeOptions = {
  incarnation: 'i',
  bootId: 'm1.b',
  startedMs: 0,
  fenceBoundMs: 60_000,
  watchdog: null,
  protectionLabel: '',
  refusal: null,
  migratesLive: [],
  aside: null,
  pulseDisk: null,
  protocol: protocolVersion,
  selfResets: [],
};
const password = 'hunter2-secret';

/** A cluster of three nodes, and a BMC that answers unless `problem` says otherwise. */
class Cluster {
  readonly state: ClusterState = emptyState();
  readonly asked: PoweredBy[] = [];
  problem: string | null = null;
  #index = 0;

  constructor() {
    for (const nodeId of [1, 2, 3]) {
      this.apply({ type: 'node-up', nodeId, name: `node${nodeId}`, bootId: `m${nodeId}.b`, fenceBoundMs: 60_000 });
    }
  }

  apply(command: Command): void {
    const result = apply(this.state, command, ++this.#index);
    if (!result.ok) throw new Error(result.message);
  }

  get context(): ChangeContext {
    const fenceDevices: FenceDevices = {
      examine: async ({ parameters }) => ({ parameters: { lanplus: '1', ...parameters }, warnings: ['use cipher'] }),
      run: async (device) => {
        this.asked.push(device);
        return this.problem === null ? { power: 'on' } : { problem: this.problem };
      },
    };
    const asked = { mayGoDown: () => ({ isSafe: true, keepsLeases: true }), isWitness: () => false };
    return { state: this.state, fenceDevices, ...asked, isReal: true } as unknown as ChangeContext;
  }

  async add(node: string, level = 1, more: Record<string, string> = {}): Promise<readonly string[]> {
    const parameters = { ip: `bmc-${node}`, password, ...more };
    const change = await planFenceAdd(this.context, { node, level, agent: 'fence_ipmilan', parameters });
    const warnings = await this.warningsOf(change);
    this.apply(change.command);
    return warnings;
  }

  async warningsOf({ command, warnings }: PlannedChange): Promise<readonly string[]> {
    return [...warnings, ...(await review(this.context, command)).warnings];
  }

  judge(id: string, machine: string | null, problem = ''): void {
    this.apply({ type: 'fence-device-judged', ids: [id], machine, problem });
  }

  machineOf(id: string): string | null | undefined {
    return this.state.fenceDevices?.[id]?.machine;
  }
}

t.test('a new device is queried immediately, and has to be validated', async (t) => {
  const cluster = new Cluster();
  t.strictSame(await cluster.add('node3'), [
    'use cipher',
    "node3/1 is not used until it is validated: run 'holdfast fence validate node3'",
  ]);
  t.match(cluster.asked, [{ agent: 'fence_ipmilan', parameters: { ip: 'bmc-node3', lanplus: '1' } }]);
  cluster.problem = 'does not answer: check its address';
  t.match(
    (await cluster.add('node3', 1, { ip: 'second' })).at(-1),
    /^this node cannot use node3\/2, because it does not answer: /,
  );
  t.strictSame(Object.keys(cluster.state.fenceDevices ?? {}), ['node3/1', 'node3/2']);
  await t.rejects(cluster.add('node9'), { code: 'HF_NOT_FOUND' });
});

t.test('only a change that may concern another host needs a new validation', async (t) => {
  const cluster = new Cluster();
  await cluster.add('node3');
  const change = async (parameters: Record<string, string>, unset: string[] = []) => {
    cluster.judge('node3/1', 'm3');
    cluster.apply((await planFenceSet(cluster.context, 'node3/1', { parameters, unset })).command);
    return cluster.machineOf('node3/1');
  };
  t.equal(await change({ password: 'new', username: 'root', cipher: '3' }), 'm3');
  t.equal(await change({ ip: 'other' }), null);
  t.equal(await change({ ipport: '624' }), null);
  t.equal(await change({}, ['ipport']), null);
  await t.rejects(change({}, ['colour']), { code: 'HF_ARGUMENT', message: /node3\/1 has no parameter colour/ });
  cluster.judge('node3/1', 'm3');
  // The host may have another power supply now.
  await cluster.add('node3');
  t.equal(cluster.machineOf('node3/1'), null);
  cluster.judge('node3/1', 'm3');
  await cluster.add('node3', 2);
  t.equal(cluster.machineOf('node3/1'), 'm3');
  t.throws(() => planFenceRemove(cluster.context, 'node3/9'), { code: 'HF_NOT_FOUND' });
  cluster.apply(planFenceRemove(cluster.context, 'node3/2').command);
  t.equal(cluster.machineOf('node3/1'), null);
});

t.test('adding the same device again changes nothing', async (t) => {
  const cluster = new Cluster();
  await cluster.add('node3');
  cluster.judge('node3/1', 'm3');
  const before = structuredClone(cluster.state.fenceDevices);
  const device = { node: 'node3', level: 1, agent: 'fence_ipmilan', parameters: { password, ip: 'bmc-node3' } };
  const again = await planFenceAdd(cluster.context, device);
  t.match(again, { subject: 'node3/1', unchanged: true });
  cluster.apply(again.command);
  await t.rejects(cluster.add('node3', 1, { password: 'other' }), {
    code: 'HF_EXISTS',
    message: /'holdfast fence set node3\/1'$/,
  });
  t.strictSame(cluster.state.fenceDevices, before);
});

t.test('every change that invalidates a device warns of it', async (t) => {
  const cluster = new Cluster();
  const lost = (warnings: readonly string[]) =>
    warnings.flatMap((each) => /^(\S+) is no longer validated/.exec(each)?.[1] ?? []);
  const set = async (parameters: Record<string, string>) =>
    cluster.warningsOf(await planFenceSet(cluster.context, 'node3/2', { parameters, unset: [] }));
  await cluster.add('node3');
  cluster.judge('node3/1', 'm3');
  t.strictSame(lost(await cluster.add('node3', 1, { ip: 'second' })), ['node3/1']);
  for (const id of ['node3/1', 'node3/2']) cluster.judge(id, 'm3');
  t.strictSame(lost(await cluster.add('node3', 2)), []);
  t.strictSame(lost(await set({ password: 'new' })), []);
  cluster.problem = 'does not answer: check its address';
  t.strictSame(lost(await set({ ip: 'third' })), ['node3/1', 'node3/2']);
  t.strictSame(await cluster.warningsOf(planFenceRemove(cluster.context, 'node3/2')), [
    "node3/1 is no longer validated, so it is not used: run 'holdfast fence validate node3'",
    'this removes the validated fence device node3/2: a failover of node3 may then wait for its watchdog',
  ]);
});

t.test('a node is powered off for a validation only if that does no harm', async (t) => {
  const cluster = new Cluster();
  const validate = (node = 'node3') => planFenceValidate(cluster.context, node);
  t.throws(() => validate(), /node3 has no fence devices of level 1: add one/);
  await cluster.add('node3', 2);
  t.throws(() => validate(), /with its resources: run 'holdfast maintenance enable node3' first/);
  cluster.apply({ type: 'node-maintenance', nodeId: 3, enabled: true });
  t.match(validate().command, { type: 'node-power', nodeId: 3, bootId: 'm3.b', phase: 'off', testedLevel: 2 });
  const memo = { failedStarts: 0, failedNodeIds: [], maintenanceNodeId: null, failedMoves: 0 };
  cluster.apply(add('vm:1'));
  const expectUid = cluster.state.services['vm:1']?.uid ?? 0;
  const place = { sid: 'vm:1', expectUid, state: 'started', nodeId: 3, targetId: null, memo, reason: '' } as const;
  cluster.apply({ type: 'service-state', ...place });
  t.throws(() => validate(), /vm:1 is still running on node3: wait until it has moved/);
  cluster.apply({ type: 'resource-set', sid: 'vm:1', changes: { requested: 'ignored' }, unset: [] });
  cluster.apply({ type: 'node-state', nodeId: 2, state: 'unknown' });
  t.throws(() => validate(), { code: 'HF_CONFLICT' });
});

t.test('the status shows which devices are usable, and never a password', async (t) => {
  const cluster = new Cluster();
  await cluster.add('node1');
  await cluster.add('node2');
  await cluster.add('node3');
  cluster.judge('node2/1', 'm2');
  cluster.judge('node3/1', null, 'node2 went down when the devices powered off node3');
  const record = { ...blankRecord(false), snapshot: { index: 1, state: cluster.state }, commitIndex: 1 };
  const devices = fenceDeviceStatus(newNode(someOptions, record), null);
  t.strictSame(
    devices.map(({ id, state }) => [id, state]),
    [
      ['node1/1', 'new'],
      ['node2/1', 'validated'],
      ['node3/1', 'doubted'],
    ],
  );
  t.notMatch(JSON.stringify(devices), password);
  t.strictSame(textsOf([unvalidatedDeviceWarning(devices) ?? [], failedDeviceWarnings(devices)].flat()), [
    "the fence devices of node1 are not used, because they have not been validated: run 'holdfast fence validate node1'",
    "the fence device node3/1 is not used, because node2 went down when the devices powered off node3: fix that, then run 'holdfast fence validate node3'",
  ]);
  const [first] = devices;
  t.ok(first);
  if (first === undefined) return;
  const failing = {
    ...first,
    state: 'validated',
    failures: [{ node: 'node2', problem: 'is silent: check it' }],
  } as const;
  t.strictSame(textsOf(failedDeviceWarnings([failing])), [
    'node2 cannot use the fence device node1/1, because it is silent: check it',
  ]);
});

t.test('a node cannot have both a hypervisor and a BMC', async (t) => {
  const cluster = new Cluster();
  const hypervisor = (node: string) =>
    planFenceAdd(cluster.context, { node, level: 2, agent: 'libvirt', parameters: { uuid: node } });
  await cluster.add('node3');
  await t.rejects(cluster.warningsOf(await hypervisor('node3')), {
    code: 'HF_CONFLICT',
    message: /remove node3\/1 first/,
  });
  cluster.apply((await hypervisor('node2')).command);
  await t.rejects(cluster.add('node2'), { code: 'HF_CONFLICT', message: /remove node2\/1 first/ });
});
