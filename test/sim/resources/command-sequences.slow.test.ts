/**
 * An operator who manages one slowly stopping workload under changing names. A probe finds only the copy that was started
 * under its own name, as with a resource agent that names its pid file after the resource.
 */

import t from 'tap';
import { HoldfastError } from '../../../src/core/errors.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { RequestedState } from '../../../src/core/state/settings.js';
import type { Fault } from '../../../src/sim/faults.js';
import { commandsFor } from '../../../src/sim/requests.js';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { World } from '../../../src/sim/world/world.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

const stopMs = 40_000;
const settleMs = 300_000;
type Request = Fault & { kind: 'request' | 'apply' };

const steps = {
  add: (operator) => operator.add(),
  remove: (operator) => operator.remove(),
  rename: (operator) => operator.rename(),
  'set stopped': (operator) => operator.set('stopped'),
  'set started': (operator) => operator.set('started'),
  'set a parameter': (operator) => operator.setParameter(),
  ignore: (operator) => operator.set('ignored'),
  'disarm freeze': (operator) => operator.post('/v1/disarm', '', { mode: 'freeze' }),
  'disarm ignore': (operator) => operator.post('/v1/disarm', '', { mode: 'ignore' }),
  arm: (operator) => operator.post('/v1/arm', '', {}),
  reboot: (operator) => operator.reboot(),
  'change of leader': (operator) => operator.changeLeader(),
} as const satisfies Record<string, (operator: Operator) => unknown>;

type Step = keyof typeof steps;
const allSteps = Object.keys(steps).filter((name): name is Step => name in steps);

/** Returns every sequence of one to `length` steps. */
function sequencesUpTo(length: number): Step[][] {
  const rests = length === 1 ? [] : sequencesUpTo(length - 1);
  return allSteps.flatMap((step) => [[step], ...rests.map((rest) => [step, ...rest])]);
}

/** Returns what has gone wrong, as sentences. */
async function faultsOf(sequence: readonly Step[], gapMs: number, seed: number): Promise<string[]> {
  const operator = new Operator(seed);
  await operator.begin();
  for (const step of sequence) {
    await steps[step](operator);
    await operator.world.runFor(gapMs);
  }
  await steps.arm(operator);
  return operator.conclude();
}

class Operator {
  readonly world: World;
  readonly #faults = new Set<string>();
  readonly #isolatedIds = new Set<number>();
  #names = 0;
  /** The newest name, and what was last requested for it. */
  #sid = '';
  #requested: RequestedState | 'removed' = 'removed';
  #parameters: Readonly<Record<string, string>> = { data: '/srv/db' };
  /** The names under which the user has left a copy running. Each is an alias of the name that follows it. */
  readonly #aliases = new Map<string, string>();
  /** Nothing that the operator has done may have stopped the first copy. */
  #mustKeepRunning = true;

  constructor(seed: number) {
    const observer = {
      truth: ({ sid, nodeId, runs }: { sid: string; nodeId: number; runs: boolean }) =>
        this.#noteTruth(sid, nodeId, runs),
    };
    this.world = newWorld({ seed, nodes: 3, options: { fenceBoundMs: 60_000, observer } });
  }

  async begin(): Promise<void> {
    await this.world.run(5_000);
    await this.add({ node: 'node2' });
    if (!(await this.#within(30_000, () => this.#isAsRequested()))) throw new Error('the workload does not start');
  }

  async add(place = {}): Promise<void> {
    const sid = this.#nextName();
    const body = { sid, agent: 'ocf:sim:db', parameters: this.#parameters, ...place };
    await this.#succeed(sid, 'started', { kind: 'request', node: 0, path: '/v1/resources', name: '', body });
  }

  async rename(): Promise<void> {
    const renamed = this.#nextName();
    await this.#succeed(renamed, this.#requested, { kind: 'apply', node: 0, sid: this.#sid, renamed });
  }

  async remove(): Promise<void> {
    if (!(await this.post('/v1/resources/{sid}/remove', this.#sid, {})) || this.#requested === 'removed') return;
    if (this.#requested === 'ignored') this.#aliases.set(this.#sid, '');
    else this.#mustKeepRunning = false;
    this.#requested = 'removed';
  }

  async set(state: RequestedState): Promise<void> {
    if (!(await this.post('/v1/resources/{sid}', this.#sid, { state }))) return;
    this.#requested = state;
    if (state === 'stopped') this.#mustKeepRunning = false;
  }

  async setParameter(): Promise<void> {
    const parameters = { data: `${this.#parameters.data}2` };
    if (!(await this.post('/v1/resources/{sid}', this.#sid, { parameters }))) return;
    this.#parameters = parameters;
    if (this.#requested === 'ignored') return;
    this.#mustKeepRunning = false;
    // The agent would look for that copy in the wrong place. So the new parameters have to wait for its stop.
    const isApplied = this.world.state.services[this.#sid]?.parameters.data === parameters.data;
    if (isApplied && this.world.where(this.#sid).length > 0 && this.#aliases.size === 0)
      this.#faults.add('its parameters have changed while it ran');
  }

  reboot(): void {
    const node = this.world.nodes.find(({ running }) => running.size > 0) ?? this.world.node(2);
    node.shutDown('reboot', 20_000);
    this.#mustKeepRunning = false;
  }

  async changeLeader(): Promise<void> {
    await this.#within(settleMs, () => this.#leader() !== undefined);
    const nodeId = this.#leader()?.nodeId ?? 0;
    // The cut is shorter than a lease, so whatever runs there keeps running.
    this.world.networkOff(nodeId);
    this.#isolatedIds.add(nodeId);
    this.world.after(12_000, () => {
      this.world.networkOn(nodeId);
      this.#isolatedIds.delete(nodeId);
    });
  }

  post(path: (Request & { kind: 'request' })['path'], name: string, body: object): Promise<boolean> {
    return this.#submit({ kind: 'request', node: 0, path, name, body });
  }

  async conclude(): Promise<string[]> {
    const { world } = this;
    // A stop or a reboot may still be in progress, so the first moment at which all is well does not count.
    await world.runFor(stopMs + 30_000);
    await this.#within(settleMs, () => this.#isAsRequested());
    await world.runFor(15_000);
    const records = Object.values(world.state.services).map(({ sid, state }) => `${sid} ${state}`);
    const end = `it should be ${this.#requested}, but the log has [${records}], and [${this.#copies()}] run`;
    const resets = world.resets.map(({ node, why }) => `${node} was reset: ${why}`);
    return [
      ...this.#faults,
      ...world.violations.map(({ text }) => text),
      ...resets,
      ...(this.#isAsRequested() ? [] : [end]),
    ];
  }

  #isAsRequested(): boolean {
    const records = Object.values(this.world.state.services);
    const copies = this.#copies();
    const isLeftAlone = this.#requested === 'ignored' || this.#aliases.get(this.#sid) === '';
    if (!isLeftAlone && copies.length !== Number(this.#requested === 'started')) return false;
    if (this.#requested === 'removed') return records.length === 0;
    const [{ sid = '', state = '', running = false } = {}] = records;
    return records.length === 1 && sid === this.#sid && state === this.#requested && running === (state === 'started');
  }

  #copies(): string[] {
    return this.world.nodes.flatMap(({ name, running }) =>
      [...running].flatMap((sid) => (this.#aliases.get(sid) ? [] : `${sid} on ${name}`)),
    );
  }

  #noteTruth(sid: string, nodeId: number, runs: boolean): void {
    if (this.#copies().length > 1) this.#faults.add(`it runs twice: ${this.#copies().join(', ')}`);
    if (runs) return;
    if (this.#mustKeepRunning) this.#faults.add(`${sid} was stopped, although nobody has asked for that`);
    const node = this.world.node(nodeId);
    const twins = [...this.#aliases].flatMap((pair) => (pair.includes(sid) ? pair : []));
    for (const twin of twins) if (node.running.has(twin)) node.setRunning(twin, false);
  }

  #nextName(): string {
    const sid = `ocf:db${++this.#names}`;
    this.world.setBehaviour(sid, { stopMs: [stopMs, stopMs] });
    return sid;
  }

  /** Makes the request that gives the workload a new name. */
  async #succeed(sid: string, requested: RequestedState | 'removed', request: Request): Promise<void> {
    const isLeftRunning = this.#requested === 'ignored' || this.#aliases.get(this.#sid) === '';
    const old = this.#sid;
    // Whoever leaves a workload running and adds it again relies on an agent that recognizes it.
    const handOver = (): void => {
      this.#aliases.set(old, sid);
      for (const node of this.world.where(old)) node.setRunning(sid, true);
    };
    if (!(await this.#submit(request, isLeftRunning ? handOver : undefined))) return;
    if (!isLeftRunning && old !== '') this.#mustKeepRunning = false;
    [this.#sid, this.#requested] = [sid, requested];
  }

  /** Returns false if the request is refused, or changes nothing. */
  async #submit(request: Request, before?: () => void): Promise<boolean> {
    for (let attempt = 0; attempt < 100; attempt++) {
      const leader = this.#leader();
      const commands = leader === undefined ? null : await this.#await(commandsFor(leader, request));
      if (commands?.length === 0) return false;
      if (commands) before?.();
      const isDone = leader !== undefined && commands !== null ? await this.#commit(leader, commands) : null;
      if (isDone !== null) return isDone;
      await this.world.runFor(3_000);
    }
    throw new Error('the cluster accepts no request');
  }

  /** Returns null if the cluster could not decide. */
  async #commit(node: SimNode, commands: readonly Command[]): Promise<boolean | null> {
    try {
      for (const command of commands) await this.#await(this.world.request(node.name, command));
      return true;
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      // The operator repeats such a request. If it has taken effect, that is refused, and the sequence fails.
      return error.code === 'HF_NO_QUORUM' || error.code === 'HF_OUTCOME_UNKNOWN' ? null : false;
    }
  }

  async #await<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
    };
    promise.then(settle, settle);
    while (!isSettled) await this.world.runFor(20);
    return promise;
  }

  /** Returns the leader, unless its view has just lost a member. */
  #leader(): SimNode | undefined {
    const leader = this.world.leader();
    const members = leader?.agent?.node.cluster?.replica.view?.members ?? [];
    return members.every(({ nodeId }) => this.world.node(nodeId).agent !== null && !this.#isolatedIds.has(nodeId))
      ? (leader ?? undefined)
      : undefined;
  }

  #within(ms: number, condition: () => boolean): Promise<boolean> {
    return this.world.runUntil(condition, this.world.nowMs + ms);
  }
}

/** A step follows before the manager has acted, while the nodes probe, or in the middle of the slow stop. */
const gapsMs = [0, 300, 10_000];

for (const first of allSteps) {
  t.test(
    `no workload runs twice, and each ends as last requested, after "${first}" and up to two more steps`,
    async (t) => {
      const failures: string[] = [];
      for (const [i, sequence] of sequencesUpTo(3).entries()) {
        if (sequence[0] !== first) continue;
        // With all gaps, the longest sequences would take a quarter of an hour.
        const turn = sequence.reduce((sum, step) => sum + allSteps.indexOf(step), 0) % gapsMs.length;
        for (const gapMs of sequence.length < 3 ? gapsMs : gapsMs.slice(turn, turn + 1)) {
          const faults = await faultsOf(sequence, gapMs, i + 1);
          if (faults.length > 0) failures.push(`${sequence.join(', ')}, ${gapMs} ms apart: ${faults.join('; ')}`);
        }
      }
      t.same(failures, []);
    },
  );
}
