import t from 'tap';
import { diagnose, type Facts } from '../../../src/cli/doctor/checks.js';
import { diagnoseCluster } from '../../../src/cli/doctor/cluster.js';
import { exitCodeFor } from '../../../src/cli/doctor/doctor.js';
import { renderFindings } from '../../../src/cli/doctor/render.js';
import { plain } from '../../../src/cli/kit/output.js';
import { problem } from '../../../src/core/problem.js';
import { parseConf } from '../../../src/host/corosync/conf.js';
import type { CheckedHost, NodeStatus, StatusReport } from '../../../src/status/report.js';
import { confText, disk, healthy, node, status } from '../../fixtures/doctor-facts.js';

const checked = (name: string, of: Partial<Facts> = {}): CheckedHost => ({
  node: name,
  state: 'checked',
  findings: diagnose({ ...healthy, name, ...of }).filter(({ nodes }) => nodes.length > 0),
});
const cluster = (of: Partial<Facts> = {}) =>
  diagnoseCluster({ ...healthy, hosts: [checked('node2'), checked('node3')], ...of });
const lines = (of: Partial<Facts>, name: string) => cluster(of).filter(({ check }) => check === name);
const withStatus = (of: Partial<StatusReport>): Partial<Facts> => ({ status: { ...status, ...of } });
const allNodes = (of: Partial<NodeStatus>) => [1, 2, 3].map((nodeId) => node(nodeId, of));

t.test('what holds on all nodes is said once', async (t) => {
  t.match(lines({}, 'clock'), [{ level: 'good', text: /^all nodes: /, nodes: ['node1', 'node2', 'node3'] }]);
  t.equal(lines({}, 'clock').length, 1);
  t.match(lines({}, 'next'), [{ level: 'good', remedy: null }]);
  t.equal(renderFindings(cluster(), plain)[0], 'no problems found');
});

t.test('a node without quorum does not vouch for the resources', async (t) => {
  const facts = withStatus({ cluster: { ...status.cluster, quorate: false } });
  t.match(lines(facts, 'services'), [{ level: 'note', text: /^unknown, because this node has no quorum/ }]);
});

t.test('a fault on another node names that node, sets the exit code and is the next step', async (t) => {
  const facts = { hosts: [checked('node2'), checked('node3', { unitState: 'disabled' })] };
  t.match(lines(facts, 'boot'), [
    { level: 'good', text: /^node1 and node2: / },
    { level: 'warning', text: /^node3: nothing starts the agent/, nodes: ['node3'] },
  ]);
  t.equal(exitCodeFor(cluster(facts)), 7);
  t.strictSame(renderFindings(cluster(facts), plain).slice(-2), [
    '\tboot: nothing starts the agent at boot (holdfast.service is disabled)',
    "\t-> on node3, run 'systemctl enable holdfast'",
  ]);
});

t.test("another node's fault rules out a good verdict on the cluster", async (t) => {
  const facts = { hosts: [checked('node2', { diskProblems: [problem('same network', 'separate it')] })] };
  t.same(
    lines(facts, 'disk').map(({ level }) => level),
    ['warning'],
  );
});

t.test('a node that was not checked is unknown, and no good line includes it', async (t) => {
  const hosts: readonly CheckedHost[] = [
    ...(['unreachable', 'late'] as const).map((state) => ({ node: 'node3', state })),
    { node: 'node3', state: 'failed', failure: 'it broke' },
  ];
  for (const host of hosts) {
    const facts = { hosts: [checked('node2'), host] };
    t.match(lines(facts, 'nodes'), [{ level: 'warning', text: /node3.* unknown/ }], host.state);
    t.match(lines(facts, 'clock'), [{ text: /^node1 and node2: /, nodes: { length: 2 } }]);
  }
});

t.test('a check that only a newer node knows is shown', async (t) => {
  const findings = [{ check: 'fans', level: 'problem', text: 'one has stopped', remedy: null }] as const;
  const shown = renderFindings(cluster({ hosts: [{ node: 'node2', state: 'checked', findings }] }), plain);
  t.match(shown.join('\n'), /PROBLEM {2}fans: node2: one has stopped/);
});

t.test('what was never set up is in the summary, is not good, and keeps exit code 0', async (t) => {
  const diskCandidates = [
    { id: 'a', path: '/mnt/some', missingOn: ['node3'], against: [] },
    { id: 'b', path: '/mnt/all', missingOn: [], against: [] },
  ];
  const facts = { ...withStatus({ pulseDisk: null, fenceDevices: [] }), hasClusterChannel: false, diskCandidates };
  const findings = cluster({ ...facts, hosts: [checked('node2', facts), checked('node3', facts)] });
  const [summary] = renderFindings(findings, plain);
  t.equal(summary, 'no problems found; not set up: heartbeat disk, fence devices, notifications');
  t.equal(exitCodeFor(findings), 0);
  for (const name of ['disk', 'fence-devices', 'notifications']) {
    t.same(
      findings.flatMap(({ check, level }) => (check === name ? level : [])),
      ['note'],
    );
  }
  t.equal(findings.at(-1)?.remedy, "run 'holdfast disk set /mnt/all'");
  const config = { ...healthy.config, notify: { command: ['/bin/true'], webhook: null } };
  t.match(lines({ ...facts, config, hosts: [] }, 'notifications'), [{ level: 'good' }], 'a channel in holdfast.conf');
});

t.test('another path to the same heartbeat disk is only a note', async (t) => {
  const levels = (state: 'ok' | 'other') => {
    const nodes = [
      { ...disk, path: '/mnt/own', state },
      { ...disk, node: 'node2' },
    ];
    const options = { ...status.options, heartbeatDisk: disk.path };
    const facts = withStatus({ options, pulseDisk: { isReachedByMajority: true, nodes } });
    const config = { ...healthy.config, heartbeatDisk: '/mnt/own' };
    return lines({ ...facts, config, hosts: [] }, 'configuration').map(({ level }) => level);
  };
  t.same(levels('ok'), ['good', 'note']);
  t.same(levels('other'), ['warning']);
});

t.test('resources that a shutdown of the cluster has stopped are no problem', async (t) => {
  const services = status.services.map((service) => ({ ...service, state: 'stopped', running: false }));
  t.equal(exitCodeFor(cluster(withStatus({ services }))), 1);
  t.equal(exitCodeFor(cluster(withStatus({ services, shutdown: 'stopped' }))), 0);
});

const oneLink = { corosyncConf: parseConf(confText.replaceAll(/ring1.*/g, '')) };
const slow = { failover: { watchdogMs: 91_000, fenceDeviceMs: null } };
const lease = { ...status.lease, leaseMs: 39_000 };
const withVms = (uselessNodes: StatusReport['options']['uselessNodes'], state: 'ok' | 'failed' = 'ok') =>
  withStatus({
    services: status.services.map((service) => ({ ...service, sid: 'vm:1' })),
    options: { ...status.options, uselessNodes },
    nodes: [1, 2].map((id) => node(id, { storage: [{ name: '/vms', state: id === 1 ? 'ok' : state, detail: null }] })),
  });

const onNfs = (leaseS: number | null) =>
  withStatus({
    nodes: [1, 2, 3].map((id) =>
      node(id, { storage: [{ name: '/vms', state: 'ok', detail: null, locks: { leaseS } }] }),
    ),
  });

t.test('NFS locks that outlast fencing get a recommendation', async (t) => {
  t.same(lines({}, 'nfs-locks'), []);
  t.same(
    lines(onNfs(10), 'nfs-locks').map(({ level }) => level),
    ['good'],
  );
  t.match(lines(onNfs(90), 'nfs-locks'), [{ level: 'good' }, { level: 'note', remedy: /vers=3,nolock.* or shorten/ }]);
  t.match(lines(onNfs(null), 'nfs-locks'), [{ level: 'warning', remedy: /vers=3,nolock/ }]);
});

const outlooks: readonly (readonly [string, Partial<Facts>, string, number | null, RegExp])[] = [
  ['node', {}, 'yes', 10_000, /after 10 s plus .* or after 61 s if it fails too/],
  ['node', withStatus({ nodes: [node(1), node(2), node(3, slow)] }), 'yes', 91_000, /those of node3 after 91 s/],
  ['node', withStatus({ nodes: allNodes({ quorumLeft: 'none' }) }), 'no', null, /if any node fails/],
  ['node', withStatus({ nodes: allNodes({ protection: 'UNPROTECTED (unvalidated)' }) }), 'no', null, /not protected/],
  [
    'node',
    withStatus({ nodes: allNodes({ failover: { watchdogMs: null, fenceDeviceMs: null } }) }),
    'no',
    null,
    /confirm-off/,
  ],
  ['node', withStatus({ losses: [{ node: 'node1', nowhere: ['vm:1'], lackingMemory: [] }] }), 'partly', 10_000, /vm:1/],
  ['node', withStatus({ disarm: { mode: 'freeze', phase: 'disarmed' } }), 'no', null, /disarmed/],
  ['node', onNfs(90), 'yes', 90_000, /VMs on \/vms may wait .* down for 90 s/],
  ['node', onNfs(null), 'partly', null, /until the node has rebooted/],
  ['node', { status: null }, 'unknown', null, /does not answer/],
  ['switch', { ...oneLink, ...withStatus({ lease }) }, 'yes', 0, /heartbeat disk keeps .* after 13 s/],
  ['switch', { ...oneLink, ...withStatus({ lease, pulseDisk: null }) }, 'no', null, /self-fence after 39 s/],
  ['switch', withStatus({ pulseDisk: null }), 'yes', 0, /its other link/],
  [
    'switch',
    { ...withStatus({ pulseDisk: null }), neighbours: 'Local node ID 1, transport knet\nLINK: 1 udp (a->b) enabled' },
    'no',
    null,
    /self-fence/,
  ],
  ['switch', { ...oneLink, diskProblems: [problem('same network')] }, 'no', null, /cannot be relied on/],
  ['storage', {}, 'unknown', null, /there are none/],
  ['storage', withVms('tell'), 'no', null, /on-degraded=warn/],
  ['storage', withVms('move'), 'partly', 50_000, /waits for the storage/],
  ['storage', withVms('all'), 'yes', 300_000, /restarted elsewhere/],
  ['storage', withVms('all', 'failed'), 'no', null, /fewer than two nodes .* \/vms/],
];

for (const [what, facts, survives, recoveryMs, text] of outlooks) {
  t.test(`a ${what} failure: ${text}`, async (t) => {
    t.match(lines(facts, `${what}-failure`), [{ survives: new RegExp(`^${survives}$`), recoveryMs, text }]);
  });
}
