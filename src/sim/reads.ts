/**
 * A user who watches the cluster on one node: reads the status, has resources explained, and previews changes. No read
 * may throw or change the cluster state, whatever state the agent is in.
 */

import { LocalControl } from '../control/local-control.js';
import { assert, HoldfastError } from '../core/errors.js';
import { finished } from '../core/explain/forecast.js';
import { previewCommands } from '../core/explain/preview.js';
import type { Spread } from '../core/explain/spreading.js';
import { whyNotSetAside } from '../core/node/set-aside.js';
import type { ClusterState, Command } from '../core/state/cluster-state.js';
import { fingerprintSteps } from '../core/state/configured.js';
import {
  allowedValues,
  clusterOptions,
  parseValue,
  resourceSettings,
  type Setting,
  showValue,
} from '../core/state/settings.js';
import type { HostedAgent } from './world/agent.js';
import type { SimNode } from './world/node.js';
import { reportsOf } from './world/reports.js';
import type { World } from './world/world.js';

const pollMs = 400;
/** Reads are expensive. Unless the log or the ring has changed, the next ones wait this long. */
const idleMs = 8_000;
/** What a missing value leaves in a sentence. */
const garbled = /"[^"]*(\bundefined\b|\bNaN\b|\[object |\bnode null\b)[^"]*"/;

export class Watchers {
  readonly #world: World;
  /** By node id, until when a user watches there. */
  readonly #untilMs = new Map<number, number>();

  constructor(world: World) {
    this.#world = world;
  }

  watch(nodeId: number, whileMs: number): void {
    const world = this.#world;
    const isNew = !this.#untilMs.has(nodeId);
    this.#untilMs.set(nodeId, Math.max(this.#untilMs.get(nodeId) ?? 0, world.nowMs + whileMs));
    let last = { seen: '', atMs: 0 };
    const poll = (): void => {
      const node = world.node(nodeId);
      const seen = `${node.commitIndex} ${node.corosync.ring?.members.length}`;
      if (seen !== last.seen || world.nowMs - last.atMs >= idleMs) {
        last = { seen, atMs: world.nowMs };
        this.#read(node, (agent) => everything(node, agent));
      }
      if (world.nowMs < (this.#untilMs.get(nodeId) ?? 0)) world.after(pollMs, poll);
      else this.#untilMs.delete(nodeId);
    };
    if (isNew) poll();
  }

  /** Those who watch make a dry run of each change. */
  preview(command: Command): void {
    for (const nodeId of this.#untilMs.keys()) this.#read(this.#world.node(nodeId), (agent) => dryRun(agent, command));
  }

  #read({ agent, agentIsStuck, name }: SimNode, read: (agent: HostedAgent) => unknown): void {
    if (agent === null || agentIsStuck) return;
    const before = JSON.stringify(agent.node.log.committed);
    try {
      const [sentence] = garbled.exec(JSON.stringify(read(agent))) ?? [];
      assert(sentence === undefined, `it answers ${sentence}`);
      assert(JSON.stringify(agent.node.log.committed) === before, 'it has changed the cluster state');
    } catch (error) {
      const why = error instanceof Error ? error.stack : error;
      this.#world.invariants.violate('agent-failed', `a read on ${name} has failed: ${why}`);
    }
  }
}

function everything(host: SimNode, agent: HostedAgent): unknown[] {
  const { drivers, clock } = host;
  const { node } = agent;
  const { services, nodes } = node.log.committed;
  const control = new LocalControl(agent, drivers, reportsOf(host, agent));
  const reads: (() => unknown)[] = [
    control.reports.status,
    control.reports.timing,
    () => control.tasks(),
    () => [control.rules(), control.groups(), control.options(), control.channelNames(), control.disks()],
    () => checkSpelling(resourceSettings, control.resources()),
    () => checkSpelling(clusterOptions, [control.options()]),
    () => control.clusterShutdown(),
    () => control.rollingReboot(),
    () => control.forcedQuorumPlan(),
    () => node.cluster && whyNotSetAside(node.cluster, clock.bootMs()),
    () => checkFingerprint(node.log.committed),
    () => control.work.previewShutdown('poweroff'),
    () => checked(control.work.spread(node.log.record.commitIndex % 2 === 0)),
    ...Object.keys(services).map((sid) => () => control.work.explain(sid)),
    ...Object.values(nodes).map((each) => () => control.work.loss(each.name)),
  ];
  return reads.map((read) => {
    try {
      return read();
    } catch (error) {
      if (error instanceof HoldfastError && error.code !== 'HF_INTERNAL') return error.message;
      throw error;
    }
  });
}

/** `holdfast config` prints settings so that they can be typed again. */
function checkSpelling(table: Readonly<Record<string, Setting>>, configured: readonly object[]): void {
  for (const [name, row] of Object.entries(table)) {
    for (const text of new Set(configured.map((each) => showValue(Reflect.get(each, name) ?? row.default)))) {
      const parsed = parseValue(row, text);
      assert(showValue(parsed) === text, `${name} is shown as '${text}', but must be ${allowedValues(row)}`);
    }
  }
}

/** The history of configurations caches a hash for each record, so no record may ever change. */
function checkFingerprint(state: ClusterState): void {
  const [cached, fresh] = [state, structuredClone(state)].map((each) => finished(fingerprintSteps(each)));
  assert(cached === fresh, 'the fingerprint of the configuration is out of date');
}

function checked(spread: Spread): Spread {
  const moved = spread.moves.flatMap(({ sids }) => sids);
  assert(new Set(moved).size === moved.length, 'rebalancing would move a resource twice');
  assert(
    spread.moves.every(({ from, to }) => from !== to),
    'rebalancing would move a resource to its own node',
  );
  const gained = spread.nodes.reduce((sum, { before, after }) => sum + after - before, 0);
  assert(gained === 0, 'rebalancing would change the number of resources');
  return spread;
}

function dryRun(agent: HostedAgent, command: Command): unknown {
  const input = agent.managerInput();
  if (input === null || command.type === 'quorum-forced') return null;
  return previewCommands(input, [[command]]);
}
