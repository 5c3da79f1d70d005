/**
 * Recordings of the simulator. A run follows from its seed and from what was done to the cluster at which time, so these
 * two are all that a recording holds.
 */

import * as z from 'zod';
import { HoldfastError } from '../core/errors.js';
import { nodeNamePattern } from '../core/names.js';
import type { Command } from '../core/state/cluster-state.js';
import { bytesPerMiB, type ServiceLoad } from '../core/state/load.js';
import { omittedSettings } from '../core/state/settings.js';
import type { IncidentBook } from '../incidents/book.js';
import { commandSchema, count, sid } from '../wire/schema.js';
import { FaultInjection } from './fault-injection.js';
import type { Fault } from './faults.js';
import { SimIncidents } from './world/incidents.js';
import type { WorldOptions } from './world/options.js';
import { World } from './world/world.js';

/** What a user does to a simulated cluster. */
export type UserAction =
  | Exclude<Fault, { readonly kind: 'ask' }>
  /** The commands that set up the cluster have no user. */
  | { readonly kind: 'ask'; readonly node: number; readonly command: Command; readonly user?: string }
  /** `ids` null: all incidents. */
  | { readonly kind: 'acknowledge'; readonly node: number; readonly ids: readonly string[] | null };

export interface TimedAction {
  readonly atMs: number;
  readonly fault: UserAction;
}

export interface Recording {
  /** In format 1, a node stays off after a reset, records no incidents and has no load. Such a run still replays as it was saved. */
  readonly holdfastRecording: 1 | 2;
  readonly seed: number;
  /** The names of the nodes. The first one has the node id 1. */
  readonly nodes: readonly string[];
  /** The size of each node. Absent if all have the default. */
  readonly capacities?: readonly { readonly cpus: number; readonly memoryBytes: number }[];
  /** By resource. Absent if the scheduler ignores them. */
  readonly loads?: Readonly<Record<string, ServiceLoad>>;
  /** In the order in which they happened. */
  readonly actions: readonly TimedAction[];
  /** The recording ends here. Milliseconds since the nodes were powered on. */
  readonly endMs: number;
}

/** Limit in bytes. A recording of a month is shorter, whatever a user does in it. */
export const longestRecording = 50_000_000;
export const mostNodes = 32;
const mostActions = 10_000;
/** The longest run, in simulated time. */
export const longestMs = 30 * 24 * 3_600_000;
const highestSeed = 2 ** 48;
/** A node that was reset is on again after this time, which a server's firmware needs. */
export const rebootMs = 60_000;
/** The name under which the cluster records what is done in the page. */
export const pageUser = 'you';

const node = z.int().min(1).max(mostNodes);
const nodes = z.array(node).min(1).max(mostNodes);
const time = z.number().min(0).max(longestMs);
const amount = z.number().min(0);
const off = { restartMs: time.nullable() };

/**
 * The faults that a recording may have: those that users can cause in the page. Users keep recordings, so a kind of
 * fault may be added, but none may be removed or changed.
 */
const action: z.ZodType<UserAction> = z.discriminatedUnion('kind', [
  z.strictObject({ kind: z.literal('power-on'), nodes }),
  z.strictObject({ kind: z.literal('power-off'), nodes }),
  z.strictObject({ kind: z.literal('shutdown'), nodes, how: z.enum(['reboot', 'poweroff']), offMs: time }),
  z.strictObject({ kind: z.literal('cable'), node, plugged: z.boolean() }),
  z.strictObject({ kind: z.literal('switch'), works: z.boolean() }),
  z.strictObject({ kind: z.literal('link'), from: node, to: node, works: z.boolean() }),
  z.strictObject({ kind: z.literal('corosync'), node, runs: z.boolean() }),
  z.strictObject({ kind: z.literal('kill-agent'), node, ...off }),
  z.strictObject({ kind: z.literal('start-agent'), node }),
  z.strictObject({ kind: z.literal('stop-agent'), node }),
  z.strictObject({ kind: z.literal('continue-agent'), node }),
  z.strictObject({ kind: z.literal('watchdog-fails'), node, how: z.literal('gone').nullable() }),
  z.strictObject({ kind: z.literal('disk-full'), node, full: z.boolean() }),
  z.strictObject({ kind: z.literal('share-disk'), shared: z.boolean() }),
  z.strictObject({ kind: z.literal('pulse-disk'), node, how: z.enum(['works', 'fails', 'hangs']) }),
  z.strictObject({ kind: z.literal('give-bmcs'), given: z.boolean() }),
  z.strictObject({ kind: z.literal('bmc'), node, how: z.enum(['works', 'silent']) }),
  z.strictObject({ kind: z.literal('resource-dies'), sid }),
  z.strictObject({
    kind: z.literal('resource-behaves'),
    sid,
    how: z.enum(['well', 'cannot-start']),
    rate: z.number().min(0).max(1),
    seed: count,
  }),
  z.strictObject({ kind: z.literal('ask'), node, command: commandSchema, user: z.exactOptional(z.literal(pageUser)) }),
  z.strictObject({ kind: z.literal('acknowledge'), node, ids: z.array(z.string()).nullable() }),
]);

const recordingSchema = z.strictObject({
  holdfastRecording: z.literal([1, 2]),
  seed: z.int().min(0).max(highestSeed),
  nodes: z.array(z.string().regex(nodeNamePattern)).min(1).max(mostNodes),
  capacities: z.exactOptional(z.array(z.strictObject({ cpus: amount, memoryBytes: amount })).max(mostNodes)),
  loads: z.exactOptional(
    z.record(sid, z.strictObject({ maxCpus: amount, maxMemoryBytes: amount, cpus: amount, memoryBytes: amount })),
  ),
  actions: z.array(z.strictObject({ atMs: time, fault: action })).max(mostActions),
  endMs: time,
});

/** @throws HoldfastError HF_ARGUMENT with one sentence about the first thing that is wrong */
export function parseRecording(text: string): Recording {
  const refuse = (why: string) => new HoldfastError('HF_ARGUMENT', `this is not a recording of the simulator: ${why}`);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw refuse(/[\0\uFFFD]/.test(text) ? 'it is not UTF-8 text: save it as UTF-8' : 'it is not JSON');
  }
  const newer = z.object({ holdfastRecording: z.int().min(3) }).safeParse(value).data;
  if (newer !== undefined) {
    const cause = `this recording has format ${newer.holdfastRecording}, which is newer than this version of Holdfast can read (2)`;
    throw new HoldfastError('HF_ARGUMENT', `${cause}: upgrade Holdfast`);
  }
  const checked = recordingSchema.safeParse(value);
  if (!checked.success) {
    const issue = checked.error.issues[0];
    throw refuse(`${issue?.path.join('.') || 'its top level'} is invalid (${issue?.message ?? 'no details'})`);
  }
  const { data } = checked;
  if (new Set(data.nodes).size < data.nodes.length) throw refuse('two nodes have the same name');
  for (const [i, { atMs, fault }] of data.actions.entries()) {
    if (atMs < (data.actions[i - 1]?.atMs ?? 0)) throw refuse(`actions.${i} is out of chronological order`);
    const highest = Math.max(0, ...nodesOf(fault));
    if (highest > data.nodes.length) throw refuse(`actions.${i} refers to node ${highest}, which does not exist`);
  }
  return data;
}

function nodesOf(fault: UserAction): readonly number[] {
  if ('nodes' in fault) return fault.nodes;
  if ('node' in fault) return [fault.node];
  return 'from' in fault ? [fault.from, fault.to] : [];
}

/** The cluster is complete by then, whatever the seed. */
const firstActionMs = 10_000;
/** An agent accepts 256 changes at a time, so the VMs of a large cluster are added in batches. */
const addedAtOnce = 100;
const addEveryMs = 2_000;

/** Returns a recording that begins with a cluster and some VMs, and has no other actions yet. */
export function newRecording(seed: number, nodeCount = 3, vmCount = 6): Recording {
  const resource = { agent: '', parameters: {}, definition: '', requested: 'started', ...omittedSettings } as const;
  const add = (i: number): Command => ({
    type: 'resource-add',
    sid: `vm:${101 + i}`,
    nodeId: (i % nodeCount) + 1,
    ...resource,
    cpus: 2,
    memoryMiB: 4_096,
  });
  const names = Array.from({ length: nodeCount }, (_, i) => `node${i + 1}`);
  return startingWith(
    seed,
    names,
    Array.from({ length: vmCount }, (_, i) => add(i)),
  );
}

/** Returns a recording in which the first node is asked for these changes as soon as the cluster is complete. */
export function startingWith(seed: number, nodes: readonly string[], commands: readonly Command[]): Recording {
  const timeOf = (i: number): number => firstActionMs + Math.floor(i / addedAtOnce) * addEveryMs;
  return {
    holdfastRecording: 2,
    seed,
    nodes,
    actions: commands.map((command, i) => ({ atMs: timeOf(i), fault: { kind: 'ask', node: 1, command } })),
    endMs: timeOf(commands.length),
  };
}

/** Plays a recording, and records what is done after its end. */
export class RecordedRun {
  readonly world: World;
  #recording: Recording;
  readonly #injection: FaultInjection;
  readonly #actions: TimedAction[] = [];
  /** The number of recorded actions that have happened. */
  #played = 0;
  readonly #incidents: readonly SimIncidents[];
  readonly #onFault: (fault: UserAction) => void;

  /** @param onFault is called with each fault when it happens, recorded or not */
  constructor(
    recording: Recording,
    options: Pick<WorldOptions, 'log' | 'observer'> = {},
    onFault: (fault: UserAction) => void = () => undefined,
  ) {
    this.#recording = recording;
    this.#onFault = onFault;
    const isFirstFormat = recording.holdfastRecording === 1;
    this.#incidents = isFirstFormat ? [] : recording.nodes.map(() => new SimIncidents());
    this.world = new World({
      ...options,
      offAfterResetMs: isFirstFormat ? null : [rebootMs, rebootMs],
      seed: recording.seed,
      nodes: recording.nodes.map((name, i) => {
        const load = recording.capacities?.[i];
        const incidents = this.#incidents[i]?.open;
        return { nodeId: i + 1, name, ...(load && { load }), ...(incidents && { incidents }) };
      }),
    });
    for (const [each, load] of Object.entries(recording.loads ?? {})) this.world.setServiceLoad(each, load);
    this.#injection = new FaultInjection(this.world, (asked, command) => this.#ask(asked.nodeId, command));
  }

  /** Returns the incidents of the node's last agent; null if it records none. */
  incidentsOf(nodeId: number): IncidentBook | null {
    return this.#incidents[nodeId - 1]?.lastBook ?? null;
  }

  /** The number of actions so far. */
  get actionCount(): number {
    return this.#played + this.#actions.length;
  }

  /** Plays this recording from now on. It must begin with what has happened so far, and none of that may come from `act`. */
  follow(recording: Recording): void {
    this.#recording = recording;
  }

  get nowMs(): number {
    return this.world.nowMs;
  }

  /** A recording of the run up to now. */
  get recording(): Recording {
    const played = this.#recording.actions.slice(0, this.#played);
    return { ...this.#recording, actions: [...played, ...this.#actions], endMs: this.nowMs };
  }

  /** Advances time. The run does not depend on the number of calls. */
  async runTo(untilMs: number): Promise<void> {
    for (;;) {
      const next = this.#recording.actions[this.#played];
      if (next === undefined || next.atMs > untilMs) break;
      await this.world.run(next.atMs);
      this.#played++;
      this.#replay(next.fault);
    }
    await this.world.run(untilMs);
  }

  /**
   * Injects a fault now. Must not be called while `runTo` is in progress. Drops the actions that were recorded for
   * later times. If the fault asks an agent for a change, resolves with its answer, which comes only when the run
   * continues.
   * @throws HoldfastError HF_ARGUMENT if the recording could not be opened again with it; HF_NOT_FOUND for an unknown incident
   */
  act(fault: UserAction): Promise<unknown> {
    if (this.actionCount >= mostActions) {
      throw new HoldfastError(
        'HF_ARGUMENT',
        `a run ends after ${mostActions} actions: go back, or start a new cluster`,
      );
    }
    const issue = action.safeParse(fault).error?.issues[0];
    if (issue !== undefined) {
      const cause = `${issue.path.join('.')} is invalid (${issue.message})`;
      throw new HoldfastError('HF_ARGUMENT', `nothing was done, because the simulator could not save it: ${cause}`);
    }
    const answer = this.#perform(fault);
    this.#recording = { ...this.#recording, actions: this.#recording.actions.slice(0, this.#played) };
    this.#actions.push({ atMs: this.nowMs, fault });
    return answer;
  }

  #replay(fault: UserAction): void {
    try {
      void this.#perform(fault);
    } catch (error) {
      // An incident that a recording names may not exist in another release.
      if (fault.kind !== 'acknowledge' || !(error instanceof HoldfastError)) throw error;
    }
  }

  #perform(fault: UserAction): Promise<unknown> {
    this.#onFault(fault);
    if (fault.kind === 'ask') return this.#ask(fault.node, fault.command, fault.user);
    if (fault.kind !== 'acknowledge') this.#injection.inject(fault);
    else
      this.incidentsOf(fault.node)?.acknowledge(fault.ids, { user: pageUser, node: this.world.node(fault.node).name });
    return Promise.resolve();
  }

  #ask(nodeId: number, command: Command, user?: string): Promise<unknown> {
    if (command.type === 'resource-add' && this.#recording.holdfastRecording > 1) this.#giveLoad(command);
    const answer = this.world.request(nodeId, command, user);
    // It may be refused, as it was when it was recorded.
    answer.catch(() => undefined);
    return answer;
  }

  /** A resource uses the memory that it is configured with, so that its node does not look empty. */
  #giveLoad({ sid: added, cpus, memoryMiB }: Extract<Command, { type: 'resource-add' }>): void {
    const memoryBytes = memoryMiB * bytesPerMiB;
    if (memoryBytes === 0 || this.world.loads.get(added) !== null) return;
    this.world.setServiceLoad(added, { maxCpus: cpus, maxMemoryBytes: memoryBytes, memoryBytes });
  }
}

/** Returns the part of a recording that ends at this time. */
export function cutAt(recording: Recording, endMs: number): Recording {
  return { ...recording, actions: recording.actions.filter(({ atMs }) => atMs <= endMs), endMs };
}
