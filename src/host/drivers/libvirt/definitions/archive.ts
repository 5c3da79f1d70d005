/** Archives in files what Holdfast removes from libvirt, and reports it to the operator until the files are deleted. */

import { createHash } from 'node:crypto';
import { access, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Finding } from '../../../../ports/finding.js';
import { makeDirectory, writeDurably } from '../../../os/files.js';
import { nameOf } from '../../outcomes.js';
import type { Ledger, SavedItem } from './ledger.js';

/** Per VM. Older files stay, but are no longer reported. */
const itemsReported = 4;
/** Per VM, besides the first, which may be the only one from before the cluster stored any. */
const tpmStatesKept = 16;

const sentences: Readonly<Record<SavedItem['kind'], (path: string) => string>> = {
  edit: (path) =>
    `a definition on this node differed from the cluster's and was discarded: repeat the change with 'virsh edit' on the VM's owner if you need it, then delete ${path}`,
  snapshots: (path) =>
    `its snapshot metadata did not move with it, although the data is still on its disks: copy the files in ${path} to the VM's owner, run 'virsh snapshot-create --redefine' there for each in order, with --current for the current one, then delete that directory`,
  checkpoints: (path) =>
    `its backup checkpoints did not move with it, so its next backup may fail: copy the files in ${path} to the VM's owner, run 'virsh checkpoint-create --redefine' there for each in order, then delete that directory`,
};

export class Archive {
  readonly #directory: string | null;
  readonly #ledger: Ledger;
  readonly #warn: (text: string) => void;

  /** @param directory null: nothing is kept */
  constructor(directory: string | null, ledger: Ledger, warn: (text: string) => void) {
    this.#directory = directory;
    this.#ledger = ledger;
    this.#warn = warn;
  }

  /** Keeps the most recently removed copy, without reporting it. Like the other methods, it rejects on failure. */
  async keepCopy(sid: string, xml: string): Promise<void> {
    await this.#write(`${fileNameOf(sid)}.last.xml`, xml);
  }

  async keepEdit(sid: string, xml: string): Promise<void> {
    await this.#report(sid, 'edit', await this.#write(`${stamped(sid)}.xml`, xml));
  }

  /** @param records their XML, parents first */
  async keepMetadata(sid: string, kind: 'snapshots' | 'checkpoints', records: readonly string[]): Promise<void> {
    if (this.#directory === null || records.length === 0) return;
    const name = `${stamped(sid)}.${kind}`;
    await makeDirectory(this.#directory);
    await makeDirectory(join(this.#directory, name));
    for (const [at, xml] of records.entries())
      await this.#write(join(name, `${String(at + 1).padStart(3, '0')}.xml`), xml);
    await this.#report(sid, kind, join(this.#directory, name));
  }

  /** Keeps a TPM state unless it has that one already. Every move leaves one, so they are not reported. */
  async keepTpm(sid: string, bytes: Buffer): Promise<void> {
    if (this.#directory === null || bytes.length === 0) return;
    const folder = join(this.#directory, `${fileNameOf(sid)}.tpm`);
    await makeDirectory(this.#directory);
    await makeDirectory(folder);
    const ending = `.${createHash('sha256').update(bytes).digest('hex').slice(0, 16)}.permall`;
    const kept = (await readdir(folder)).sort();
    if (kept.some((name) => name.endsWith(ending))) return;
    await writeDurably(join(folder, timestamp() + ending), () => bytes);
    for (const name of kept.slice(1, 1 - tpmStatesKept)) await rm(join(folder, name), { force: true });
  }

  async findings(sid: string): Promise<Finding[]> {
    const found: Finding[] = [];
    for (const { kind, path } of (await this.#ledger.get(sid))?.saved ?? []) {
      const isThere = await access(path).then(
        () => true,
        () => false,
      );
      if (isThere) found.push({ text: sentences[kind](path), effect: 'unsafe' });
    }
    return found;
  }

  async #write(name: string, xml: string): Promise<string | null> {
    if (this.#directory === null) return null;
    await makeDirectory(this.#directory);
    await writeDurably(join(this.#directory, name), () => xml);
    return join(this.#directory, name);
  }

  async #report(sid: string, kind: SavedItem['kind'], path: string | null): Promise<void> {
    if (path === null) return;
    const before = (await this.#ledger.get(sid))?.saved ?? [];
    await this.#ledger.update(sid, { saved: [...before, { kind, path }].slice(-itemsReported) });
    this.#warn(`${sid}: ${sentences[kind](path)}`);
  }
}

function fileNameOf(sid: string): string {
  return encodeURIComponent(nameOf(sid));
}

function stamped(sid: string): string {
  return `${fileNameOf(sid)}.${timestamp()}`;
}

function timestamp(): string {
  return new Date().toISOString().replace(/[-:]/g, '');
}
