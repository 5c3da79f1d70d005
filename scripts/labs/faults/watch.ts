/** What happens in a cluster of any size while faults last: resets, interrupted services and the leases of all nodes. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { StatusReport } from '../../../src/status/report.js';
import { numberOf } from '../agents.js';
import type { Lab } from '../cluster/lab.js';
import { ResourceRecord, Watchdogs } from '../cluster/records.js';
import { until } from '../command.js';
import { doubleRunsOf } from '../runner/double-runs.js';
import type { Incident } from './verdict.js';

/** Corosync's default times, and the default bound. Lost nodes boot again after a while, as real ones do. */
export const defaultTimes = { TOKEN: '3000', COEF: '650', PING: '0', BOUND: '60000', BOOT_DELAY_MS: '10000' };
const sampleMs = 1_000;
/** On a busy host, a process may give its last sign of life this long before it is killed. */
const lastSignMs = 500;

export class Watch {
  /** What remained of the lease, for each node that ran services. */
  readonly leases: (Incident & { readonly leaseMs: number })[] = [];
  readonly watchdogs: Watchdogs;
  readonly #services: readonly { readonly sid: string; readonly record: ResourceRecord }[];
  #isEnding = false;
  #sampling: Promise<unknown> = Promise.resolve();

  constructor(
    readonly lab: Lab,
    sids: readonly string[],
    readonly nowMs: () => number,
  ) {
    this.watchdogs = new Watchdogs(lab);
    this.#services = sids.map((sid) => ({
      sid,
      record: new ResourceRecord(lab.shared(`${sid.slice('ocf:'.length)}.log`)),
    }));
  }

  start(): void {
    this.#sampling = Promise.all(this.lab.machines.map((node) => this.#sample(node)));
  }

  async stop(): Promise<void> {
    this.#isEnding = true;
    await this.#sampling;
  }

  /** The ends of all processes that were followed by another one of the same service, which began at `againMs`. */
  interruptions(): (Incident & { readonly sid: string; readonly againMs: number })[] {
    return this.#services.flatMap(({ sid, record }) =>
      record.instances().flatMap(({ node, toMs, stopped }, i, all) => {
        const next = all[i + 1];
        const atMs = stopped ? toMs : toMs + lastSignMs;
        return next === undefined ? [] : [{ sid, node: numberOf(node), atMs, againMs: next.fromMs }];
      }),
    );
  }

  doubleRuns(): string[] {
    return doubleRunsOf(this.#services.map(({ sid, record }) => [sid, record]));
  }

  untilAllRun(limitMs: number): Promise<boolean> {
    const look = () => this.#services.every(({ record }) => record.running(this.nowMs()) !== null);
    return until('all services to run', look, limitMs);
  }

  async #sample(node: number): Promise<void> {
    while (!this.#isEnding) {
      const status = await this.lab.status(node);
      if (status?.watchdog.state === 'armed') {
        this.leases.push({ node, atMs: this.nowMs(), leaseMs: status.lease.remainingMs });
      }
      await sleep(sampleMs);
    }
  }
}

/** Adds this number of services, which the manager spreads over the nodes, and waits until they run. */
export async function addServices(lab: Lab, count: number): Promise<string[]> {
  const sids = Array.from({ length: count }, (_, i) => `ocf:service${i + 1}`);
  for (const sid of sids) {
    const parameters = { record: lab.shared() };
    await lab.change(1, '/v1/resources', { sid, agent: 'ocf:holdfast:patient', parameters });
  }
  const allStarted = async () => areStarted(await lab.status(1), sids);
  await until('all services to be started', allStarted, 60_000);
  return sids;
}

function areStarted(status: StatusReport | null, sids: readonly string[]): boolean {
  const started = status?.services.filter(({ state, detail }) => state === 'started' && detail === null) ?? [];
  return sids.every((sid) => started.some((service) => service.sid === sid));
}

/** Whether the node is a healthy member of the cluster again, by its own agent and by that of the leader. */
export async function isOnline(lab: Lab, node: number): Promise<boolean> {
  const own = await lab.status(node);
  if (own === null || own.leader === null || !own.store.ok) return false;
  const leaders = await lab.status(numberOf(own.leader));
  return leaders?.nodes.find(({ name }) => name === `node${node}`)?.state === 'online';
}
