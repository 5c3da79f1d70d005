/** The state that all nodes of the double share: /etc/pve, volumes, settings, habits and violations. */

import { mkdirSync } from 'node:fs';
import { formatSections, type Properties, parseSections, type Reference, referencesIn } from './formats.js';
import { messages } from './messages.js';
import { Tree } from './tree.js';

/** The defaults are those of a real cluster. */
export const defaultTimes = {
  lockExpiryMs: 120_000,
  /** How long changes of /etc/pve wait after a node has lost power or the network was cut. */
  failureStallMs: 7_000,
  /** How long a node that has regained quorum still shows old content. */
  catchUpMs: 300,
  moduleLoadMs: 1_000,
  /** How long an operation waits for another one on the same guest. */
  guestLockMs: 10_000,
  /** How long a migration copies memory or local disks. */
  copyMs: 2_000,
  /** How long a cancelled migration waits for its tunnel to an unreachable target. */
  tunnelMs: 70_000,
  unitStopMs: 1_000,
};

/** These last through reboots. */
export interface NodeHabits {
  /** The version of pve-ha-manager. */
  version?: string;
  qmeventdIsDead?: boolean;
  /** The nodes share the real host's files, so a path is missing only if it is listed here. */
  missingPaths?: readonly string[];
  /** Migrations from and to this node fail. */
  sshIsBroken?: boolean;
  /** A power loss resets the connection of an outgoing migration, so the incoming QEMU exits. */
  resetsConnections?: boolean;
  /** Applies to one call of the helper. `dies` waits for a start, and the guest comes up anyway. */
  nextRequest?: 'hangs' | 'dies' | null;
  /** The next rename of a guest's file through this node's /etc/pve is undone after this time. */
  undoNextRenameMs?: number | null;
}

export type MigrationStep = 'copying' | 'renamed-not-resumed' | 'resumed-not-unlocked';

export interface GuestHabits {
  /** Also applies to a container, which then ignores requests to shut down. */
  ignoresAcpi?: boolean;
  startMs?: number;
  shutdownMs?: number;
  qmpIsSilent?: boolean;
  /** How long a rollback holds the lock, and how long QEMU is silent afterwards while it loads a snapshot's memory. */
  rollbackMs?: number;
  startFailsOn?: readonly number[];
  /** A live migration stays at this step until the habit is changed. */
  holdMigrationAt?: MigrationStep | null;
}

export class Cluster {
  readonly tree = new Tree();
  readonly times = { ...defaultTimes };
  readonly nodes: readonly number[];
  /** The nodes on which each volume exists. For a shared storage, any node will do. */
  readonly volumes = new Map<string, Set<number>>();
  /** When each volume was last replicated, by the wall clock. */
  readonly replicatedMs = new Map<string, number>();
  /** The nodes that have all writes of each guest with local volumes. */
  readonly newestData = new Map<number, Set<number>>();
  /** The starts that have discarded writes. */
  readonly staleStarts: { readonly id: number; readonly node: number }[] = [];
  readonly guestHabits = new Map<number, GuestHabits>();
  /** The calls of hook scripts, such as `pre-stop 100`. */
  readonly hookCalls: string[] = [];
  readonly violations = new Set<string>();
  /** The changes made through a mounted /etc/pve. The double itself does not use the mounts. */
  readonly foreignChanges: string[] = [];
  stalledUntilMs = 0;

  /** @param dir the directory LAB */
  constructor(
    readonly dir: string,
    size: number,
  ) {
    this.nodes = Array.from({ length: size }, (_, i) => i + 1);
    const folders = this.nodes.flatMap((node) => ['', '/qemu-server', '/lxc'].map((end) => `nodes/node${node}${end}`));
    for (const path of ['nodes', ...folders, 'ha', 'priv', 'priv/lock', 'firewall']) this.tree.create(path, null, 0);
    const storages = new Map<string, Properties>([
      ['dir:local', { path: '/var/lib/vz', content: 'images,rootdir,iso' }],
      ['zfspool:local-zfs', { pool: 'rpool/data', content: 'images,rootdir' }],
      ['dir:shared', { path: `${dir}/shared/pve`, content: 'images,rootdir', shared: '1' }],
    ]);
    mkdirSync(`${dir}/shared/pve/images`, { recursive: true });
    this.tree.create('storage.cfg', formatSections(storages), 0);
    this.tree.create('datacenter.cfg', 'keyboard: en-us\n', 0);
    this.tree.create('replication.cfg', '', 0);
  }

  stall(forMs: number): void {
    this.stalledUntilMs = Math.max(this.stalledUntilMs, performance.now() + forMs);
  }

  /** Throws if the volume's storage does not exist. */
  storageOf(volume: string): Properties & { readonly type: string } {
    const name = volume.split(':')[0] ?? '';
    const found = [...parseSections(this.tree.read('storage.cfg'))].find(([id]) => id.endsWith(`:${name}`));
    if (found === undefined) throw new Error(messages.noStorage(name));
    return { ...found[1], type: found[0].split(':')[0] ?? '' };
  }

  /** `purestorage` stands for the plugins that declare themselves shared in Perl. */
  isShared(volume: string): boolean {
    const { shared, type } = this.storageOf(volume);
    return shared === '1' || /^(nfs|cifs|cephfs|rbd|iscsi|purestorage)$/.test(type);
  }

  /** Returns the local media and paths, with which no guest migrates. */
  unmovableIn(config: string): Reference[] {
    return referencesIn(config).filter(({ id, isMedium, isMarkedShared }) =>
      id.startsWith('/') ? !isMarkedShared : isMedium && !this.isShared(id),
    );
  }

  /** Records that a guest runs on that node, and so writes to its local volumes there. */
  noteWrites(id: number, node: number): void {
    const config = this.tree.read(this.tree.guest(id)?.path ?? '') ?? '';
    if (referencesIn(config).every((each) => each.isMedium || each.id.startsWith('/') || this.isShared(each.id)))
      return;
    if (this.newestData.get(id)?.has(node) === false) this.staleStarts.push({ id, node });
    this.newestData.set(id, new Set([node]));
  }

  checkVolumes(volumes: readonly string[], node: number): void {
    for (const volume of volumes) {
      const nodes = this.volumes.get(volume) ?? new Set();
      if (this.isShared(volume) ? nodes.size === 0 : !nodes.has(node)) throw new Error(messages.noVolume(volume));
    }
  }

  /** The ids, such as `vm:100`, of the HA-managed guests. */
  managed(): string[] {
    const resources = [...parseSections(this.tree.read('ha/resources.cfg'))];
    return resources.filter(([, { state }]) => state !== 'ignored').map(([sid]) => sid);
  }
}

/** Writes a line to LAB/proxmox.log. */
export function log(text: string): void {
  process.stdout.write(`${new Date().toISOString()} ${text}\n`);
}
