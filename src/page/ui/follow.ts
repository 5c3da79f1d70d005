/** Polls the agent for what every screen needs. */

import { useEffect, useMemo, useState } from 'react';
import type { Reads } from '../../api/answers.js';
import type { AgentEvent, StatusReport } from '../../status/report.js';
import { type Outage, withOutagesOf } from '../live-history.js';
import { type Connection, get } from './host.js';

export interface Cluster {
  readonly status: StatusReport;
  /** The user is root or in the admin group. */
  readonly isAdmin: boolean;
  readonly rules: Reads['/v1/rules']['rules'];
  readonly groups: Reads['/v1/groups']['groups'];
  readonly tasks: Reads['/v1/tasks']['tasks'];
  /** Oldest first. */
  readonly events: readonly AgentEvent[];
  readonly outages: readonly Outage[];
}

export interface Silence {
  readonly ageMs: number;
  /** The reason, with its remedy. */
  readonly why: string;
}

interface Known {
  /** Null until the first answer. */
  readonly cluster: Cluster | null;
  /** Null while the cluster is current. */
  readonly silence: Silence | null;
}

/** A state that is older than this is not shown as current. */
const freshMs = 5_000;
const mostEvents = 2_048;

/** @param run the simulator's; what was known of another one is forgotten */
export function useFollowing(connection: Connection, run: number): Known & { readonly refresh: () => Promise<void> } {
  const [known, setKnown] = useState<Known>({ cluster: null, silence: null });
  // biome-ignore lint/correctness/useExhaustiveDependencies: another run needs another follower
  const follower = useMemo(() => new Follower(connection, setKnown), [connection, run]);
  useEffect(() => follower.start(), [follower]);
  return { ...known, refresh: follower.poll };
}

class Follower {
  readonly #connection: Connection;
  #show: (known: Known) => void;
  #cluster: Cluster | null = null;
  #agent = '';
  /** By the wall clock, which keeps running while the computer sleeps. */
  #heardMs = Date.now();
  /** Why the last poll failed. */
  #failure: string | null = null;
  #polled = Promise.resolve();

  constructor(connection: Connection, show: (known: Known) => void) {
    this.#connection = connection;
    this.#show = show;
  }

  /** Returns the function that ends it. */
  start(): () => void {
    let isOn = true;
    const follow = async (): Promise<void> => {
      while (isOn) {
        await this.poll();
        await new Promise((resolve) => setTimeout(resolve, this.#connection.pollMs));
      }
    };
    void follow();
    const timer = setInterval(() => this.#showAge(), 1_000);
    return () => {
      isOn = false;
      this.#show = () => undefined;
      clearInterval(timer);
    };
  }

  /** Polls in turn, so that no event is processed twice and no older answer replaces a newer one. */
  readonly poll = (): Promise<void> => {
    this.#polled = this.#polled
      .then(() => this.#read())
      .catch(({ message }: Error) => {
        this.#failure = message;
        this.#showAge();
      });
    return this.#polled;
  };

  async #read(): Promise<void> {
    const connection = this.#connection;
    const earlier = this.#cluster?.events ?? [];
    const [status, { isAdmin }, { rules }, { groups }, { tasks }, news] = await Promise.all([
      get(connection, '/v1/status'),
      get(connection, '/v1/access'),
      get(connection, '/v1/rules'),
      get(connection, '/v1/groups'),
      get(connection, '/v1/tasks'),
      get(connection, '/v1/history', '', `after=${earlier.at(-1)?.number ?? 0}`),
    ]);
    // A new agent process numbers its events from the start.
    const isSame = news.agent === this.#agent || earlier.length === 0;
    const events = isSame ? [...earlier, ...news.events] : (await get(connection, '/v1/history')).events;
    const outages = withOutagesOf(status, this.#cluster?.outages ?? []);
    this.#cluster = { status, isAdmin, rules, groups, tasks, events: events.slice(-mostEvents), outages };
    [this.#agent, this.#heardMs, this.#failure] = [news.agent, Date.now(), null];
    this.#show({ cluster: this.#cluster, silence: null });
  }

  #showAge(): void {
    const ageMs = Date.now() - this.#heardMs;
    if (this.#failure === null && ageMs < freshMs) return;
    const why = this.#failure ?? 'The node may be down or unreachable, or its agent is slow to answer.';
    this.#show({ cluster: this.#cluster, silence: { ageMs, why } });
  }
}
