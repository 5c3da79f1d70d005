/** The two labs in which the demo shows a failover, each with a service that answers a visitor. */

import { readFileSync } from 'node:fs';
import { readLiving, tickMs } from '../../src/host/os/process.js';
import { Lab } from './cluster/lab.js';
import { ResourceRecord } from './cluster/records.js';
import type { Images } from './guests/images.js';
import { GuestLab } from './guests/lab.js';

export interface Stage {
  readonly lab: Lab | GuestLab;
  /** Says what the nodes are. */
  readonly nodes: string;
  readonly sid: string;
  readonly service: string;
  /** The service answers here with a web page, which has another name after each start. */
  readonly address: string;
  /** Within this time a node that has lost the cluster is reset. */
  readonly boundMs: number;
  /** Says how to see more. */
  readonly next: string;
  addService(): Promise<void>;
  /** The time between two requests of the visitor. */
  readonly visitEveryMs: number;
  /** Returns when the service was last started on this node; null if it was seen to run twice at once. */
  startedMs(node: number): Promise<number | null>;
}

/** A web server, on nodes that are network namespaces. */
export class WebServer implements Stage {
  readonly nodes = `Three nodes start on this host, each with its own corosync, Holdfast agent and emulated watchdog.
They live in namespaces, so nothing else on this host is affected.`;
  readonly sid = 'ocf:web';
  readonly service = 'web server';
  /** The shortest that works; the default is 60 s. */
  readonly boundMs = 18_000;
  readonly visitEveryMs = 100;
  readonly next = 'start a cluster with `scripts/lab up 3`; `scripts/lab help` lists what it can do';
  readonly lab = new Lab('holdfast-demo', { BOUND: String(this.boundMs) });
  readonly address = '10.77.0.100';
  #record: ResourceRecord | null = null;

  async addService(): Promise<void> {
    this.#record = new ResourceRecord(this.lab.shared('web.log'));
    const parameters = [`ip=${this.address}`, 'cidr_netmask=24', 'nic=eth0', `record=${this.lab.shared()}`];
    await this.lab.run('cli', 1, 'add', this.sid, '--agent', 'ocf:holdfast:web', ...parameters);
  }

  async startedMs(node: number): Promise<number | null> {
    if (this.#record === null || this.#record.doubleRuns().length > 0) return null;
    return this.#record.instances().findLast((each) => each.node === `node${node}`)?.fromMs ?? null;
  }
}

/** A small VM that runs a web server, on nodes with systemd and libvirt. */
export class VirtualMachine implements Stage {
  readonly nodes =
    `Three nodes start on this host, each with its own systemd, libvirt, corosync, Holdfast agent and emulated watchdog.
They live in containers, so nothing else on this host is affected.`;
  readonly sid = 'vm:web';
  readonly service = 'VM';
  /** The default. */
  readonly boundMs = 60_000;
  /** An emulated processor needs long for each answer if this host is busy. */
  readonly visitEveryMs = 500;
  readonly next = 'start a cluster with `npm run guests -- --stay`, which says how to enter its nodes';
  readonly lab: GuestLab;
  readonly address = '10.78.0.100';

  constructor(images: Images) {
    this.lab = new GuestLab(images);
  }

  async addService(): Promise<void> {
    await this.lab.addVm('web', { ip: this.address });
    await this.lab.run(1, 'holdfast', 'add', this.sid);
  }

  /** The reset of a node ends its QEMU, so the start of the next one tells whether both ran at once. */
  async startedMs(node: number): Promise<number | null> {
    const pid = readFileSync(this.lab.inside(node, '/run/libvirt/qemu/web.pid'), 'utf8').trim();
    const process = await readLiving(Number(pid), this.lab.inside(node, '/'));
    return process === undefined ? null : process.startTicks * tickMs;
  }
}
