/** Ceph RBD images that QEMU opens itself. */

import { problem } from '../../../core/problem.js';
import type { Finding } from '../../../ports/finding.js';
import type { NetworkDisk } from '../network-disks.js';
import { NetworkKind, NetworkVolume } from '../network-volume.js';
import { probeProgram } from '../path-volume.js';
import type { StorageHost } from '../volume.js';

/** Ceph writes each test to its audit log, so an answer is kept. A corrected user is noticed sooner than a broken one. */
const keptMs = { allowed: 600_000, denied: 30_000 };

export class RbdKind extends NetworkKind {
  protected readonly driver = 'rbd';
  /** By cluster and user. */
  readonly #answers = new Map<string, { readonly isDenied: boolean; readonly untilMs: number }>();

  protected newVolume(disk: NetworkDisk): NetworkVolume {
    return new RbdVolume(disk, this.host, () => this.#isBlocklistDenied(disk));
  }

  async #isBlocklistDenied({ options, secretFile }: NetworkDisk): Promise<boolean> {
    const { user = 'admin', conf = '', server = [] } = options;
    const monitors = server.map(({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`);
    const access = [user, monitors.join(','), secretFile ?? '', conf];
    const known = this.#answers.get(access.join('\n'));
    if (known !== undefined && performance.now() < known.untilMs) return known.isDenied;
    const end = await this.host.inspections.run('check:ceph', [probeProgram, '--blocklist'], access).catch(() => null);
    const answer = end?.stdout.trim();
    if (answer !== 'allowed' && answer !== 'denied') return known?.isDenied ?? false;
    this.#answers.set(access.join('\n'), {
      isDenied: answer === 'denied',
      untilMs: performance.now() + keptMs[answer],
    });
    return answer === 'denied';
  }
}

class RbdVolume extends NetworkVolume {
  readonly #isBlocklistDenied: () => Promise<boolean>;

  constructor(disk: NetworkDisk, host: StorageHost, isBlocklistDenied: () => Promise<boolean>) {
    super(disk, host, disk.options.image);
    this.#isBlocklistDenied = isBlocklistDenied;
  }

  /** librados waits out every outage, so Ceph has refused. A VM that has logged in before a key was changed keeps working. */
  protected async isUnreachable(): Promise<boolean> {
    return false;
  }

  override async check(isWritten: boolean): Promise<readonly Finding[]> {
    const findings = await super.check(isWritten);
    if (findings.length > 0 || !isWritten || !(await this.#isBlocklistDenied())) return findings;
    const cause = `the Ceph user ${this.disk.options.user ?? 'admin'} cannot blocklist a failed node, so after a failover it could not write to ${this.label}`;
    const remedy = "give that user the capability mon 'profile rbd' with 'ceph auth caps'";
    return [{ ...problem(cause, remedy), effect: 'advice' }];
  }
}
