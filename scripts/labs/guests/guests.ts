/** One guest of each type, which the scenarios start, stop, move and disturb. */

import { Watchdogs } from '../cluster/records.js';
import { until } from '../command.js';
import { expectNoDoubleRuns } from '../runner/double-runs.js';
import { type GuestLab, serialFile } from './lab.js';
import { GuestWatch } from './watch.js';

/** A busy host may need this long for what usually takes some seconds. */
export const patienceMs = 240_000;
/** Agents renew their leases every few seconds. Below half of a lease, one more hitch could end it. */
const lowestLease = 0.5;

const unit = `[Service]
ExecStart=sh -c 'read -r name </proc/sys/kernel/random/uuid; while sleep 1; do echo "beat $$name" >>/var/log/beats; done'
`;
const files = {
  'unit:beat.service': '/var/log/beats',
  'ct:beat': '/var/lib/machines/beat/beats',
  'vm:beat': serialFile('beat'),
};
export type Sid = keyof typeof files;
export const sids = Object.keys(files) as Sid[];

export class Guests {
  readonly lab: GuestLab;
  readonly #watches: ReadonlyMap<Sid, GuestWatch>;
  readonly #watchdogs: Watchdogs;
  readonly #timer: NodeJS.Timeout;
  /** The lowest part of a lease that was left on any node since the last `judge`. */
  #lease = 1;
  #resets = 0;

  private constructor(lab: GuestLab) {
    this.lab = lab;
    this.#watches = new Map(sids.map((sid) => [sid, new GuestWatch(lab, files[sid])]));
    this.#watchdogs = new Watchdogs(lab);
    this.#timer = setInterval(() => this.#checkLeases(), 1_000);
  }

  /** Puts the guests on all nodes, adds them to the cluster for the time of `work`, and removes them. */
  static async use(lab: GuestLab, work: (guests: Guests) => Promise<void>): Promise<void> {
    await lab.addUnit('beat.service', unit);
    await lab.addContainer('beat');
    await lab.addVm('beat');
    const guests = new Guests(lab);
    try {
      // Each node has its own copy of the container.
      for (const sid of sids)
        await lab.change(1, '/v1/resources', { sid, ...(sid === 'ct:beat' && { unsharedDisks: 'replicated' }) });
      await guests.untilRunning(sids);
      await work(guests);
      for (const sid of sids) await guests.request(sid, 'remove');
      await guests.#until('they are removed', async () => (await lab.status(1))?.services.length === 0);
      await guests.untilOff(sids);
      guests.judge();
    } finally {
      clearInterval(guests.#timer);
      for (const watch of guests.#watches.values()) watch.end();
    }
    const remove = 'virsh undefine beat; rm -r /var/lib/machines/beat /etc/systemd/system/beat.service /var/log/beats';
    for (const node of lab.machines) await lab.run(node, 'sh', '-c', `${remove} || :`);
  }

  /** Asks for a change as `holdfast` does. To start that program takes ten seconds on a busy host. */
  async request(sid: Sid, verb: string, body: object = {}): Promise<void> {
    await this.lab.change(1, `/v1/resources/${sid}/${verb}`, body, patienceMs);
  }

  /** Asks for a move. `verb` is `migrate` or `relocate`. */
  async move(sid: Sid, verb: string, node: number): Promise<void> {
    await this.request(sid, verb, { node: `node${node}` });
  }

  /** Returns the node that runs a guest or has run it last, and the name that the guest has given itself at its start. */
  place(sid: Sid): { readonly node: number; readonly name: string } {
    const [last] = [...(this.#watches.get(sid)?.runs ?? [])].sort((a, b) => b.toMs - a.toMs);
    if (last === undefined) throw new Error(`${sid} has never run`);
    return last;
  }

  /** Waits until each runs on one node, which is one of `nodes`, and until Holdfast knows that. */
  async untilRunning(which: readonly Sid[], nodes: readonly number[] = this.lab.machines): Promise<void> {
    await this.#until(`${which.join(', ')} to run on node ${nodes.join(' or ')}`, async () => {
      for (const sid of which) {
        const [run, ...others] = this.#watches.get(sid)?.now() ?? [];
        if (run === undefined || others.length > 0 || !nodes.includes(run.node)) return false;
        if ((await this.lab.runsOn(sid, nodes)) !== run.node) return false;
      }
      return true;
    });
  }

  async untilOff(which: readonly Sid[]): Promise<void> {
    await this.#until(`${which.join(', ')} to stop`, async () => {
      const services = (await this.lab.status(1))?.services.filter(({ sid }) => which.includes(sid as Sid));
      const isOff = (sid: Sid) => this.#watches.get(sid)?.now().length === 0;
      return services?.every(({ state }) => state === 'stopped') === true && which.every(isOff);
    });
  }

  /** Moves all of them to one node. */
  async gather(node: number): Promise<void> {
    for (const sid of sids) if (this.place(sid).node !== node) await this.move(sid, 'migrate', node);
    await this.untilRunning(sids, [node]);
  }

  /**
   * Throws if anything has run twice. Unless a node may be reset, also throws if a watchdog has done that, or a lease has
   * come near its end. Returns true if a node was reset.
   */
  judge(mayReset = false): boolean {
    expectNoDoubleRuns(this.#watches);
    if (this.#lease < lowestLease && !mayReset)
      throw new Error(`only ${Math.round(this.#lease * 100)} % of a lease was left`);
    this.#lease = 1;
    const before = this.#resets;
    this.#resets = this.#watchdogs.resets().length;
    const isReset = this.#resets > before;
    if (isReset && !mayReset) throw new Error('a watchdog has reset its node');
    return isReset;
  }

  async #until(what: string, look: () => Promise<boolean>): Promise<void> {
    try {
      await until(what, look, patienceMs);
    } catch (error) {
      const services = (await this.lab.status(1))?.services ?? [];
      const said = services.map(({ sid, state, node, detail }) => `${sid} is ${state} on ${node} (${detail})`);
      const runs = [...this.#watches].map(([sid, watch]) => `${sid} on ${watch.now().map(({ node }) => node)}`);
      throw new Error(`${(error as Error).message}; Holdfast: ${said.join(', ')}; seen: ${runs.join(', ')}`);
    }
  }

  async #checkLeases(): Promise<void> {
    const ask = async (node: number) => this.lab.status(node);
    for (const status of await Promise.all(this.lab.machines.map((node) => ask(node).catch(() => null)))) {
      if (status?.lease.held) this.#lease = Math.min(this.#lease, status.lease.remainingMs / status.lease.leaseMs);
    }
  }
}
