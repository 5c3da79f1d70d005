import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { listFenceDevices } from '../../../src/cli/fence-devices/list.js';
import { fenceLine } from '../../../src/cli/fence-devices/render.js';
import { scanFence } from '../../../src/cli/fence-devices/scan.js';
import { validateAllFences, validateFence } from '../../../src/cli/fence-devices/validate.js';
import { output } from '../../../src/cli/kit/output.js';
import type { Committed } from '../../../src/control/changes/cluster-changes.js';
import type { Mutation } from '../../../src/control/changes/table.js';
import type { FenceDeviceStatus, NodeStatus, StatusReport } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { changeLeaderAt } from '../../fixtures/agent/leader-change.js';

// A path in a socket address has at most 107 bytes.
const directory = mkdtempSync(join(tmpdir(), 'holdfast-fence-'));
const socket = join(directory, 'holdfast.sock');

const [node1] = healthyReport.nodes;
if (node1 === undefined) throw new Error('the report lacks a node');
const device: FenceDeviceStatus = {
  id: 'node2/1',
  node: 'node2',
  level: 1,
  agent: 'fence_ipmilan',
  parameters: { ip: '192.0.2.32', password: null },
  state: 'new',
  problem: null,
  failures: [],
};

/** A cluster in which the validation of node2 takes a few polls, and ends as `verdict` says. */
class Cluster extends FakeAgentControl {
  verdict: Pick<FenceDeviceStatus, 'state' | 'problem'> = { state: 'validated', problem: null };
  devices: readonly FenceDeviceStatus[] = [device];
  asked: string[] = [];
  #steps: (NodeStatus['power'] | 'end')[] = [];
  /** The node that is being validated. */
  #name = 'node2';
  #services = 1;
  #isInMaintenance = false;

  override summary(): StatusReport {
    return this.status();
  }

  override status(): StatusReport {
    const step = this.#steps.shift() ?? null;
    if (step === 'end') this.devices = this.devices.map((each) => ({ ...each, ...this.verdict }));
    const node2: NodeStatus = {
      ...{ ...node1, nodeId: 2, name: 'node2', maintenance: this.#isInMaintenance },
      ...{ state: this.#isInMaintenance ? 'maintenance' : 'online', services: this.#services },
      ...{ empty: this.#services === 0, lrm: this.#services === 0 ? 'idle' : 'active' },
      power: step === 'end' ? null : step,
    } as NodeStatus;
    if (this.#isInMaintenance) this.#services = 0;
    const nodes =
      this.#name === 'node1'
        ? [
            { ...node2, nodeId: 1, name: 'node1' },
            { ...node1, nodeId: 2, name: 'node2' },
          ]
        : [node1, node2];
    const versions = { protocol: 3, cluster: 3, downgradeTo: null, finishesInMs: null, leftOut: [] };
    return {
      ...healthyReport,
      versions,
      wallMs: Date.now(),
      services: [],
      nodes: nodes as NodeStatus[],
      fenceDevices: this.devices,
    };
  }

  override async mutate(mutation: Mutation): Promise<Committed> {
    const { path, body } = mutation;
    if (path === '/v1/nodes/{node}/maintenance') this.#isInMaintenance = body.enabled;
    if (path === '/v1/nodes/{node}/fence-validation') this.#steps = ['off', 'off', 'on', 'on', 'end'];
    this.#name = mutation.name;
    if ('endsMaintenance' in body) this.asked.push('validation that ends the maintenance');
    else this.asked.push(path === '/v1/nodes/{node}/maintenance' ? `maintenance ${body.enabled}` : path);
    return super.mutate(mutation);
  }
}

const control = new Cluster();
const log = { warn: () => undefined, error: () => undefined };
const credentials = { pid: process.pid, uid: 0, gid: 0 };
const server = createStatusServer({ socketPath: socket, control, clientCredentials: () => credentials, log });
await server.listen();
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

async function captured(run: () => Promise<number>) {
  const before = { ...output };
  let text = '';
  const capture = {
    write(part: string, done?: (error?: Error | null) => void) {
      text += part;
      done?.();
      return true;
    },
  };
  Object.assign(output, { stdout: capture, stderr: capture });
  try {
    return { exitCode: await run(), text };
  } finally {
    Object.assign(output, before);
  }
}

const options = { socket, json: false, yes: true, timeoutMs: 5_000, lookMs: 5 };

t.test('validate evacuates the node, follows the cluster, and ends the maintenance', async (t) => {
  const { exitCode, text } = await captured(() => validateFence('node2', options));
  t.equal(exitCode, 0);
  t.strictSame(control.asked, ['maintenance true', '/v1/nodes/{node}/fence-validation', 'maintenance false']);
  t.strictSame(text.trim().split('\n'), [
    'node2 is being evacuated: its resources move to other nodes',
    'node2 is being powered off by its fence devices of level 1',
    'node2 is being powered on again: waiting for it to boot',
    'node2 accepts resources again',
    'node2/1 is validated: it powered off node2, and no other node',
  ]);
});

t.test('validate reports what a device did wrong', async (t) => {
  control.devices = [device];
  control.verdict = { state: 'doubted', problem: 'node3 went down when the devices powered off node2' };
  const { exitCode, text } = await captured(() => validateFence('node2', options));
  t.equal(exitCode, 1);
  t.match(text, /node2\/1 is NOT validated: node3 went down when the devices powered off node2/);
});

t.test('validate refuses what cannot work, before anything happens', async (t) => {
  control.asked = [];
  control.devices = [device, { ...device, id: 'node1/1', node: 'node1' }];
  await t.rejects(validateFence('node1', options), { code: 'HF_CONFLICT', message: /run it on another node/ });
  await t.rejects(validateFence('node9', options), { code: 'HF_NOT_FOUND', message: /there is no node node9/ });
  await t.rejects(validateFence('node2', { ...options, level: 2 }), { message: /has no fence device of level 2/ });
  await t.rejects(validateFence('node2', { ...options, yes: false }), { message: /add --yes/ });
  t.strictSame(control.asked, []);
});

t.test('validate --all takes this node last, and only if the others have passed', async (t) => {
  const own = { ...device, id: 'node1/1', node: 'node1' };
  control.devices = [own, device];
  await t.rejects(validateAllFences({ ...options, yes: false }), { message: /powers node2 and node1 off/ });
  t.equal((await captured(() => validateAllFences(options))).exitCode, 1);
  t.equal(control.asked.splice(0).length, 3, 'only node2');

  control.devices = [own, device];
  control.verdict = { state: 'validated', problem: null };
  const { exitCode, text } = await captured(() => validateAllFences(options));
  t.equal(exitCode, 0);
  t.match(text, /node2\/1 is validated.*this command ends with node1/s);
  t.strictSame(control.asked.slice(3), ['maintenance true', 'validation that ends the maintenance']);
});

t.test('list shows what is wrong, and no secret', async (t) => {
  const failure = { node: 'node1', problem: 'does not answer: check its address' };
  control.devices = [{ ...device, state: 'validated', failures: [failure] }];
  const { exitCode, text } = await captured(() => listFenceDevices({ socket, json: false }));
  t.equal(exitCode, 1);
  t.equal(
    text,
    [
      'node2/1 (level 1, fence_ipmilan ip=192.0.2.32 password=(secret)): validated, but currently not working',
      '  node1: it does not answer: check its address',
      '',
    ].join('\n'),
  );
  control.devices = [];
  t.match((await captured(() => listFenceDevices({ socket, json: false }))).text, /^there are no fence devices: /);
});

t.test('every status shows which nodes have a usable device', async (t) => {
  const { nodes } = control.status();
  const plain = (_tone: string, text: string): string => text;
  const fenceDevices = [{ ...device, state: 'validated' } as const];
  t.strictSame(fenceLine({ nodes, fenceDevices }, plain), ['fence devices OK for node2, NONE for node1']);
  t.strictSame(fenceLine({ nodes, fenceDevices: [] }, plain), []);
  const failing = { ...device, state: 'validated', failures: [{ node: 'node1', problem: 'is silent' }] } as const;
  t.strictSame(fenceLine({ nodes, fenceDevices: [failing, { ...device, node: 'node1' }] }, plain), [
    "fence devices FAILING for node2 ('holdfast fence check' asks again), NOT VALIDATED for node1",
  ]);
});

t.test('scan adds the BMC of every node with one password, and reports those that it cannot find', async (t) => {
  const added: unknown[] = [];
  t.capture(control, 'mutate', async ({ body }: Mutation) => {
    added.push(body);
    return { index: 1, subject: 'node/1', warnings: [], comigrated: [] };
  });
  changeLeaderAt(t, control, () => added.length === 1);
  const scan = (status: number, stdout: string) =>
    scanFence({
      ...{ ...options, dryRun: false, ssh: true },
      add: async () => ({ username: 'u', password: 'p' }),
      findOwn: async () => ({ address: '192.0.2.31', cipher: '17' }),
      onNode: async () => ({ status, stdout }),
    });
  t.equal((await captured(() => scan(0, '{"address":"192.0.2.32","cipher":null}'))).exitCode, 0);
  t.match(added, [
    { node: 'node1', parameters: { ip: '192.0.2.31', cipher: '17', username: 'u', password: 'p' } },
    { node: 'node2', parameters: { ip: '192.0.2.32', username: 'u', password: 'p' } },
  ]);
  t.match(await captured(() => scan(255, '')), {
    exitCode: 1,
    text: /no BMC was found on node2: ssh to node2 exited with 255/,
  });
});
