/** Asks a simulated agent what the page asks a live one. No question may change the run, or a replay would differ. */

import type { LocalControl, Reports } from '../../control/local-control.js';
import { HoldfastError } from '../../core/errors.js';
import type { LocalNode } from '../../core/node/local-node.js';
import type { HostedAgent } from '../../sim/world/agent.js';
import type { SimNode } from '../../sim/world/node.js';
import { reportInputOf, reportsOf } from '../../sim/world/reports.js';
import type { World } from '../../sim/world/world.js';
import { LossForecast } from '../../status/losses.js';
import type { LossReport } from '../../status/report.js';
import { statusReport } from '../../status/status.js';
import type { Answers } from '../account.js';

/** A forecast takes long in a large cluster, so it is kept for this long while nothing is committed. */
const forecastMs = 10_000;

/** Returns the leader, or else the node with an agent that is in the largest ring. */
export function bestInformed(world: World): SimNode | undefined {
  const size = ({ corosync }: SimNode): number => corosync.ring?.members.length ?? 0;
  return world.leader() ?? world.nodes.filter(({ agent }) => agent !== null).sort((a, b) => size(b) - size(a))[0];
}

export class SimulatedAnswers {
  #losses = { agent: null as HostedAgent | null, forecast: new LossForecast() };
  readonly #forecasts = new Map<string, { readonly index: number; readonly atMs: number; readonly loss: LossReport }>();

  reportsOf(host: SimNode, agent: HostedAgent): Reports {
    const status = () => {
      const input = { ...reportInputOf(host, agent), node: detached(agent.node) };
      // Each agent has its own clock.
      if (this.#losses.agent !== agent) this.#losses = { agent, forecast: new LossForecast() };
      const { forecast } = this.#losses;
      forecast.advance(input.node, input.nowMs);
      return statusReport({ ...input, losses: forecast.losses });
    };
    return { ...reportsOf(host, agent), status };
  }

  /** @param nodes those whose loss to forecast */
  of(control: LocalControl, nodes: readonly string[], nowMs: number): Answers {
    const status = control.reports.status();
    const losses = [...new Set(nodes)].flatMap((node) => this.#lossOf(control, node, status.commitIndex, nowMs));
    return { status, rules: control.rules(), groups: control.groups(), tasks: control.tasks(status), losses };
  }

  #lossOf(control: LocalControl, node: string, index: number, nowMs: number): LossReport[] {
    const known = this.#forecasts.get(node);
    if (known?.index === index && nowMs - known.atMs < forecastMs) return [known.loss];
    try {
      const loss = control.work.loss(node);
      this.#forecasts.set(node, { index, atMs: nowMs, loss });
      return [loss];
    } catch (error) {
      if (error instanceof HoldfastError) return [];
      throw error;
    }
  }
}

/** The status runs the manager's code, which starts timers in the leader's state. */
function detached(node: LocalNode): LocalNode {
  const { cluster } = node;
  return {
    ...node,
    cluster: cluster && { ...cluster, manager: { ...cluster.manager, leader: cluster.manager.leader.copy() } },
  };
}
