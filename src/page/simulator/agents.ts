/**
 * Answers the page's requests through the routes of a simulated agent. A read must not change the run, and a change must
 * be in its recording, or a replay would differ.
 */

import { createChanges } from '../../api/agent-access.js';
import { change, findRoute, parseQuery } from '../../api/dispatch.js';
import { type HostAccess, noHosts } from '../../control/changes/planned-change.js';
import type { ControlledAgent } from '../../control/controlled-agent.js';
import { LocalControl } from '../../control/local-control.js';
import { AssertionError, HoldfastError } from '../../core/errors.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import { pageUser, type RecordedRun } from '../../sim/recording.js';
import type { HostedAgent } from '../../sim/world/agent.js';
import type { SimNode } from '../../sim/world/node.js';
import type { LossReport, StatusReport } from '../../status/report.js';
import type { PageRequest } from './messages.js';
import { simulatedReports, simulatedTypes } from './reports.js';

/** A forecast takes long in a large cluster, so it is kept for this long while nothing is committed. */
const forecastMs = 10_000;

export class SimulatedAgents {
  readonly #run: RecordedRun;
  readonly #controls = new WeakMap<HostedAgent, LocalControl>();
  readonly #forecasts = new Map<string, { readonly index: number; readonly atMs: number; readonly loss: LossReport }>();
  /** Planned commands wait here, because the run must not be changed in the middle of a time slice. */
  readonly #planned: (() => void)[] = [];

  constructor(run: RecordedRun) {
    this.#run = run;
  }

  /** Passes the planned commands to their agents. Call it between two time slices. */
  submit(): void {
    for (const submit of this.#planned.splice(0)) submit();
  }

  /** Call it between two time slices. Rejects as an agent does. */
  async answer({ method, path: url, body = {} }: PageRequest): Promise<unknown> {
    const [path = '', queryText = ''] = url.split('?', 2);
    const { route, name } = findRoute(method, path);
    const query = parseQuery(route, queryText);
    const control = this.#bestInformed();
    if (control === null)
      throw new HoldfastError('HF_UNREACHABLE', 'no agent is running: power on a node, or start its agent');
    const { signal } = new AbortController();
    const changes = createChanges(control, rethrow)(signal);
    if ('read' in route) return route.read(control, name, query, true, signal);
    if ('ask' in route) return route.ask(control, changes, name);
    if ('events' in route) return notHere();
    // As on a socket, a field without a value does not arrive.
    const sent: unknown = JSON.parse(JSON.stringify(body));
    if ('act' in route) return route.act(sent, control, changes, pageUser, query);
    return change(control, changes, route, { name, query, body: sent, user: pageUser });
  }

  /** Returns null if no agent is running. */
  status(): StatusReport | null {
    return this.#bestInformed()?.reports.status() ?? null;
  }

  /** Leaves out the nodes for which there is no forecast. */
  losses(nodes: readonly string[]): LossReport[] {
    const control = this.#bestInformed();
    return control === null ? [] : nodes.flatMap((node) => this.#lossOf(control, node));
  }

  #lossOf(control: LocalControl, node: string): LossReport[] {
    const { nowMs, trueLog } = this.#run.world;
    const known = this.#forecasts.get(node);
    if (known?.index === trueLog.length && nowMs - known.atMs < forecastMs) return [known.loss];
    try {
      const loss = control.work.loss(node);
      this.#forecasts.set(node, { index: trueLog.length, atMs: nowMs, loss });
      return [loss];
    } catch (error) {
      if (error instanceof HoldfastError) return [];
      throw error;
    }
  }

  /** Returns the control of the leader, or else of the agent in the largest ring; null if no agent is running. */
  #bestInformed(): LocalControl | null {
    const { world } = this.#run;
    const size = ({ corosync }: SimNode): number => corosync.ring?.members.length ?? 0;
    const running = world.nodes.filter(({ agent }) => agent !== null);
    const node = world.leader() ?? running.sort((a, b) => size(b) - size(a) || b.commitIndex - a.commitIndex)[0];
    return node === undefined ? null : this.#controlOf(node);
  }

  #controlOf(node: SimNode): LocalControl | null {
    const { agent } = node;
    if (agent === null) return null;
    const control =
      this.#controls.get(agent) ??
      new LocalControl(
        this.#recorded(node, agent),
        drivers,
        simulatedReports(this.#run, node, agent),
        null,
        this.#hostsOf(node),
      );
    this.#controls.set(agent, control);
    return control;
  }

  /** Asks the other agents directly, because their messages would change the run. */
  #hostsOf(from: SimNode): HostAccess {
    const { nodes, network } = this.#run.world;
    const isLinked = ({ nodeId }: SimNode): boolean =>
      nodeId === from.nodeId || (network.isLinked(from.nodeId, nodeId) && network.isLinked(nodeId, from.nodeId));
    return {
      ...noHosts,
      forward: (request) => {
        const wanted = 'node' in request ? request.node : null;
        const asked = nodes.filter(({ name }) => wanted === null || name === wanted);
        return Promise.all(
          asked.map(async (node) => {
            const control = isLinked(node) ? this.#controlOf(node) : null;
            return { node: node.name, answer: (await control?.serve(request).catch(refusalOnly)) ?? null };
          }),
        );
      },
    };
  }

  /** Returns the agent as one that changes nothing outside the recording. */
  #recorded({ nodeId }: SimNode, agent: HostedAgent): ControlledAgent {
    return {
      node: agent.node,
      checks: agent.checks,
      fenceDevices: agent.fenceDevices,
      tasks: agent.tasks,
      get revision() {
        return agent.revision;
      },
      get connected() {
        return agent.connected;
      },
      get failedStarts() {
        return agent.failedStarts;
      },
      managerInput: () => {
        const input = agent.managerInput();
        return input && { ...input, leader: input.leader.copy() };
      },
      request: async (command) => {
        const answer = await new Promise((resolve, reject) => {
          this.#planned.push(() => {
            try {
              resolve(this.#run.act({ kind: 'ask', node: nodeId, command, user: pageUser }));
            } catch (error) {
              reject(error);
            }
          });
        });
        return Number(answer);
      },
      whyTooNew: (command) => agent.whyTooNew(command),
      subscribe: (listener) => agent.subscribe(listener),
      decisions: (limit) => agent.decisions(limit),
      eventsAfter: (number) => agent.eventsAfter(number),
      prepareShutdown: notHere,
      setAside: notHere,
    };
  }
}

function refusalOnly(error: unknown): HoldfastError {
  return error instanceof HoldfastError ? error : rethrow(error);
}

function rethrow(error: unknown): never {
  throw error;
}

function notHere(): never {
  throw new AssertionError('the simulator does not support this request');
}

/** Every VM and container can be added, wherever it is. */
const drivers: ReadonlyMap<string, ResourceDriver> = new Map(
  simulatedTypes.map((type) => [
    type,
    { type, validate: async () => undefined, run: notHere, monitorIntervalMs: notHere },
  ]),
);
