/** `fence scan` and `doctor` for nodes that are VMs. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { stallNote, votesOnOneHost, whyHostsAreUnknown } from '../../../src/cli/doctor/hypervisors.js';
import { LibvirtSite } from '../../../src/cli/fence-devices/libvirt-site.js';
import { scanHypervisor } from '../../../src/cli/fence-devices/scan-hypervisor.js';
import { output } from '../../../src/cli/kit/output.js';
import type { Mutation } from '../../../src/control/changes/table.js';
import type { FenceDeviceStatus, NodeStatus, StatusReport } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { changeLeaderAt } from '../../fixtures/agent/leader-change.js';
import { LibvirtHosts } from '../../fixtures/host/libvirt-hosts.js';

const host = '192.0.2.21';
const uuidOf = (number: number) => `0${number}0f5c1e-7a42-4c8d-9e10-2f6a8d4b7c01`;

function reportWith(...nodes: Partial<NodeStatus>[]): StatusReport {
  const all = nodes.map((node, at) => ({ ...healthyReport.nodes[0], nodeId: at + 1, name: `node${at + 1}`, ...node }));
  const cluster = { ...healthyReport.cluster, expectedVotes: 3, quorumVotes: 2 };
  return { ...healthyReport, cluster, nodes: all as NodeStatus[], fenceDevices: [] };
}

class Cluster extends FakeAgentControl {
  readonly added: Mutation[] = [];

  override async mutate(mutation: Mutation) {
    this.added.push(mutation);
    const { node, agent, parameters } = mutation.body as FenceDeviceStatus;
    const device = {
      id: `${node}/1`,
      node,
      agent,
      level: 1,
      parameters,
      state: 'new',
      problem: null,
      failures: [],
    } as const;
    this.report = { ...this.report, fenceDevices: [...this.report.fenceDevices, device] };
    return { ...(await super.mutate(mutation)), name: device.id };
  }
}

async function setUp(t: Test, report: StatusReport) {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-scan-'));
  const socket = join(directory, 'socket');
  const control = Object.assign(new Cluster(), { report });
  const log = { warn: () => undefined, error: () => undefined };
  const server = createStatusServer({
    socketPath: socket,
    control,
    clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }),
    log,
  });
  await server.listen();
  t.teardown(() => server.close().then(() => rmSync(directory, { recursive: true })));
  const hosts = new LibvirtHosts(t, host);
  const scan = async (add: boolean, target = `admin@${host}`) => {
    const { stdout } = output;
    let printed = '';
    const write = (text: string, done?: () => void): boolean => {
      printed += text;
      done?.();
      return true;
    };
    output.stdout = { write } as typeof stdout;
    try {
      const options = { socket, json: false, timeoutMs: 30_000, add } as Parameters<typeof scanHypervisor>[1];
      const code = await scanHypervisor(new LibvirtSite(target, {}, hosts.login), options);
      return { code, lines: printed.trimEnd().split('\n') };
    } finally {
      output.stdout = stdout;
    }
  };
  return { control, hosts, scan };
}

t.test('a scan changes nothing, adds each device once, and skips a witness', async (t) => {
  const { control, hosts, scan } = await setUp(
    t,
    reportWith({ vmUuid: uuidOf(1) }, { vmUuid: uuidOf(2) }, { isWitness: true }),
  );
  for (const number of [2, 1, 7]) hosts.setState(host, uuidOf(number), 'running');
  const found = [`node1 is the VM vm-01 on ${host}`, `node2 is the VM vm-02 on ${host}`];
  t.strictSame(await scan(false), {
    code: 0,
    lines: [...found, 'repeat this command with --add to add the fence devices'],
  });
  t.equal(hosts.read(host, '.ssh/authorized_keys'), null);
  changeLeaderAt(t, control, () => control.added.length === 1);
  t.match(await scan(true), { code: 0, lines: [/node1\/1 was added$/, /node2\/1 was added$/, /fence validate --all/] });
  t.match(control.added[1]?.body, {
    node: 'node2',
    agent: 'libvirt',
    parameters: { ip: host, username: 'admin', uuid: uuidOf(2) },
  });
  const keys = hosts.read(host, '.ssh/authorized_keys');
  t.match(await scan(true), { code: 0, lines: [/node1\/1 already exists$/, /node2\/1 already exists$/] });
  t.strictSame([control.added.length, hosts.read(host, '.ssh/authorized_keys')], [2, keys]);
});

t.test('a scan says why a node cannot be fenced', async (t) => {
  const twice = { vmUuid: uuidOf(4) };
  const { control, hosts, scan } = await setUp(
    t,
    reportWith({}, { vmUuid: '' }, { vmUuid: uuidOf(3) }, twice, twice, { vmUuid: uuidOf(6) }),
  );
  for (const number of [4, 6]) hosts.setState(host, uuidOf(number), 'running');
  hosts.write(host, 'transient');
  const reasons = [
    /not reported that it is a VM/,
    /has no UUID/,
    /no VM there/,
    /another node/,
    /another node/,
    /transient/,
  ];
  t.match(await scan(true), { code: 1, lines: reasons });
  t.strictSame(control.added, []);
  await t.rejects(scan(true, '192.0.2.99'), { code: 'HF_AGENT', message: /cannot list the VMs on 192.0.2.99/ });
  await t.rejects(scan(true, '-oProxyCommand=x'), { code: 'HF_AGENT', message: /does not accept the value of ip/ });
});

t.test('doctor warns about a hypervisor whose loss ends the quorum', async (t) => {
  const on = (...hosts: string[]) =>
    hosts.map((each, at) => ({ id: '', node: `node${at + 1}`, power: 'on', host: each, problem: null }) as const);
  const status = reportWith(...[1, 2, 3].map((number) => ({ vmUuid: uuidOf(number) })));
  t.strictSame(votesOnOneHost({ status, vms: on('a', 'b', 'c') }), []);
  t.match(votesOnOneHost({ status, vms: on('a', 'b', 'a') }), [
    { text: /^a hosts node1 and node3, with 2 of 3 votes/ },
  ]);
  const heavy = {
    ...reportWith({ votes: 2 }, {}, {}),
    cluster: { ...status.cluster, expectedVotes: 4, quorumVotes: 3 },
  };
  t.match(votesOnOneHost({ status: heavy, vms: on('a', 'b', 'c') }), [{ text: /^a hosts node1, with 2 of 4 votes/ }]);
  t.equal(whyHostsAreUnknown({ status, vms: on('a', 'b') }), 'no hypervisor has said where node3 runs');
  t.match(stallNote({ status: { ...status, survivedStallMs: 3_075 } }), [{ text: /survives a stall of 3 s/ }]);
});
