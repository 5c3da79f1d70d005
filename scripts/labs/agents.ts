/** The agents of a lab cluster, asked through their sockets as `holdfast` does. */

import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { StatusReport } from '../../src/status/report.js';
import { until } from './command.js';

export interface Answer {
  /** The HTTP status; 0 if no answer came. */
  readonly code: number;
  readonly body: unknown;
  readonly tookMs: number;
}

export abstract class Agents {
  /** The node numbers. Number 1 is called node1. */
  readonly machines: readonly number[];

  /** The votes of all nodes and of a quorum device. */
  readonly #votes: number;

  constructor(size: number, deviceVotes = 0) {
    this.#votes = size + deviceVotes;
    this.machines = Array.from({ length: size }, (_, i) => i + 1);
  }

  /** The path of an agent's socket on this host. */
  protected abstract socketOf(node: number): string;

  /** Sends a request to a node's agent and resolves whatever comes of it. */
  ask(node: number, method: string, path: string, body?: object, limitMs = 25_000): Promise<Answer> {
    const startedMs = performance.now();
    const text = body === undefined ? '' : JSON.stringify(body);
    const headers =
      body === undefined ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) };
    const socketPath = this.socketOf(node);
    return new Promise((resolve) => {
      const end = (code: number, answer: unknown) =>
        resolve({ code, body: answer, tookMs: performance.now() - startedMs });
      const fail = (error: Error) => end(0, { error: error.message });
      const options = { socketPath, method, path, headers, agent: false, timeout: limitMs };
      const asked = request(options, (response) => {
        const parts: Buffer[] = [];
        response.on('data', (part: Buffer) => parts.push(part));
        response.on('error', fail);
        response.on('end', () => end(response.statusCode ?? 0, parsed(Buffer.concat(parts).toString())));
      });
      asked.on('error', fail);
      asked.on('timeout', () => asked.destroy(new Error(`no answer in ${limitMs} ms`)));
      asked.end(text);
    });
  }

  /** Makes a change and waits for its commit; asks again while the cluster says that nothing was done. */
  async change(node: number, path: string, body: object, limitMs = 20_000): Promise<void> {
    const deadline = performance.now() + limitMs;
    for (;;) {
      const { code, body: said } = await this.ask(node, 'POST', path, body);
      if (code === 200) return;
      if (performance.now() > deadline) throw new Error(`POST ${path} on node${node}: ${JSON.stringify(said)}`);
      await sleep(200);
    }
  }

  /** The status that a node's agent reports; null if it does not answer. */
  async status(node: number): Promise<StatusReport | null> {
    const { code, body } = await this.ask(node, 'GET', '/v1/status', undefined, 2_000);
    return code === 200 ? (body as StatusReport) : null;
  }

  statuses(): Promise<(StatusReport | null)[]> {
    return Promise.all(this.machines.map((node) => this.status(node)));
  }

  untilWhole(limitMs = 60_000): Promise<boolean> {
    return until('all nodes to be online', () => this.isWhole(), limitMs);
  }

  /**
   * Whether all agents are in one view and see all nodes online. A node that its fence devices are still switching gets no
   * services.
   */
  async isWhole(): Promise<boolean> {
    const all = await this.statuses();
    return all.every(
      (status) =>
        status !== null &&
        status.leader !== null &&
        status.epoch === all[0]?.epoch &&
        status.cluster.votes === this.#votes &&
        status.store.ok &&
        status.nodes.every(({ state, power }) => state === 'online' && !power),
    );
  }

  /**
   * The number of the node on which all agents say that a resource runs; null while they do not agree on one.
   * @param nodes those that are on
   */
  async runsOn(sid: string, machines = this.machines): Promise<number | null> {
    const statuses = await Promise.all(machines.map((node) => this.status(node)));
    const services = statuses.map((status) => status?.services.find((service) => service.sid === sid));
    const node = services[0]?.node ?? null;
    const agreed = services.every((service) => {
      return service?.state === 'started' && service.node === node && service.detail === null;
    });
    return agreed && node !== null ? numberOf(node) : null;
  }
}

/** The node's number in a node's name. */
export function numberOf(node: string): number {
  return Number(node.slice('node'.length));
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return { error: text.slice(0, 200) };
  }
}
