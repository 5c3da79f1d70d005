/** Lists the unmanaged VMs and containers of all nodes, and has each added by the node that has it. */

import * as z from 'zod';
import { HoldfastError } from '../core/errors.js';
import { isLive } from '../core/log/membership.js';
import { compareSids, compareText, typeOf } from '../core/names.js';
import type { HostGuest } from '../core/protocol/messages.js';
import { list } from '../core/text.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { ResourceAdd } from './changes/bodies.js';
import type { HostAccess } from './changes/planned-change.js';
import { type ControlledAgent, clusterOf, managerInputOf } from './controlled-agent.js';
import { knownNode } from './known-nodes.js';
import { reviewForwarded } from './review/secrets.js';

export interface UnmanagedGuest extends HostGuest {
  readonly node: string;
}

export interface GuestList {
  /** Sorted by name. One that is defined on several nodes has an entry for each. */
  readonly guests: readonly UnmanagedGuest[];
  /** The nodes whose guests are missing, each with the reason. */
  readonly unknown: readonly { readonly node: string; readonly reason: string }[];
}

const hostGuests = z.array(z.object({ sid: z.string(), title: z.string(), isRunning: z.boolean() }));

export class Guests {
  readonly #agent: ControlledAgent;
  readonly #drivers: ReadonlyMap<string, ResourceDriver>;
  readonly #hosts: HostAccess;

  constructor(agent: ControlledAgent, drivers: ReadonlyMap<string, ResourceDriver>, hosts: HostAccess) {
    this.#agent = agent;
    this.#drivers = drivers;
    this.#hosts = hosts;
  }

  /** Returns the unmanaged guests of this node. */
  async here(): Promise<HostGuest[]> {
    const all = await Promise.all([...this.#drivers.values()].map((driver) => driver.listGuests?.() ?? []));
    return all.flat().filter(({ sid }) => !Object.hasOwn(this.#agent.node.log.committed.services, sid));
  }

  /** Rejects with HF_NO_QUORUM without corosync. */
  async everywhere(): Promise<GuestList> {
    clusterOf(this.#agent);
    const guests: UnmanagedGuest[] = [];
    const unknown: GuestList['unknown'][number][] = [];
    for (const { node, answer } of await this.#hosts.forward({ kind: 'guests' })) {
      const found = hostGuests.safeParse(answer).data;
      if (found !== undefined) guests.push(...found.map((guest) => ({ ...guest, node })));
      else unknown.push({ node, reason: answer instanceof HoldfastError ? answer.message : silent });
    }
    return { guests: guests.sort((a, b) => compareSids(a.sid, b.sid) || compareText(a.node, b.node)), unknown };
  }

  /**
   * Makes or previews an addition on the node that has the guest. Only that node can read its definition, UEFI variables
   * and TPM state, and knows its disks.
   * @param here does that on this node
   */
  async add<Answer>(
    body: ResourceAdd,
    request: { readonly user: string | null; readonly isDryRun: boolean; readonly digest?: string },
    here: () => Promise<Answer>,
  ): Promise<Answer> {
    if (body.source !== undefined) {
      const { name, nodeId } = knownNode(this.#agent.node.log.committed, body.source);
      return nodeId === this.#agent.node.cluster?.selfId ? here() : this.#forward(name, body, request);
    }
    try {
      return await here();
    } catch (error) {
      const source = await this.#sourceAfter(error, body);
      if (source === null) throw error;
      return this.#forward(source, body, request);
    }
  }

  /** Returns the node that has a guest which this one has refused, and lacks; null if there is none. */
  async #sourceAfter(error: unknown, { sid, node }: ResourceAdd): Promise<string | null> {
    const driver = this.#drivers.get(typeOf(sid));
    if (!(error instanceof HoldfastError) || finalCodes.includes(error.code)) return null;
    if (driver?.listGuests === undefined) return null;
    if ((await driver.listGuests().catch(() => [])).some((each) => each.sid === sid)) return null;
    const { guests, unknown } = await this.everywhere();
    const copies = guests.filter((each) => each.sid === sid);
    const running = copies.filter(({ isRunning }) => isRunning);
    if (running.length === 0 && unknown.length > 0) {
      const unasked = `the guests of ${list(unknown.map((each) => each.node))} are unknown`;
      if (copies.length === 0) throw new HoldfastError(error.code, `${unasked}, and ${error.message}`);
      const cause = `${sid} was not added, because ${unasked}, and it may be running there`;
      throw new HoldfastError('HF_CONFLICT', `${cause}: if it is not, name the node with the right copy in --source`);
    }
    // The copy that runs has the current definition. Among others, the choice could start it from old data.
    const candidates = (running.length > 0 ? running : copies).map((each) => each.node);
    if (candidates.length <= 1) return candidates[0] ?? null;
    if (running.length === 0 && node !== undefined && candidates.includes(node)) return node;
    const cause = `${sid} was not added, because it ${running.length > 0 ? 'runs' : 'is defined'} on ${list(candidates)}`;
    throw new HoldfastError('HF_CONFLICT', `${cause}: name the node with the right one in --source`);
  }

  async #forward<Answer>(node: string, body: ResourceAdd, request: Parameters<Guests['add']>[1]): Promise<Answer> {
    this.#refuseSilent(node, body.sid);
    reviewForwarded(this.#agent.node, body);
    const sent = { kind: 'add', node, body: JSON.stringify({ ...body, source: node }), ...request } as const;
    const [{ answer = null } = {}] = await this.#hosts.forward(sent);
    if (answer instanceof HoldfastError) throw new HoldfastError(answer.code, `on ${node}: ${answer.message}`);
    // The other agent has built it with the same code as this one would.
    if (answer !== null) return answer as Answer;
    if (request.isDryRun) throw new HoldfastError('HF_BUSY', `${node} has not answered about ${body.sid}: try again`);
    const cause = `${body.sid} may or may not have been added, because ${node} has not answered`;
    throw new HoldfastError('HF_OUTCOME_UNKNOWN', `${cause}: check before you retry`);
  }

  #refuseSilent(node: string, sid: string): void {
    const { peers, selfId } = clusterOf(this.#agent);
    const peer = peers.get(knownNode(this.#agent.node.log.committed, node).nodeId);
    if (!peer?.heartbeat || !isLive(peer, selfId, managerInputOf(this.#agent).nowMs))
      throw new HoldfastError(
        'HF_CONFLICT',
        `${sid} was not added, because ${node} is unreachable: bring it back first`,
      );
  }
}

const silent = 'its agent is unreachable, too old, or has not answered in time';
/** Another node would answer the same, or the resource may exist by now. */
const finalCodes: readonly string[] = ['HF_EXISTS', 'HF_NO_QUORUM', 'HF_OUTCOME_UNKNOWN', 'HF_PREVIEW_OUTDATED'];
