/** One node of the double, and /etc/pve as its pmxcfs sees it. */

import { existsSync, readFileSync } from 'node:fs';
import { type Cluster, log, type NodeHabits } from './cluster.js';
import { Ring } from './ring.js';
import { FsError, type Tree } from './tree.js';

/** One boot of a node. */
export interface Boot {
  /** The pid of the node's PID 1 on the real host. */
  readonly pid: number;
  readonly root: string;
  readonly ring: Ring;
}

/** The files whose versions `.version` lists. */
const versioned = [
  ...['corosync.conf', 'storage.cfg', 'datacenter.cfg', 'replication.cfg', 'firewall/cluster.fw'],
  ...['crm_commands', 'manager_status', 'resources.cfg', 'rules.cfg', 'groups.cfg'].map((name) => `ha/${name}`),
];
export const generatedFiles: readonly string[] = ['.version', '.vmlist', '.members'];

export class Host {
  readonly name: string;
  readonly dir: string;
  readonly habits: NodeHabits = {};
  /** Null while the node is off. */
  boot: Boot | null = null;
  hangs: 'all' | 'writes' | null = null;
  /** The node's own copy while it is behind the cluster. */
  #stale: Tree | null;
  #catchesUpAtMs = Number.POSITIVE_INFINITY;
  #emptyUntilMs = 0;
  #startTime = 0;
  #members = '';
  #membersVersion = 0;

  constructor(
    readonly cluster: Cluster,
    readonly node: number,
  ) {
    this.name = `node${node}`;
    this.dir = `${cluster.dir}/n${node}`;
    this.#stale = cluster.tree.copy();
  }

  powerOn(): void {
    const pid = Number(readFileSync(`${this.dir}/machine.pid`, 'utf8'));
    const root = `/proc/${pid}/root`;
    this.boot = { pid, root, ring: new Ring(this.dir, root) };
    this.hangs = null;
    this.restartPmxcfs(0);
    log(`${this.name} is on`);
  }

  powerOff(): void {
    this.boot?.ring.close();
    this.boot = null;
    this.update();
    log(`${this.name} is off`);
  }

  restartPmxcfs(emptyMs: number): void {
    this.#emptyUntilMs = performance.now() + emptyMs;
    this.#startTime = Math.max(this.#startTime + 1, Math.floor(Date.now() / 1_000));
  }

  /** Follows corosync. */
  update(): void {
    this.boot?.ring.update();
    const members = `${this.boot?.ring.members.join()}, quorate: ${this.isQuorate}`;
    if (members !== this.#members && this.boot !== null) log(`${this.name} sees ${members}`);
    if (members !== this.#members) this.#membersVersion++;
    this.#members = members;
    const nowMs = performance.now();
    const atMs = Math.min(this.#catchesUpAtMs, nowMs + this.cluster.times.catchUpMs);
    this.#catchesUpAtMs = this.isQuorate ? atMs : Number.POSITIVE_INFINITY;
    const isBehind = nowMs < this.#catchesUpAtMs || this.boot?.ring.isBlocked === true;
    this.#stale = isBehind ? (this.#stale ?? this.cluster.tree.copy()) : null;
  }

  hasPath(path: string): boolean {
    return this.boot !== null && existsSync(this.boot.root + path) && !this.habits.missingPaths?.includes(path);
  }

  get isQuorate(): boolean {
    return this.boot?.ring.isQuorate === true;
  }

  get isEmpty(): boolean {
    return performance.now() < this.#emptyUntilMs;
  }

  get readsWait(): boolean {
    return this.hangs === 'all';
  }

  get writesWait(): boolean {
    const isStalled = this.#stale !== null || performance.now() < this.cluster.stalledUntilMs;
    return this.hangs !== null || (this.isQuorate && !this.isEmpty && isStalled);
  }

  get isWritable(): boolean {
    return this.isQuorate && !this.isEmpty && !this.writesWait;
  }

  /** The content for reading, which may be old. */
  get view(): Tree {
    return this.#stale ?? this.cluster.tree;
  }

  /** The content for a change, once writes no longer wait. */
  writable(): Tree {
    if (this.isWritable) return this.cluster.tree;
    throw new FsError(this.isEmpty ? 'ENOENT' : 'EACCES');
  }

  /** The content of one of `generatedFiles`. */
  generate(name: string): string {
    const { view } = this;
    const versionOf = (path: string) => view.get(path)?.version ?? 0;
    const json = (value: object) => `${JSON.stringify(value, null, 1)}\n`;
    if (name === '.version') {
      const files = Object.fromEntries(versioned.map((path) => [path, versionOf(path)]));
      const head = { starttime: this.#startTime, clinfo: this.#membersVersion, vmlist: view.guestsVersion };
      return json({ ...head, ...files, kvstore: {} });
    }
    if (name === '.vmlist') {
      const ids = view
        .guests()
        .map(({ id, node, type, path }) => [id, { node: `node${node}`, type, version: versionOf(path) }]);
      // pmxcfs leaves `ids` out if there are no guests.
      return json({ version: view.guestsVersion, ...(ids.length > 0 && { ids: Object.fromEntries(ids) }) });
    }
    const { nodes } = this.cluster;
    const member = (id: number) => ({ id, online: Number(this.boot?.ring.members.includes(id)), ip: `10.77.0.${id}` });
    return json({
      nodename: this.name,
      version: this.#membersVersion,
      cluster: { name: 'lab', version: 1, nodes: nodes.length, quorate: Number(this.isQuorate) },
      nodelist: Object.fromEntries(nodes.map((id) => [`node${id}`, member(id)])),
    });
  }
}
