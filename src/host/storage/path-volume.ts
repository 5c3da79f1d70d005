/** What all volumes have in common that QEMU opens by a path. */

import type { Problem } from '../../core/problem.js';
import type { Finding } from '../../ports/finding.js';
import { extentOfDevice } from '../health/device-identity.js';
import { packageFile } from '../package-files.js';
import { extentOfFile, isExclusiveMount } from './claims.js';
import type { ProbeResult } from './disk-reads.js';
import type { InspectedPath } from './paths.js';
import type { Extent, Identity, MountOptions, StorageHost, Volume } from './volume.js';

/** See native/storage_probe. */
export const probeProgram = packageFile('build/Release/holdfast-probe');

export abstract class PathVolume implements Volume {
  readonly label: string;
  protected readonly path: InspectedPath;
  protected readonly host: StorageHost;

  constructor(path: InspectedPath, host: StorageHost) {
    this.label = path.name;
    this.path = path;
    this.host = host;
  }

  get lockMs(): number {
    return 0;
  }

  abstract identify(): Promise<Identity | null>;

  async extentOf(identity: Identity): Promise<Extent | null> {
    const { type, number, real } = this.path;
    if (type === 'device') return extentOfDevice(number, this.host.root);
    return type === 'file' ? extentOfFile(identity, real) : null;
  }

  isMountedAlone(mount: MountOptions): Promise<boolean> {
    return isExclusiveMount(mount, this.path.number, this.host.root);
  }

  async check(_isWritten: boolean): Promise<readonly Finding[]> {
    if (this.path.type === 'hangs') throw new Error(`the disk ${this.label} does not answer`);
    return [];
  }

  async remarks(): Promise<readonly Problem[]> {
    return [];
  }

  async probe(): Promise<ProbeResult> {
    return this.path.type === 'hangs' ? 'hangs' : this.host.reads.probe(this.label);
  }

  async isLocked(): Promise<boolean> {
    return this.path.type !== 'hangs' && this.testLock().catch(() => false);
  }

  /** Rejects without an answer. */
  protected async testLock(): Promise<boolean> {
    const { stdout } = await this.host.inspections.run('check:locks', [probeProgram, '--lock'], [this.label]);
    return stdout.trim() === 'locked';
  }
}
