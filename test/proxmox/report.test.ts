/** Which HA manager is in charge, what a switchover waits for, and what prevents a take-over. */

import t from 'tap';
import { apply } from '../../src/core/state/apply/apply.js';
import type { ClusterView } from '../../src/proxmox/cluster-view.js';
import { keepPolicies } from '../../src/proxmox/policies.js';
import { proxmoxStatus, takeOverObstacle } from '../../src/proxmox/report.js';
import {
  guest,
  type HostSketch,
  hosts,
  replicaOn,
  service,
  snapshot,
  stateWith,
  untouched,
  view,
} from '../fixtures/proxmox/builders.js';

t.test('a switchover names the first thing that it waits for', async (t) => {
  const [unlocked, back] = [{ isLockedOut: false }, { isTakenOver: false }];
  const state = stateWith([service({ nodeId: 2 })]);
  for (const [node2, files, manager, waitsFor, seen = {}] of [
    ['managing', {}, 'holdfast', null],
    ['unreachable', {}, 'holdfast', null],
    ['unreachable', unlocked, 'taking-over', /agent of node2/],
    ['switching', unlocked, 'taking-over', /pve-ha-lrm .* node2/],
    ['lrm-stopped', unlocked, 'taking-over', /pve-ha-crm .* node2/],
    ['daemons-stopped', {}, 'taking-over', /restart on node2/],
    ['unreachable', back, 'giving-back', /node2, or 'holdfast confirm-off'/, { state }],
    ['managing', back, 'giving-back', /vm:100/, { state }],
    ['managing', back, 'giving-back', /watchdog/],
    ['observing', back, 'giving-back', /lock/, { hosts: hosts({}, {}, {}) }],
    ['observing', untouched, 'giving-back', /start on node3/, { hosts: hosts({}, {}, 'switching') }],
    ['observing', untouched, 'proxmox', null, { hosts: hosts({}, {}, {}) }],
  ] as const) {
    const status = proxmoxStatus(view({ hosts: hosts('managing', node2), ...seen }), snapshot([], files));
    t.match(status, { manager, waitsFor }, `${manager}: ${waitsFor}`);
  }
  t.equal(
    proxmoxStatus(view(), snapshot([], {}, { managerStatus: '{}' })).manager,
    'taking-over',
    'until the adoption',
  );
  t.strictSame([proxmoxStatus(null, snapshot()).manager, proxmoxStatus(view(), null).manager], ['unknown', 'unknown']);
});

t.test('a problem prevents a take-over, and a warning does not', async (t) => {
  const levels = (node2: HostSketch, seen: Partial<ClusterView> = {}, texts = {}, guests = [guest()]): string => {
    const files = snapshot(guests, untouched, { resources: 'vm: 100\n', ...texts });
    const { findings } = proxmoxStatus(view({ hosts: hosts({}, node2, {}), ...seen }), files);
    return findings.map(({ level }) => level).join();
  };
  const all = (version: string) => ({ hosts: hosts({ version }, { version }, { version }) });
  t.equal(levels({}), '');
  for (const node2 of [
    'unreachable',
    'unreported',
    { obstacles: [{ text: 'a' }] },
    { faults: [{ text: 'a' }] },
  ] as const)
    t.equal(levels(node2), 'problem', JSON.stringify(node2));
  t.equal(levels({}, { isCurrent: false }), 'problem');
  t.equal(levels({}, {}, { managerStatus: '{"disarm":{}}' }), 'problem');
  t.equal(levels({}, {}, { resources: 'vm: 100\n\tstate on\n' }), 'problem');
  t.equal(levels({ version: '4.0.7' }), 'problem,warning');
  t.equal(levels({}, all('4.0.7')), 'warning');
  t.equal(levels({}, all('3.6.1')), 'problem,problem,problem,warning');
  t.equal(levels({}, {}, {}, []), 'warning');
  t.equal(levels({}, {}, {}, [guest({}, 'local')]), 'warning');
  t.equal(levels({}, {}, {}, [guest({ replicas: [replicaOn('node3')] }, 'tank')]), '');
});

t.test('a give-back can be undone without a check, unless it was done by hand', async (t) => {
  const seen = { hosts: hosts({}, 'unreachable', {}) };
  const withGuest = view({ ...seen, state: stateWith([service({ nodeId: 2 })]) });
  t.equal(takeOverObstacle(withGuest, snapshot([], { isTakenOver: false })), null);
  t.equal(takeOverObstacle(view({ hosts: hosts({}, 'unreachable', 'switching') }), snapshot([], untouched)), null);
  t.match(takeOverObstacle(withGuest, snapshot([], untouched))?.text, /by hand/);
  t.match(takeOverObstacle(view(seen), snapshot([], untouched))?.text, /no agent answers on node2/);
});

t.test('a guest counts as adopted only while the log manages it', async (t) => {
  const files = snapshot([guest()], {}, { resources: 'vm: 100\n' });
  const unadopted = (...services: ReturnType<typeof service>[]) =>
    proxmoxStatus(view({ state: stateWith(services) }), files).unadopted;
  t.same(unadopted(service()), []);
  t.same(unadopted(), ['vm:100']);
  t.same(unadopted(service({ requested: 'ignored' })), ['vm:100']);
  t.same(unadopted(service({ removing: true })), ['vm:100']);
});

const textsOf = (found: readonly { text: string }[] = []): string => found.map(({ text }) => text).join('\n');

t.test('a cluster that an earlier release has taken over is told of its policies, until they are off', async (t) => {
  const [state, files] = [
    stateWith([service()]),
    snapshot([guest()], { hasKeptPolicies: false }, { resources: 'vm: 100\n' }),
  ];
  t.match(
    textsOf(proxmoxStatus(view({ state }), files).findings),
    /after 600 s; maintenance restarts vm:100.*; a failed stop of vm:100 resets.*'holdfast proxmox take-over' again/,
  );
  const chosen = proxmoxStatus(view({ state }), { ...files, hasKeptPolicies: true });
  t.strictSame(chosen.findings, [], "otherwise they are the operator's choice");
  t.match(textsOf(chosen.differences), /after 600 s.*maintenance restarts vm:100/s);
  for (const command of keepPolicies(state)) apply(state, command, 20);
  const { findings, differences } = proxmoxStatus(view({ state }), files);
  t.strictSame(findings, []);
  t.notMatch(textsOf(differences), /600 s|maintenance|resets/);
});

t.test("the differences name this cluster's guests", async (t) => {
  const guests = [guest(), guest({ sid: 'vm:101', replicas: [replicaOn('node2')] }, 'tank'), guest({ sid: 'ct:200' })];
  const files = snapshot(guests, untouched, { resources: 'vm: 100\n\nvm: 101\n\nct: 200\n' });
  const text = textsOf(proxmoxStatus(view({ hosts: hosts({}, {}, {}) }), files).differences);
  t.match(text, /^vm:101: no migration or failover.*\nvm:101: a node that shuts down.*\nct:200: a shutdown/);
});

t.test("the habits of Proxmox VE's administrators are answered with the right command", async (t) => {
  const forced = { ...stateWith(), electorate: { nodes: [], expectedVotes: 1, isForced: true as const } };
  const alone = hosts('managing', 'unreachable', 'unreachable');
  for (const [seen, texts, expected] of [
    [{ isCurrent: false, hasVotes: false }, {}, /'pvecm expected' does not prove.*'holdfast force-quorum'/],
    [{ state: forced, hosts: alone, hasCorosyncQuorum: false }, {}, /read-only.*run 'pvecm expected 1'/],
    [{}, { groups: 'group: g\n\tnodes node1\n' }, /pve-ha-crm has converted.*give-back/],
    [{ hosts: hosts('managing', 'unreachable') }, {}, /^no agent answers on node2.*install/],
  ] as const)
    t.match(textsOf(proxmoxStatus(view(seen), snapshot([], {}, texts)).findings), expected);
});
