/** The page, `doctor` and `explain --without` say the same about the failure of a node. */

import t from 'tap';
import { survival } from '../../../src/cli/doctor/survival.js';
import { plain } from '../../../src/cli/kit/output.js';
import { renderLoss } from '../../../src/cli/status/explain.js';
import { nodeDetails } from '../../../src/page/text/node-details.js';
import type { NodeStatus, StatusReport } from '../../../src/status/report.js';
import { ifNodeFails } from '../../../src/status/verdicts/failure.js';
import { healthy, node, status } from '../../fixtures/doctor-facts.js';

function answers(of: Partial<NodeStatus>, more: Partial<StatusReport> = {}) {
  const services = status.services.map((each) => ({ ...each, sid: 'vm:1' }));
  const report = { ...status, services, nodes: [1, 2, 3].map((id) => node(id, of)), ...more };
  const verdict = ifNodeFails(report, node(1, of));
  const resources = [{ sid: 'vm:1', node: 'node2', lacksMemory: false, reason: 'it has room' }];
  const loss = {
    node: 'node1',
    resources,
    moves: [],
    interrupted: [],
    verdict,
    ...(of.quorumLeft === 'none' && { endsQuorum: true as const }),
  };
  const doctor = survival({ ...healthy, status: report }, []).find(({ check }) => check === 'node-failure');
  const page = nodeDetails(node(1, of), report).find(({ title }) => title === 'If it fails now');
  return {
    verdict,
    doctor,
    texts: [doctor?.text, page?.lines[0]?.text, renderLoss(loss, plain)[0]?.replace(/:$/, '')],
  };
}

const byWatchdog = (watchdogMs: number) => ({ failover: { watchdogMs, fenceDeviceMs: null } });
const onNfs = (leaseS: number | null) =>
  ({ storage: [{ name: '/vms', state: 'ok', detail: null, locks: { leaseS } }] }) as const;

const cases: readonly (readonly [Partial<NodeStatus>, number | null, RegExp])[] = [
  [byWatchdog(15_000), 15_000, /after 15 s$/],
  [{ ...byWatchdog(61_000), ...onNfs(90) }, 90_000, /after 61 s; VMs on \/vms .* down for 90 s$/],
  [{ ...byWatchdog(100_000), ...onNfs(90) }, 100_000, /after 100 s$/],
  [{ ...byWatchdog(61_000), ...onNfs(null) }, null, /until the node has rebooted$/],
  [onNfs(20), 20_000, /after 10 s plus .* or after 61 s if it fails too; .* down for 20 s$/],
];
for (const [of, afterMs, text] of cases) {
  t.test(`all give the same time: ${text}`, async (t) => {
    const { verdict, doctor, texts } = answers(of);
    t.strictSame([verdict.afterMs, doctor?.recoveryMs], [afterMs, afterMs]);
    for (const each of texts) t.match(each, text);
  });
}

t.test('all agree on what the loss of the quorum does', async (t) => {
  const all: readonly (readonly [Partial<NodeStatus>, Partial<StatusReport>, RegExp])[] = [
    [{}, {}, /lose quorum and all resources stop$/],
    [{ othersKeepLeases: true }, {}, /cannot commit, so nothing fails over$/],
    [{}, { disarm: { mode: 'freeze', phase: 'disarmed' } }, /cluster is disarmed, so nothing fails over$/],
  ];
  for (const [of, more, text] of all)
    for (const each of answers({ quorumLeft: 'none', ...of }, more).texts) t.match(each, text);
});

t.test('the verdict says that max-booting delays the VMs', async (t) => {
  const { verdict } = answers(byWatchdog(61_000), { options: { ...status.options, maxBooting: 2 } });
  t.match(verdict.text, /after 61 s; VMs wait for their turn to boot \(max-booting is 2\)$/);
});

t.test('all name a resource whose only current replica is on the node', async (t) => {
  const replica = { disk: null, connection: null, isPrimary: false, isFrozen: false, resyncPercent: null };
  const replicas = [
    { ...replica, node: 'node1', state: 'current' },
    { ...replica, node: 'node2', state: 'diskless' },
  ] as const;
  const { doctor, texts } = answers({}, { drbd: [{ sid: 'vm:2', names: ['r0'], replicas }] });
  t.equal(doctor?.survives, 'partly');
  for (const each of texts) t.match(each, /vm:2/);
});

t.test('the end of the quorum resets the nodes whose watchdogs are armed', async (t) => {
  const needed = { ...byWatchdog(61_000), quorumLeft: 'none' } as const;
  const outcomeWhile = (phase: 'disarming' | 'disarmed') =>
    answers(needed, { disarm: { mode: 'freeze', phase } }).verdict.outcome;
  t.same([outcomeWhile('disarming'), outcomeWhile('disarmed')], ['no-quorum', 'suspended']);
  t.match(answers({ ...needed, unprotected: true, services: 1 }).verdict.text, /except on node2 and node3/);
});
