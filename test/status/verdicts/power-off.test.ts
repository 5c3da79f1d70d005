import t from 'tap';
import type { NodeStatus, ServiceStatus, StatusReport } from '../../../src/status/report.js';
import { maySwitchOff } from '../../../src/status/verdicts/power-off.js';
import { healthyReport } from '../../fixtures/agent/fake-agent-control.js';

const [plainNode] = healthyReport.nodes;
const [plainService] = healthyReport.services;
if (plainNode === undefined || plainService === undefined) throw new Error('the report lacks a node or a resource');
const node = (name: string, more: Partial<NodeStatus> = {}): NodeStatus => ({ ...plainNode, name, ...more });
const service = (sid: string, at: string, more: Partial<ServiceStatus> = {}): ServiceStatus => ({
  ...plainService,
  ...{ sid, node: at },
  ...more,
});

/** Node 2 is in maintenance, and node 1 runs resources. */
function report(
  node2: Partial<NodeStatus>,
  services: readonly ServiceStatus[] = [],
  more: Partial<StatusReport> = {},
): StatusReport {
  const emptied = { state: 'maintenance', maintenance: true, mode: 'maintenance', services: 0, empty: true } as const;
  const nodes = [node('node1'), node('node2', { ...emptied, quorumLeft: 'spare', ...node2 }), node('node3')];
  return { ...healthyReport, nodes, services: [service('ocf:web', 'node1'), ...services], ...more };
}

const ask = (...about: Parameters<typeof report>) => maySwitchOff(report(...about), 'node2', 0);
const db = { sid: 'ocf:db', reason: 'rule r allows only node2', remedy: 'change the rule, or stop ocf:db' };

t.test('an empty node is safe to power off', async (t) => {
  t.match(ask({}), {
    maySwitchOff: true,
    answer: 'node2 is empty: you can power it off now',
    warnings: [],
  });
  t.match(ask({ empty: false }), { maySwitchOff: null }, 'it has the last word');
  t.match(ask({ state: 'released', empty: null }), {
    maySwitchOff: true,
    answer: /^node2 has shut down and runs nothing: you can/,
  });
});

t.test('unmanaged guests are not forgotten', async (t) => {
  const warnings = [/^unmanaged guests are still running on node2 \(2\): stop or move them first$/];
  t.match(ask({ otherGuests: 2 }), {
    maySwitchOff: true,
    answer: /^node2 no longer runs any managed resources/,
    warnings,
  });
});

t.test('a resource that cannot leave is named with its reason and the remedy', async (t) => {
  t.match(ask({ staying: [db], empty: false }, [service('ocf:db', 'node2')]), {
    maySwitchOff: false,
    answer:
      'do not power off node2: ocf:db cannot leave it, because rule r allows only node2: change the rule, or stop ocf:db',
    remaining: ['ocf:db'],
  });
  const two = [db, { ...db, sid: 'vm:1' }];
  const answer = /ocf:db and vm:1 cannot leave it: 'holdfast status' says why/;
  t.match(ask({ staying: two }), { maySwitchOff: false, answer, remaining: ['ocf:db', 'vm:1'] });
});

t.test('as long as anything may still leave, there is no answer', async (t) => {
  const there = [service('ocf:db', 'node2'), service('vm:1', 'node2', { state: 'migrate', target: 'node1' })];
  t.match(ask({ staying: [db] }, there), { maySwitchOff: null, answer: 'ocf:db and vm:1 are still on node2' });
  const again = { sid: 'vm:1', reason: 'its last move failed and is being retried within 10 s' };
  t.match(ask({ staying: [again] }, [service('vm:1', 'node2')]), { maySwitchOff: null });
  const coming = service('vm:1', 'node1', { state: 'migrate', target: 'node2' });
  t.match(ask({}, [coming]), { maySwitchOff: null, remaining: ['vm:1'] }, 'it may arrive');
});

t.test('the others need a quorum without the node', async (t) => {
  t.match(ask({ quorumLeft: 'bare' }), {
    maySwitchOff: true,
    warnings: [/^until node2 is back, the loss of one more/],
  });
  const answer =
    "do not power off node2, because node1 and node3 would lose quorum and self-fence: run 'holdfast disarm' first";
  t.match(ask({ quorumLeft: 'none' }), { maySwitchOff: false, answer });
  const disarm = { mode: 'freeze', phase: 'disarmed' } as const;
  t.match(ask({ quorumLeft: 'none' }, [], { disarm }), { maySwitchOff: true, warnings: [/have no quorum/] });
  const lost = { ...healthyReport.cluster, quorate: false };
  t.match(ask({}, [], { cluster: lost }), { maySwitchOff: null, answer: /unknown what runs on node2/ });
});

t.test('a vote counts only if its node was heard since the wait began', async (t) => {
  const silent = report({});
  const nodes = silent.nodes.map((each) => (each.name === 'node3' ? { ...each, lastHeardAgoMs: 900 } : each));
  t.match(maySwitchOff({ ...silent, nodes }, 'node2', 500), { maySwitchOff: null, answer: /^node3 may be lost/ });
  t.match(maySwitchOff({ ...silent, nodes }, 'node2', 50), { maySwitchOff: true });
});

t.test('the answer for a lost node depends on what it may still run', async (t) => {
  const lost = { state: 'unknown', empty: true, mode: null, takeoverInMs: 9_500 } as const;
  const there = [service('ocf:db', 'node2')];
  t.match(ask(lost, there), { maySwitchOff: null, answer: /may still run ocf:db until .* in 10 s at the earliest$/ });
  const failover = { watchdogMs: 61_000, fenceDeviceMs: 8_000 };
  t.match(ask({ ...lost, failover }, there), { answer: /in 10 s at the latest$/ }, 'as the status says');
  const alive = ask({ ...lost, heardOnDiskOnly: true }, there);
  t.match(alive, { maySwitchOff: null, answer: /may still run ocf:db until the failover$/ });
  const remedy = /: bring it back, or power it off and run 'holdfast confirm-off node2 --yes'$/;
  t.match(ask({ ...lost, unprotected: true }, there), { maySwitchOff: false, answer: remedy });
  t.match(ask({ ...lost, state: 'fenced' }), { maySwitchOff: true, answer: /^node2 was reset or is off/ });
  t.match(ask(lost), { maySwitchOff: true, answer: /^node2 is unreachable, and no resource is left on it: you can/ });
});

t.test('a node whose maintenance was ended, or that was removed, is not declared empty', async (t) => {
  const ended = { state: 'online', maintenance: false, mode: 'active' } as const;
  t.match(ask(ended), { maySwitchOff: false, answer: /maintenance mode was disabled: enable it again$/ });
  t.match(maySwitchOff(report({}), 'node9', 1), { maySwitchOff: false, answer: /^the state of node9 is unknown/ });
});
