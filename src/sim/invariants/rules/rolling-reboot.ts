/**
 * Checks each reboot that a rolling reboot asks of a host, and what the run leaves behind. The checker follows the
 * commands of the true log by itself, and takes all other facts from the simulated hosts.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import type { RebootRequest } from '../../../core/state/rolling-reboot.js';
import type { SimNode } from '../../world/node.js';
import type { RebootEvent } from '../../world/options.js';
import type { World } from '../../world/world.js';
import type { Conditions } from '../conditions.js';
import type { Pleas } from '../excuses.js';
import { Spans } from '../spans.js';
import type { Verdict } from '../verdict.js';

/** A node that has heard nothing of the others for this long must not act on what it knew before. */
const newsMs = 10_000;
/** The ok-to-stop hooks are asked every 15 s. */
const refusalMs = 20_000;
/** The loss of a node shows within this time, and that of the quorum device within twice as long. */
const lossMs = 20_000;

interface Run extends Pick<RebootRequest, 'acceptedRestarts'> {
  isPaused: boolean;
  /** The node whose turn has begun, and the configuration at that time. */
  turn: { readonly nodeId: number; readonly configurationIndex: number } | null;
  /** The log lets that node reboot, unless the run is paused. */
  isGranted: boolean;
  /** By node, the boot that has rebooted for this run. */
  readonly rebooted: Map<number, string>;
}

export class RebootChecker {
  /** The names of the nodes that have rebooted for any run, in order. */
  readonly reboots: string[] = [];
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  readonly #pleasOf: (sid: string) => Pleas;
  /** Its ok-to-stop hook says no. */
  readonly #refusing: Spans<number>;
  #run: Run | null = null;
  /** By node, the entry that has last taken back its permission to reboot. */
  readonly #withdrawn = new Map<number, { readonly index: number; readonly atMs: number; readonly run: Run }>();
  /** The hosts that have rebooted and are not back, each with its boot count then. An operator may give up on them. */
  readonly #down = new Map<SimNode, number>();
  /** The nodes whose maintenance a run has begun. */
  readonly #heldIds = new Set<number>();
  #maintainedIds: readonly number[] = [];
  /** The nodes that have not run their after-run hooks since the last run has ended. */
  readonly #uncleanIds = new Set<number>();
  #forcedIndex: number | undefined;

  constructor(world: World, conditions: Conditions, verdict: Verdict, pleasOf: (sid: string) => Pleas) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#pleasOf = pleasOf;
    this.#refusing = new Spans(world);
  }

  /** Call this every two seconds, and after each fault. */
  sample(): void {
    const { nodes, state } = this.#world;
    for (const { nodeId, rebootHost } of nodes) this.#refusing.note(nodeId, rebootHost.refusal != null);
    for (const [host, boots] of this.#down) {
      if (!nodes.includes(host) || (host.boots > boots && host.agent !== null)) this.#down.delete(host);
    }
    if (state.forcedIndex !== this.#forcedIndex) this.#adoptForcedLog();
  }

  /** An operator has made another log the truth, which may lack any of the commands so far. */
  #adoptForcedLog(): void {
    const { forcedIndex, rollingReboot: record, configurationIndex } = this.#world.state;
    this.#forcedIndex = forcedIndex;
    for (const each of [this.#down, this.#heldIds, this.#uncleanIds, this.#withdrawn]) each.clear();
    this.#noteMaintenance();
    this.#run = null;
    if (record === undefined || record.phase === 'done' || record.phase === 'cancelled') return;
    const { acceptedRestarts, nodeIds, position, phase, pause, ownsMaintenance } = record;
    const nodeId = phase === 'waiting' && !ownsMaintenance ? undefined : nodeIds[position];
    const turn = nodeId === undefined ? null : { nodeId, configurationIndex };
    const isGranted = phase === 'rebooting';
    this.#run = { acceptedRestarts, isPaused: pause !== null, turn, isGranted, rebooted: new Map() };
  }

  // ---- the log ----

  noteCommit(entry: Entry): void {
    this.sample();
    const [run, permittedId] = [this.#run, this.#permittedId];
    this.#follow(entry);
    if (run !== null && permittedId !== undefined && this.#permittedId !== permittedId)
      this.#withdrawn.set(permittedId, { index: entry.index, atMs: this.#world.nowMs, run });
    this.#checkMaintenance(entry);
  }

  get #permittedId(): number | undefined {
    const run = this.#run;
    return run?.isGranted && !run.isPaused ? run.turn?.nodeId : undefined;
  }

  #follow({ command }: Entry): void {
    if (command.type === 'rolling-reboot-start') {
      const { acceptedRestarts } = command;
      this.#run = { acceptedRestarts, isPaused: false, turn: null, isGranted: false, rebooted: new Map() };
    }
    const run = this.#run;
    if (run === null) return;
    switch (command.type) {
      case 'rolling-reboot-pause':
      case 'rolling-reboot-halt':
      case 'disarm':
      case 'cluster-shutdown':
        run.isPaused = true;
        break;
      case 'rolling-reboot-resume':
        run.isPaused = false;
        if (!command.skips) break;
        Object.assign(run, { turn: null, isGranted: false });
        this.#down.clear();
        break;
      case 'rolling-reboot-cancel':
        this.#down.clear();
        this.#end();
        break;
      case 'rolling-reboot-step': {
        const { completed, nodeId } = command;
        const { configurationIndex } = this.#world.state;
        run.isGranted = completed === 'preparing';
        if (completed === 'waiting' && nodeId !== null) run.turn = { nodeId, configurationIndex };
        if (completed === 'checking') run.turn = null;
        if (completed === 'refilling') this.#end();
        break;
      }
    }
  }

  #end(): void {
    this.#run = null;
    for (const { nodeId, state } of Object.values(this.#world.state.nodes))
      if (state !== 'gone') this.#uncleanIds.add(nodeId);
  }

  #noteMaintenance(): void {
    const nodes = Object.values(this.#world.state.nodes);
    this.#maintainedIds = nodes.flatMap(({ nodeId, maintenance }) => (maintenance ? nodeId : []));
  }

  #checkMaintenance({ command }: Entry): void {
    const before = this.#maintainedIds;
    this.#noteMaintenance();
    if (command.type === 'node-maintenance') this.#heldIds.delete(command.nodeId);
    if (command.type === 'rolling-reboot-step')
      for (const nodeId of this.#maintainedIds) if (!before.includes(nodeId)) this.#heldIds.add(nodeId);
    for (const nodeId of this.#heldIds) {
      if (nodeId === this.#run?.turn?.nodeId) continue;
      this.#verdict.exercised.add('reboot-leaves-maintenance');
      if (!this.#maintainedIds.includes(nodeId)) this.#heldIds.delete(nodeId);
      else if (this.#world.state.rollingReboot?.leftIds.includes(nodeId) !== true) {
        const text = `the turn of ${this.#conditions.names([nodeId])} is over, and it stays in maintenance unannounced`;
        this.#verdict.alarm('reboot-leaves-maintenance', text);
      }
    }
  }

  /** Returns what the run says to a restart of this VM on that node; null unless it is evacuating the node. */
  consentTo(
    sid: string,
    nodeId: number | null,
  ): { readonly isAccepted: boolean; readonly isAsPlanned: boolean } | null {
    const run = this.#run;
    if (run?.turn == null || run.turn.nodeId !== nodeId) return null;
    return {
      isAccepted: run.acceptedRestarts === 'all' || run.acceptedRestarts.includes(sid),
      // Otherwise an operator has had a hand in the move.
      isAsPlanned: this.#heldIds.has(nodeId) && run.turn.configurationIndex === this.#world.state.configurationIndex,
    };
  }

  // ---- the hosts ----

  noteEvent({ nodeId, bootId, what }: RebootEvent): void {
    const host = this.#world.node(nodeId);
    // A host that was replaced is no longer part of the cluster.
    if (host.bootId !== bootId) return;
    this.sample();
    if (what === 'cleaned') {
      if (this.#uncleanIds.delete(nodeId)) this.#verdict.exercised.add('reboot-not-cleaned');
      return;
    }
    this.reboots.push(host.name);
    this.#checkHarm(host);
    // Two logs may each have a run.
    if (!this.#world.invariants.hasForked) this.#checkTurn(host);
  }

  #checkTurn(host: SimNode): void {
    const { nodeId, name, bootId, boots } = host;
    const verdict = this.#verdict;
    for (const rule of ['reboot-unpermitted', 'reboot-repeated', 'reboot-overlaps'] as const)
      verdict.exercised.add(rule);
    const isPermitted = this.#permittedId === nodeId;
    const run = isPermitted ? this.#run : this.#runBeforeNews(host);
    if (run === null) verdict.alarm('reboot-unpermitted', `${name} reboots, although the log does not let it`);
    // The next agent of a boot that has not gone down yet may ask again.
    if ((run?.rebooted.get(nodeId) ?? bootId) !== bootId)
      verdict.alarm('reboot-repeated', `${name} reboots for the second time in one run`);
    run?.rebooted.set(nodeId, bootId);
    const other = [...this.#down.keys()].find((each) => each !== host);
    if (other !== undefined) verdict.alarm('reboot-overlaps', `${name} reboots while ${other.name} is not back yet`);
    // An operator who has ended the turn was told that the reboot may have begun.
    if (run === this.#run && run?.turn?.nodeId === nodeId) this.#down.set(host, boots);
  }

  /** Returns the run whose permission the node has had, if it cannot know yet that the permission has ended. */
  #runBeforeNews({ nodeId, agent, isDelayed }: SimNode): Run | null {
    const withdrawal = this.#withdrawn.get(nodeId);
    const record = agent?.node.log.record;
    if (withdrawal === undefined || record === undefined) return null;
    const hasEntry = record.snapshot.index + record.entries.length >= withdrawal.index;
    // The clocks of a node that was paused have not seen the time pass.
    return !hasEntry && (isDelayed || this.#world.nowMs - withdrawal.atMs <= newsMs) ? withdrawal.run : null;
  }

  #checkHarm(host: SimNode): void {
    const { nodeId, name } = host;
    const alarm = (text: string, pleas?: Pleas): void =>
      this.#verdict.alarm('reboot-harms', `${name} reboots, although ${text}`, pleas);
    this.#verdict.exercised.add('reboot-harms');
    for (const sid of this.#managedOn(host)) alarm(`${sid} runs there`, this.#pleasOf(sid));
    if (this.#refusing.hasHeld(nodeId, refusalMs)) alarm('its ok-to-stop hook says no');
    const { present, aside, voted } = this.#conditions;
    const counts = (id: number): boolean => present.heldWithin(id, lossMs) || aside.heldWithin(id, lossMs);
    const quorums = this.#conditions.quorums(
      (id) => id !== nodeId && counts(id),
      () => true,
      (id) => voted.heldWithin(id, 2 * lossMs),
    );
    const busy = this.#world.nodes.find((each) => each !== host && counts(each.nodeId) && this.#managedOn(each).length);
    if (quorums.length === 0 && busy !== undefined && !host.isDelayed) alarm(`${busy.name} has no quorum without it`);
  }

  /** What a user has started by hand may not have been found yet. */
  #managedOn({ running, runningByHand }: SimNode): string[] {
    const { services, disarm } = this.#world.state;
    const isManaged = (sid: string): boolean => (services[sid]?.state ?? 'ignored') !== 'ignored';
    return disarm === null ? [...running].filter((sid) => isManaged(sid) && !runningByHand.has(sid)) : [];
  }

  /** Call this when the cluster has settled, or has had the time for that. */
  conclude(): void {
    this.sample();
    if (this.#uncleanIds.size === 0 || this.#run !== null || this.#world.invariants.hasForked) return;
    const names = this.#conditions.names([...this.#uncleanIds]);
    this.#verdict.alarm('reboot-not-cleaned', `the run has ended, and the after-run hooks have not run on ${names}`);
  }
}
