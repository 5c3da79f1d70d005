/** The units of Proxmox VE's HA stack. They manage no guests, and do just enough to expose a wrong handover. */

import { randomUUID } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { WatchdogRecord } from '../cluster/records.js';
import { log } from './cluster.js';
import { parseSections } from './formats.js';
import type { Host } from './host.js';
import { FsError } from './tree.js';

/** In the order in which systemd stops them. */
export const units = ['pve-ha-lrm', 'pve-ha-crm', 'watchdog-mux'] as const;
export type Unit = (typeof units)[number];

export interface UnitState {
  load: 'loaded' | 'masked';
  active: 'active' | 'deactivating' | 'inactive';
}

export interface ManagerStatus {
  readonly master_node?: string;
  readonly timestamp?: number;
  readonly node_status?: Record<string, string>;
  readonly node_request?: Record<string, { maintenance?: number }>;
  readonly service_status?: Record<string, { node: string; state: string; uid?: string; running?: number }>;
}

export interface LrmStatus {
  readonly state: string;
  readonly mode: string;
  readonly timestamp: number;
}

const nodeStates = ['online', 'maintenance', 'unknown', 'fence', 'gone'];
const serviceStates = [
  ...['stopped', 'request_stop', 'request_start', 'request_start_balance', 'started'],
  ...['fence', 'recovery', 'migrate', 'relocate', 'freeze', 'error'],
];
const managerLock = 'priv/lock/ha_manager_lock';
const roundMs = 2_000;
const now = () => Math.floor(Date.now() / 1_000);

export class HaDaemons {
  readonly states: Record<Unit, UnitState> = {
    'pve-ha-lrm': { load: 'loaded', active: 'inactive' },
    'pve-ha-crm': { load: 'loaded', active: 'inactive' },
    'watchdog-mux': { load: 'loaded', active: 'inactive' },
  };
  /** The daemons that hold their lock, and so are clients of watchdog-mux. */
  readonly #holders = new Set<Unit>();
  #watchdog: WatchdogRecord | null = null;
  #nextRoundMs = 0;

  /** @param all the daemons of all nodes, including these */
  constructor(
    readonly host: Host,
    readonly all: readonly HaDaemons[],
  ) {}

  powerOn(): void {
    this.#watchdog = new WatchdogRecord(`${this.host.dir}/emulator.log`);
    // watchdog-mux runs only if one of them pulls it in.
    this.start('pve-ha-lrm');
    this.start('pve-ha-crm');
  }

  powerOff(): void {
    for (const unit of units) this.states[unit].active = 'inactive';
    this.#holders.clear();
  }

  /** Returns false if the unit is masked. */
  start(unit: Unit): boolean {
    if (this.states[unit].load === 'masked') return false;
    this.states[unit].active = 'active';
    if (unit !== 'watchdog-mux') this.start('watchdog-mux');
    this.#checkWatchdog();
    return true;
  }

  async stop(unit: Unit): Promise<void> {
    const { boot, cluster } = this.host;
    if (!this.#runs(unit)) return;
    this.states[unit].active = 'deactivating';
    if (unit !== 'watchdog-mux') await sleep(cluster.times.unitStopMs);
    else if (this.#holders.size > 0) this.#violate('watchdog-mux was stopped while it had clients');
    if (this.host.boot !== boot) return;
    this.states[unit].active = 'inactive';
    // The CRM hands its lock over, but the LRM leaves its own behind.
    const releases = unit === 'pve-ha-crm' && this.#holders.has(unit) && cluster.tree.get(managerLock)?.data === null;
    if (releases) succeeds(() => this.host.writable().remove(managerLock));
    this.#setHolder(unit, false);
    if (unit !== 'pve-ha-crm' || this.all.some((each) => each.#runs(unit))) return;
    for (const each of this.all) {
      if (each.#runs('pve-ha-lrm') && each.#hasGuests()) each.#violate('pve-ha-lrm has guests, but no pve-ha-crm runs');
    }
  }

  tick(): void {
    this.#checkWatchdog();
    if (performance.now() < this.#nextRoundMs || !this.host.isWritable) return;
    this.#nextRoundMs = performance.now() + roundMs;
    if (this.states['pve-ha-crm'].active === 'active' && this.#lock('pve-ha-crm', managerLock)) this.#manage();
    if (this.states['pve-ha-lrm'].active !== 'active') return;
    const { name, node, cluster } = this.host;
    const wantsLock = this.#holders.has('pve-ha-lrm') || this.#hasGuests();
    const isActive = wantsLock && this.#lock('pve-ha-lrm', `priv/lock/ha_agent_${name}_lock`);
    const mode = this.#readStatus()?.node_request?.[name]?.maintenance ? 'maintenance' : 'active';
    const status = { state: isActive ? 'active' : 'wait_for_agent_lock', mode, timestamp: now(), results: {} };
    succeeds(() => cluster.tree.write(`nodes/${name}/lrm_status`, JSON.stringify(status), node));
  }

  #runs(unit: Unit): boolean {
    return this.states[unit].active !== 'inactive';
  }

  #hasGuests(): boolean {
    const { cluster, node } = this.host;
    return cluster.managed().some((sid) => cluster.tree.guest(Number(sid.slice(3)))?.node === node);
  }

  /** A holder only renews the time, so it does not notice that a plain file has replaced its lock. */
  #lock(unit: Unit, path: string): boolean {
    const { node, cluster } = this.host;
    const touch = (mtimeMs: number) =>
      succeeds(() => cluster.tree.touch(path, mtimeMs, node, cluster.times.lockExpiryMs));
    const holds =
      (this.#holders.has(unit) && touch(Date.now())) || succeeds(() => cluster.tree.create(path, null, node));
    if (!holds) touch(0);
    if (holds && !this.#runs('watchdog-mux')) this.#violate(`${unit} holds its lock without watchdog-mux`);
    this.#setHolder(unit, holds);
    return holds;
  }

  #setHolder(unit: Unit, holds: boolean): void {
    if (holds) this.#holders.add(unit);
    else this.#holders.delete(unit);
    if (this.host.boot === null) return;
    const mark = `${this.host.boot.root}/run/watchdog-mux.active`;
    try {
      if (this.#holders.size > 0) mkdirSync(mark);
      else rmSync(mark, { recursive: true });
    } catch {
      // Nothing has changed, or the node has just lost power.
    }
  }

  #readStatus(): ManagerStatus | null {
    try {
      return JSON.parse(this.host.cluster.tree.read('ha/manager_status') || '{}');
    } catch {
      return null;
    }
  }

  #manage(): void {
    const { cluster, name, node, boot } = this.host;
    const { tree } = cluster;
    const old = this.#readStatus();
    this.#check(old);
    const requests = { ...old?.node_request };
    const commands = tree.get('priv/lock/domain-ha') ? null : tree.read('ha/crm_commands');
    for (const [, verb, target = ''] of commands?.matchAll(/^(en|dis)able-node-maintenance (\S+)/gm) ?? []) {
      requests[target] = verb === 'en' ? { maintenance: 1 } : {};
    }
    if (commands) tree.write('ha/crm_commands', '', node);
    const stateOf = (id: number) =>
      !boot?.ring.members.includes(id) ? 'unknown' : requests[`node${id}`]?.maintenance ? 'maintenance' : 'online';
    const services = [...parseSections(tree.read('ha/resources.cfg'))].flatMap(([sid, { state = 'started' }]) => {
      const file = tree.guest(Number(sid.slice(3)));
      if (file === undefined || state === 'ignored') return [];
      const course = ['started', 'enabled'].includes(state) ? { state: 'started', running: 1 } : { state: 'stopped' };
      return [[sid, { node: `node${file.node}`, ...course, uid: old?.service_status?.[sid]?.uid ?? randomUUID() }]];
    });
    const status: ManagerStatus = {
      master_node: name,
      timestamp: now(),
      node_status: Object.fromEntries(cluster.nodes.map((id) => [`node${id}`, stateOf(id)])),
      node_request: requests,
      service_status: Object.fromEntries(services),
    };
    succeeds(() => tree.write('ha/manager_status', JSON.stringify(status), node));
  }

  #check(status: ManagerStatus | null): void {
    const found = (what: string) => this.#violate(`pve-ha-crm found ${what} in manager_status`);
    if (status === null) found('invalid JSON');
    for (const [name, state] of Object.entries(status?.node_status ?? {})) {
      if (!nodeStates.includes(state)) found(`the unknown state '${state}' of ${name}`);
    }
    for (const [sid, { state, uid }] of Object.entries(status?.service_status ?? {})) {
      if (!serviceStates.includes(state)) found(`the unknown state '${state}' of ${sid}`);
      if (state === 'started' && uid === undefined) found(`${sid} started without a uid`);
    }
  }

  #checkWatchdog(): void {
    if (!this.#runs('watchdog-mux') || this.#watchdog?.isReleased() !== false) return;
    this.#violate('Holdfast holds the watchdog while watchdog-mux runs');
  }

  #violate(text: string): void {
    const { violations } = this.host.cluster;
    const violation = `${this.host.name}: ${text}`;
    if (!violations.has(violation)) log(`violation: ${violation}`);
    violations.add(violation);
  }
}

function succeeds(change: () => void): boolean {
  try {
    change();
    return true;
  } catch (error) {
    if (error instanceof FsError) return false;
    throw error;
  }
}
