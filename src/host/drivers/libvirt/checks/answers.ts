/** Remembers what libvirt on this node has answered or refused, until something changes that could alter it. */

import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { problem } from '../../../../core/problem.js';
import { list } from '../../../../core/text.js';
import type { Finding } from '../../../../ports/finding.js';
import type { Vm } from '../definitions/definition.js';
import { digestOf } from '../definitions/ledger.js';

/** They change when packages are installed, and when libvirt is configured. */
const stampFiles = ['var/lib/dpkg/status', 'etc/libvirt/qemu.conf'];
/** Most migrations fail for a cause on another host, whose repair this node does not see. */
const migrationKeptMs = 3_600_000;
/** A refusal that costs nothing to repeat is repeated after this time. */
const refusalKeptMs = 60_000;
const maxAnswers = 2_000;

interface Refusal {
  readonly basis: string;
  readonly reason: string;
}

export class Answers {
  readonly #root: string;
  readonly #nowMs: () => number;
  readonly #answers = new Map<string, { readonly refusal: string | null; readonly atMs: number }>();
  readonly #starts = new Map<string, Refusal>();
  readonly #migrations = new Map<string, Refusal & { readonly nodes: readonly string[]; readonly atMs: number }>();

  constructor(root: string, nowMs: () => number) {
    this.#root = root;
    this.#nowMs = nowMs;
  }

  /** Returns libvirt's reason for a refusal, or null. A question that it has not answered is no refusal. */
  async to(question: string, ask: () => Promise<string | null>): Promise<string | null> {
    const key = await this.#basisOf(question);
    const known = this.#answers.get(key);
    if (known && (known.refusal === null || this.#nowMs() - known.atMs < refusalKeptMs)) return known.refusal;
    const refusal = await ask().catch(() => undefined);
    if (refusal === undefined) return known?.refusal ?? null;
    if (this.#answers.size >= maxAnswers) this.#answers.clear();
    this.#answers.set(key, { refusal, atMs: this.#nowMs() });
    return refusal;
  }

  /** libvirt has refused to start the VM, for a reason that no check finds. */
  async noteRefusedStart({ resource, cluster }: Vm, reason: string): Promise<void> {
    this.#starts.set(resource.sid, { basis: await this.#basisOf(cluster.xml), reason });
  }

  async noteRefusedMigration({ resource: { sid }, cluster }: Vm, node: string, reason: string): Promise<void> {
    const basis = await this.#basisOf(cluster.xml + cluster.state.running);
    const before = this.#migrations.get(sid);
    const nodes = [...new Set([...(before?.basis === basis ? before.nodes : []), node])];
    this.#migrations.set(sid, { basis, reason, nodes, atMs: this.#nowMs() });
  }

  /** The VM has started here, or has left. */
  forget(sid: string): void {
    this.#starts.delete(sid);
    this.#migrations.delete(sid);
  }

  /** After a refused start this node is the VM's last resort, so that a cause which has passed unseen cannot keep it down. */
  async findings({ resource: { sid, place }, cluster }: Vm): Promise<Finding[]> {
    const [start, migration] = [this.#starts.get(sid), this.#migrations.get(sid)];
    const remedy = (node: string): string => `fix the cause, then run 'holdfast check --fix ${sid}' on ${node}`;
    const fix = async () => this.forget(sid);
    if (start !== undefined && start.basis === (await this.#basisOf(cluster.xml))) {
      const found = problem(`its last start here has failed (${start.reason})`, remedy('that node'));
      return [{ ...found, effect: 'last-resort', fix }];
    }
    if (place !== 'here' || migration === undefined || this.#nowMs() - migration.atMs >= migrationKeptMs) return [];
    if (migration.basis !== (await this.#basisOf(cluster.xml + cluster.state.running))) return [];
    const { nodes, reason } = migration;
    const found = problem(`its live migration to ${list(nodes)} has failed (${reason})`, remedy('its node'));
    return [{ ...found, effect: 'cannot-migrate-away', targets: nodes, fix }];
  }

  async #basisOf(text: string): Promise<string> {
    const stamps = stampFiles.map(async (file) => (await stat(join(this.#root, file)).catch(() => null))?.mtimeMs);
    return [digestOf(text), ...(await Promise.all(stamps))].join(' ');
  }
}
