/** The commands that make the log follow Proxmox VE's HA configuration. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { fileErrors, fileWarnings, planConfiguration } from '../../../src/proxmox/bridge/configuration.js';
import type { Snapshot } from '../../../src/proxmox/files/snapshot.js';
import { commandSchema } from '../../../src/wire/schema.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';
import { guest, hosts, service, snapshot, stateWith, view } from '../../fixtures/proxmox/builders.js';
import fc from '../../fixtures/seeded-fast-check.js';

const resources = 'vm: 100\n';
const rule = (id: string, sids: string, more = '') =>
  `node-affinity: ${id}\n\tresources ${sids}\n\tnodes node2\n${more}\n`;
const typo = '\tstrikt 1\n';

t.test('a guest is adopted where its file is, after its rules', async (t) => {
  const files = snapshot([guest({ node: 'node2', cpus: 1e6 })], {}, { resources, rules: rule('r1', 'vm:100') });
  const added = {
    type: 'resource-add',
    sid: 'vm:100',
    nodeId: 2,
    mayBeRunning: true,
    requested: 'started',
    cpus: 4_096,
    onStopFailure: 'error',
    onMigrateFailure: 'wait',
  };
  t.has(planConfiguration(view(), files).commands, [{ type: 'rule-set', mode: 'add' }, added]);
});

t.test('a guest may be running on its node, whatever state is requested', async (t) => {
  for (const state of ['stopped', 'ignored']) {
    const files = snapshot([guest()], {}, { resources: `${resources}\tstate ${state}\n\tmax_restart 1000\n` });
    t.has(planConfiguration(view(), files).commands, [{ type: 'resource-add', mayBeRunning: true, maxRestart: 100 }]);
  }
});

t.test('the log follows an ignored guest to its new node before it is managed again', async (t) => {
  const state = stateWith([service({ state: 'ignored', requested: 'ignored', nodeId: 2 })]);
  const files = snapshot([guest({ node: 'node3' })], {}, { resources });
  const { commands } = planConfiguration(view({ state }), files);
  t.strictSame(commands, [{ type: 'service-found', sid: 'vm:100', expectUid: 1, nodeId: 3 }]);
  const held = planConfiguration(view({ state, hosts: hosts('managing', 'unreachable') }), files);
  t.strictSame([held.commands, held.problems.length], [[], 1], 'unless it may still be running on the old one');
});

t.test('a guest that is added again says so if its removal waits for a node', async (t) => {
  const state = stateWith([service({ state: 'ignored', requested: 'ignored', removing: true, nodeId: 2 })]);
  const files = snapshot([guest({ node: 'node3' })], {}, { resources });
  const held = planConfiguration(view({ state, hosts: hosts('managing', 'unreachable') }), files);
  t.strictSame(held.commands, []);
  t.match(held.problems[0]?.remedy, 'holdfast confirm-off node2');
  t.strictSame(planConfiguration(view({ state }), files), { commands: [], problems: [] });
});

t.test('a guest is not adopted while it could run twice, or break a rule', async (t) => {
  const agentless = hosts('unreachable');
  for (const [name, seen, guests, texts] of [
    ['no file', {}, [], {}],
    ['no agent on its node', { hosts: agentless }, [guest()], {}],
    ['its node is switching over', { hosts: hosts('daemons-stopped') }, [guest()], {}],
    ['it is migrating', {}, [guest({ lock: 'migrate' })], {}],
    ['a broken rule', {}, [guest()], { rules: rule('r1', 'vm:100', typo) }],
    ['a broken group', {}, [guest()], { resources: `${resources}\tgroup g1\n`, groups: `group: g1\n${typo}` }],
  ] as const) {
    for (const services of [[], [service({ state: 'ignored', requested: 'ignored' })]]) {
      const files = snapshot(guests, {}, { resources, ...texts });
      const { commands, problems } = planConfiguration(view({ ...seen, state: stateWith(services) }), files);
      t.strictSame([commands, problems.length], [[], 1], name);
    }
  }
});

t.test('a property that Holdfast does not know is reported, and the others are followed', async (t) => {
  const files = snapshot([guest()], {}, { resources: `${resources}${typo}` });
  t.has(planConfiguration(view(), files).commands, [{ type: 'resource-add', requested: 'started' }]);
  t.match(
    [fileErrors(files), fileWarnings(files)],
    [{ length: 0 }, [{ text: /resources\.cfg:2 has no effect.*strikt/ }]],
  );
});

t.test(
  'a rule that Proxmox VE drops is not put into force, not even by a new leader that has yet to ask',
  async (t) => {
    const filesWith = (droppedRules: Snapshot['droppedRules']) =>
      snapshot([], { droppedRules }, { rules: rule('r1', 'vm:100') });
    const { commands } = planConfiguration(view(), filesWith({ r1: 'it conflicts' }));
    t.has(commands, [{ type: 'rule-set', rule: { disabled: true } }]);
    t.match(fileWarnings(filesWith({ r1: 'it conflicts' })), [{ text: /rule r1 is not in force.*it conflicts/ }]);
    const later = view({ state: stateWith([], ...commands) });
    t.strictSame(planConfiguration(later, filesWith(null)).commands, []);
    t.has(planConfiguration(later, filesWith({})).commands, [{ type: 'rule-set', rule: { disabled: false } }]);
  },
);

t.test('a file with an error is reported, and what it had set stays', async (t) => {
  const good = {
    resources: `${resources}\tgroup g1\n`,
    groups: 'group: g1\n\tnodes node1\n',
    rules: rule('r1', 'vm:100'),
    datacenter: 'crs: ha=static\n',
  };
  const state = stateWith([], ...planConfiguration(view(), snapshot([guest()], {}, good)).commands);
  for (const broken of [
    { resources: `${resources}\tstate stopped\n\tfailback maybe\n` },
    { resources: '\tstate stopped\n' },
    { resources: 'ct: 200\n\nvm 100\n' },
    { groups: `group: g1\n${typo}` },
    { rules: rule('r1', 'vm:100', typo) },
    { datacenter: 'crs: ha=statik\n' },
  ]) {
    const files = snapshot([guest()], {}, { ...good, ...broken });
    t.strictSame(planConfiguration(view({ state }), files).commands, [], JSON.stringify(broken));
    t.not(fileErrors(files).length, 0);
  }
});

t.test("Holdfast's own resources, rules and options stay, and so does a retry", async (t) => {
  const own = { id: 'own', type: 'resource-affinity', resources: ['vm:100', 'ocf:ip'], affinity: 'positive' } as const;
  const retried = service({ state: 'error', requested: 'disabled', cpus: 1, memoryMiB: 512, priority: 5 });
  const state = stateWith(
    [retried, service({ sid: 'ocf:ip' })],
    { type: 'rule-set', mode: 'add', rule: { ...own, disabled: false, comment: '' } },
    { type: 'options-set', changes: { maxBooting: 2 } },
  );
  t.strictSame(planConfiguration(view({ state }), snapshot([guest()], {}, { resources })).commands, []);
});

t.test('an unlisted guest is let go without a stop, whatever it is doing', async (t) => {
  const moving = { targetId: 2, targetBootId: 'b2' };
  for (const changes of [
    { state: 'started' },
    { state: 'request_start', running: false },
    { state: 'stopped', running: false, bootId: null },
    { state: 'migrate', ...moving },
    { state: 'freeze' },
    { state: 'error', running: false },
    { state: 'error', stopFailed: true },
  ] as const) {
    const world = new ManagerWorld(3);
    world.state.services['vm:100'] = service(changes);
    const states = new Set<string | undefined>();
    for (let round = 0; round < 10; round++) {
      world.run(...planConfiguration(view({ state: world.state }), snapshot([guest()])).commands);
      world.round();
      states.add(world.state.services['vm:100']?.state);
    }
    t.strictSame([states.has('request_stop'), world.places()], [false, []], JSON.stringify(changes));
  }
});

t.test('what requires an unlisted guest keeps running', async (t) => {
  const world = new ManagerWorld(3);
  for (const [sid, requires] of [
    ['vm:100', []],
    ['vm:101', ['vm:100']],
    ['ocf:ip', ['vm:100', 'vm:101']],
  ] as const)
    world.state.services[sid] = service({ sid, requires });
  const files = snapshot([guest(), guest({ sid: 'vm:101' })], {}, { resources: 'vm: 101\n' });
  const decided: Command[] = [];
  for (let round = 0; round < 10; round++) {
    world.run(...planConfiguration(view({ state: world.state }), files).commands);
    decided.push(...world.round());
  }
  t.notOk(decided.some((command) => command.type === 'service-state' && command.state === 'request_stop'));
  t.strictSame(
    Object.values(world.state.services).map(({ sid, requires }) => [sid, ...requires]),
    [['vm:101'], ['ocf:ip', 'vm:101']],
  );
});

const sids = ['vm:100', 'vm:101', 'ct:200'];
const lines = (...choices: readonly string[]) => fc.subarray([...choices]).map((chosen) => chosen.join(''));
const section = fc.record({
  state: fc.constantFrom('started', 'started', 'stopped', 'disabled', 'ignored', 'unlisted', 'broken'),
  settings: lines('\tgroup g1\n', '\tmax_restart 3\n', '\tfailback 0\n', '\tcomment caf%C3%A9\n'),
  size: fc.constantFrom('', 'cpulimit: 0.25', 'cores: 99999\nmemory: 1e12'),
});
const edit = fc.record({
  sections: fc.array(section, { minLength: sids.length, maxLength: sids.length }),
  groups: fc.constantFrom('', 'group: g1\n\tnodes node1:2,node3\n', `group: g1\n${typo}`),
  rules: lines(
    rule('r1', 'vm:100,ct:200'),
    rule('r2', 'vm:101', typo),
    'resource-affinity: r3\n\taffinity negative\n\tresources vm:100,vm:101\n',
  ),
  datacenter: lines('crs: ha=static,ha-rebalance-on-start=1\n', 'ha: shutdown_policy=migrate\n', 'max_workers: 0\n'),
  /** The next edit may come before the manager has finished with this one. */
  rounds: fc.constantFrom(1, 2, 20),
});

t.test('after any edits, the plan converges, and stops only guests that are listed as stopped', async (t) => {
  const property = fc.property(fc.array(edit, { minLength: 1, maxLength: 5 }), (edits) => {
    const world = new ManagerWorld(3);
    const plan = (files: Snapshot) => planConfiguration(view({ state: world.state }), files);
    for (const [at, { sections, rounds, ...texts }] of edits.entries()) {
      const all = sections.map((each, index) => ({ ...each, sid: sids[index] ?? '' }));
      const listed = all.filter(({ state }) => state !== 'unlisted');
      const resources = listed.map(({ sid, state, settings }) => `${sid}\n\tstate ${state}\n${settings}\n`).join('');
      const files = snapshot(
        all.map(({ sid, size }) => guest({ sid, text: size })),
        {},
        { ...texts, resources },
      );
      const spared = all.filter(
        ({ sid, state }) => !/stopped|disabled/.test(state) && world.state.services[sid]?.requested === 'started',
      );
      const isStop = (command: Command) =>
        command.type === 'service-state' &&
        command.state === 'request_stop' &&
        spared.some(({ sid }) => sid === command.sid);
      const isLast = at === edits.length - 1;
      for (let round = 0; round < (isLast ? 20 : rounds); round++) {
        for (const command of plan(files).commands) {
          world.run(commandSchema.parse(command));
        }
        const stop = world.round().find(isStop);
        if (stop !== undefined) throw new Error(`a guest is stopped: ${JSON.stringify(stop)}`);
      }
      if (!isLast) continue;
      const { commands, problems } = plan(files);
      if (commands.length > 0) throw new Error(`no convergence: ${JSON.stringify(commands)}`);
      for (const { sid, state } of all) {
        const actual = world.state.services[sid]?.requested ?? 'unlisted';
        const isExcused = state === 'broken' || problems.some(({ text }) => text.startsWith(sid));
        if (actual !== state && !isExcused) throw new Error(`${sid} is ${actual}, not ${state}`);
      }
    }
  });
  t.doesNotThrow(() => fc.assert(property, { numRuns: 100 }));
});
