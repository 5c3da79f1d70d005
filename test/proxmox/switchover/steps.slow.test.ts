/** The take-over and the give-back, in a model in which nodes act, restart and change direction in any order. */

import t from 'tap';
import type { Marker } from '../../../src/proxmox/host.js';
import {
  type Daemon,
  daemons,
  leaderStep,
  type NodeFacts,
  nodeStep,
  stageOf,
} from '../../../src/proxmox/switchover/steps.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';
import { hosts, nodeNames, service, snapshot, stateWith, untouched, view } from '../../fixtures/proxmox/builders.js';
import fc from '../../fixtures/seeded-fast-check.js';

function check(condition: boolean, what: string): void {
  if (!condition) throw new Error(what);
}

class Model {
  readonly world = new ManagerWorld(3);
  readonly nodes = nodeNames.map(() => ({
    marker: null as Marker,
    isManaging: false,
    stoppedDaemons: new Set<Daemon>(),
    isUp: true,
  }));
  readonly files = { ...snapshot([], untouched), lockedOutNodes: new Set<string>() };

  get guests(): number {
    return Object.keys(this.world.state.services).length;
  }

  get stages() {
    return this.nodes.map((node) => (node.isUp ? stageOf({ ...node, isWatchdogIdle: true }) : 'unreachable'));
  }

  get #view() {
    return view({ state: this.world.state, hosts: hosts(...this.stages) });
  }

  /** Stops the agent of a node, or starts it again. */
  toggle(at: number): void {
    const node = this.nodes[at];
    if (node !== undefined) Object.assign(node, { isUp: !node.isUp, isManaging: node.marker === 'managing' });
  }

  node(at: number): void {
    const node = this.nodes[at];
    const step = node?.isUp ? nodeStep({ ...node, isWatchdogIdle: true }, this.#view, this.files) : null;
    if (node === undefined || step === null) return;
    if (step.type === 'stop') {
      const hasLrm = this.nodes.some(({ stoppedDaemons }) => !stoppedDaemons.has('pve-ha-lrm'));
      check(
        step.daemon === 'pve-ha-lrm' || this.files.isLockedOut || !hasLrm || node.stoppedDaemons.has('pve-ha-crm'),
        'a CRM stops before an LRM',
      );
      node.stoppedDaemons.add(step.daemon);
    } else if (step.type === 'restore') Object.assign(node, { marker: null, stoppedDaemons: new Set() });
    else node.marker = step.marker;
    if (step.type === 'restart') this.toggle(at);
  }

  /** Changes one lock at a time, because the leader may die after each. */
  leader(): void {
    const { files, world } = this;
    const step = leaderStep(this.#view, files);
    const isLocking = step?.type === 'lock-out';
    if (step?.type === 'submit') world.run(...step.commands);
    else if (step !== null) {
      const name = nodeNames.find((each) => files.lockedOutNodes.has(each) !== isLocking);
      if (name === undefined) files.isLockedOut = isLocking;
      else files.lockedOutNodes[isLocking ? 'add' : 'delete'](name);
    }
    const isBridging = files.isTakenOver && files.isLockedOut && this.stages.includes('managing');
    if (isBridging && this.guests === 0) world.run(add('vm:100'), add('ct:200', { requested: 'stopped' }));
  }

  verify(): void {
    const { files, nodes, guests } = this;
    check(guests === 0 || files.isLockedOut, "Proxmox VE's CRM is unlocked while the log has guests");
    for (const { isManaging, marker, stoppedDaemons } of nodes) {
      check(!isManaging || stoppedDaemons.size === daemons.length, 'both managers want the watchdog');
      check(marker !== null || stoppedDaemons.size === 0, 'a daemon is masked without a marker');
      check(!files.isLockedOut || stoppedDaemons.size === daemons.length, 'a running daemon is locked out');
    }
  }
}

const event = fc.record({
  type: fc.constantFrom('node', 'node', 'leader', 'manager', 'round', 'round', 'round', 'toggle', 'turn'),
  at: fc.nat(2),
});

t.test('the two managers never act together, and both directions finish', async (t) => {
  const reached = new Set<string>();
  const property = fc.property(
    fc.array(event, { maxLength: 120, size: 'max' }),
    fc.boolean(),
    (events, isTakenOver) => {
      const model = new Model();
      const act = (type: string, at: number): void => {
        if (type === 'round') for (const each of ['leader', 'manager']) act(each, 0);
        if (type === 'round')
          for (const [index, { isUp }] of model.nodes.entries()) act(isUp ? 'node' : 'toggle', index);
        if (type === 'node' || type === 'toggle' || type === 'leader') model[type](at);
        if (type === 'manager') model.world.round();
        if (type === 'turn') model.files.isTakenOver = at > 0;
        model.verify();
      };
      for (const { type, at } of events) act(type, at);
      reached.add(`${model.guests > 0} ${isTakenOver}`);
      model.files.isTakenOver = isTakenOver;
      for (let round = 0; round < 25; round++) act('round', 0);
      const { stages, files, guests } = model;
      check(
        stages.every((stage) => stage === (isTakenOver ? 'managing' : 'observing')),
        `it ends in ${stages}`,
      );
      check(
        files.isLockedOut === isTakenOver && files.lockedOutNodes.size === (isTakenOver ? 3 : 0),
        'a lock is wrong',
      );
      check(isTakenOver === guests > 0, `the log has ${guests} guests`);
    },
  );
  t.doesNotThrow(() => fc.assert(property, { numRuns: 150 }));
  t.equal(reached.size, 4, 'both directions begin with and without guests');
});

t.test('a node waits while it may be out of date, is shutting down, or needs its watchdog', async (t) => {
  const node: NodeFacts = {
    marker: 'managing',
    isManaging: true,
    stoppedDaemons: new Set(daemons),
    isWatchdogIdle: true,
  };
  const files = snapshot([], { isTakenOver: false });
  t.strictSame(nodeStep(node, view(), files), { type: 'restart', marker: 'switching' });
  t.equal(nodeStep({ ...node, isWatchdogIdle: false }, view(), files), null);
  for (const seen of [{ isCurrent: false }, { isShuttingDown: true }, { state: stateWith([service()]) }])
    t.equal(nodeStep(node, view(seen), files), null);
  t.equal(leaderStep(view({ isLeader: false }), files), null);
});

t.test('the leader restores a lost lock, and thaws frozen guests for a give-back', async (t) => {
  const running = view({ state: stateWith([service()]), hosts: hosts('managing', 'unreachable') });
  t.has(leaderStep(running, snapshot([], { isLockedOut: false })), { type: 'lock-out' });
  const frozen = [service({ state: 'freeze', requested: 'ignored' })];
  for (const [state, command] of [
    [stateWith(frozen), { type: 'disarm', mode: 'ignore' }],
    [stateWith(frozen, { type: 'disarm', mode: 'freeze' }), { type: 'arm' }],
    [stateWith([], { type: 'disarm', mode: 'ignore' }), { type: 'arm' }],
  ] as const)
    t.strictSame(leaderStep(view({ state }), snapshot([], { isTakenOver: false })), {
      type: 'submit',
      commands: [command],
    });
});

t.test('a give-back does not ignore a guest that another one requires, which would stop that one', async (t) => {
  const state = stateWith([service(), service({ sid: 'vm:101', requires: ['vm:100'] })]);
  t.same(leaderStep(view({ state }), snapshot([], { isTakenOver: false })), {
    type: 'submit',
    commands: [
      { type: 'resource-set', sid: 'vm:101', changes: { requires: [] }, unset: [] },
      { type: 'resource-set', sid: 'vm:101', changes: { requested: 'ignored' }, unset: [] },
    ],
  });
});
