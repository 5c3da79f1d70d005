/** Keeps this node's trust in the others up to date, and tests the way to each as a live migration would take it. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { BrokenLink, MigrationLinks } from '../../core/migration-links.js';
import { migrationAddressIn } from '../../core/migration-network.js';
import { limits } from '../../core/state/cluster-state.js';
import { durationText } from '../../core/text.js';
import type { CommandRunner } from '../os/process.js';
import { runProgram } from '../os/programs.js';
import { lastLineOf } from '../storage/inspections.js';
import { QemuPort, whyUnreachable } from './qemu-port.js';
import { isPlainUri, type MigrationFacts, type Route, routesTo } from './routes.js';
import { MigrationTrust } from './trust.js';

export interface Surroundings extends MigrationFacts {
  /** See `routesTo`. */
  readonly configured: string;
  readonly hasVms: boolean;
  /** The other nodes of the cluster. `bootId` is null for one that is not heard. */
  readonly others: readonly { readonly nodeId: number; readonly name: string; readonly bootId: string | null }[];
}

export interface LinkOptions {
  /** Returns null while this node is in no cluster. */
  readonly ask: () => Surroundings | null;
  /** Returns this node's first address in corosync.conf. */
  readonly ownAddress: () => Promise<string | undefined>;
  /** Runs virsh outside the sandbox, where root's ssh keys are. */
  readonly run: CommandRunner;
  readonly warn: (text: string) => void;
  readonly nowMs?: () => number;
  /** How long `testNow` waits for a login. A firewall that drops its packets would outlast the request. */
  readonly patienceMs?: number;
  /** For tests. */
  readonly root?: string;
}

/** The last test of a connection. */
interface Test {
  /** What it depends on. If that changes, it is repeated at once. */
  readonly basis: string;
  readonly failure: string | null;
  /** In a row. */
  readonly failures: number;
  readonly endedMs: number;
}

type Broken = Required<Omit<BrokenLink, 'node'>>;

const passMs = 2_000;
const hostMs = 30_000;
/**
 * The delay after so many failures. Each login is logged on the other node, and a tool such as fail2ban would take quick
 * failures for an attack.
 */
const delaysMs = { libvirt: [600_000, 10_000, 60_000, 300_000], port: [30_000, 5_000, 10_000] } as const;
/** The other node may have been just about to learn this one's key, or to restart libvirt. */
const leastFailures = 2;
const connectMs = 30_000;
/** A dry run is often followed by the real command, which needs no test of its own. */
const freshMs = 5_000;

/** A test that is under way. */
interface Attempt {
  readonly ended: Promise<void>;
  /** Counts it as a broken link until it has ended. */
  readonly giveUp: () => void;
  isOverdue: boolean;
}

export class HostMigrationLinks {
  readonly #options: Required<LinkOptions>;
  readonly #trust: MigrationTrust;
  readonly #port: QemuPort;
  /** By URI, or by host for QEMU's port. */
  readonly #tests = new Map<string, Test>();
  readonly #testing = new Map<string, Attempt>();
  /** Undefined if libvirt is not installed. */
  #report: MigrationLinks | undefined;
  #own: Pick<MigrationLinks, 'login'> | null = null;
  #passMs = Number.NEGATIVE_INFINITY;
  #hostMs = Number.NEGATIVE_INFINITY;
  /** The nodes that the cluster had when `#own` was read. */
  #members = '';
  #testsBegun = 0;
  #passing: Promise<void> | null = null;
  #problem = '';

  constructor({ nowMs = () => performance.now(), root = '/', patienceMs = 6_000, ...options }: LinkOptions) {
    this.#options = { nowMs, root, patienceMs, ...options };
    this.#trust = new MigrationTrust(root);
    this.#port = new QemuPort(root);
  }

  /** Starts what is due. Returns the same object until it changes. */
  advance(): MigrationLinks | undefined {
    if (this.#options.nowMs() - this.#passMs >= passMs) void this.#beginPass();
    return this.#report;
  }

  /** Repeats all tests that are not fresh, and each first failure. Resolves once `advance` has the result. */
  async testNow(): Promise<MigrationLinks['broken']> {
    const staleMs = this.#options.nowMs() - freshMs;
    for (let begun = -1; begun !== this.#testsBegun; ) {
      begun = this.#testsBegun;
      await this.#passing;
      await this.#awaitAttempts();
      for (const [key, test] of this.#tests) {
        const isDue = test.endedMs < staleMs || (test.failures > 0 && test.failures < leastFailures);
        if (isDue) this.#tests.set(key, { ...test, endedMs: Number.NEGATIVE_INFINITY });
      }
      await this.#beginPass();
    }
    return this.#report?.broken ?? [];
  }

  async #awaitAttempts(): Promise<void> {
    const awaited = [...this.#testing.values()].filter(({ isOverdue }) => !isOverdue);
    const all = Promise.all(awaited.map(({ ended }) => ended));
    await Promise.race([all, sleep(this.#options.patienceMs, null, { ref: false })]);
    for (const attempt of this.#testing.values()) if (awaited.includes(attempt)) attempt.giveUp();
  }

  hasFailed(uri: string): boolean {
    return (this.#tests.get(uri)?.failures ?? 0) > 0;
  }

  #beginPass(): Promise<void> {
    this.#passMs = this.#options.nowMs();
    this.#passing ??= this.#pass(this.#passMs)
      .catch(({ message }: Error) => this.#warnOnce(`live migration cannot be set up on this node: ${message}`))
      .finally(() => {
        this.#passing = null;
      });
    return this.#passing;
  }

  async #pass(nowMs: number): Promise<void> {
    const now = this.#options.ask();
    // Until it joins, a node has the address in Debian's sample file, which is that of the loopback.
    const members = JSON.stringify([now?.node, now?.others.map(({ nodeId }) => nodeId)]);
    if (nowMs - this.#hostMs >= hostMs || members !== this.#members) {
      [this.#hostMs, this.#members] = [nowMs, members];
      this.#own = await this.#readHost();
    }
    const own = this.#own;
    if (own === null || now === null) return;
    if (own.login !== undefined)
      await this.#trust.trust(now.others.map((each) => ({ ...each, login: loginOf(each.name, now) })));
    const isDirect = now.hasVms && (now.options.migrationTrusted || isPlainUri(now.configured));
    if (!isDirect) this.#port.close();
    const port = isDirect ? await this.#port.listen() : null;
    const broken = (now.hasVms ? now.others : []).flatMap(({ name, bootId }) => {
      const found = bootId === null ? null : this.#whyBroken(name, bootId, now);
      return found === null
        ? []
        : { node: name, reason: cut(found.reason), error: cut(found.error), remedy: cut(found.remedy) };
    });
    const report = { ...own, ...(port !== null && { port }), broken };
    if (!isDeepStrictEqual(report, this.#report)) this.#report = report;
  }

  async #readHost(): Promise<Pick<MigrationLinks, 'login'> | null> {
    const { root, ownAddress } = this.#options;
    if (!existsSync(join(root, 'run/libvirt'))) return null;
    const [keys, address] = [await this.#trust.ownKeys(), await ownAddress()];
    return keys === null || address === undefined ? {} : { login: { ...keys, address } };
  }

  /** A node without libvirt takes no VMs. */
  #whyBroken(node: string, bootId: string, now: Surroundings): Broken | null {
    const links = now.reportOf(node)?.migrationLinks;
    const routes = routesTo(node, now.configured, now);
    if (links === undefined || !Array.isArray(routes)) return null;
    const basis = JSON.stringify([bootId, loginOf(node, now), now.reportOf(now.node)?.migrationLinks?.login]);
    const failures: Broken[] = [];
    for (const route of routes) {
      const test = this.#test(route.uri, basis, delaysMs.libvirt, () => this.#connect(route));
      if (test === null) return links.port === undefined ? null : this.#whyPortIsClosed(route, links.port, bootId);
      const remedy = `run "virsh --connect '${route.uri}' hostname" as root on ${now.node}, and fix what it reports`;
      if (test.failures >= leastFailures)
        failures.push({ reason: `libvirt on ${node} is unreachable`, error: test.failure ?? '', remedy });
    }
    const [first = null] = failures.length === routes.length ? failures : [];
    const lacksLogin = first !== null && now.configured === '' && routes.length === 1;
    return lacksLogin ? { ...first, remedy: 'install openssh-server on both nodes' } : first;
  }

  #whyPortIsClosed({ qemuHost }: Route, port: number, bootId: string): Broken | null {
    const test =
      qemuHost && this.#test(qemuHost, `${bootId} ${port}`, delaysMs.port, () => whyUnreachable(qemuHost, port));
    if (!test || test.failures < leastFailures) return null;
    const reason = `QEMU's port ${port} on ${qemuHost} is unreachable`;
    return {
      reason,
      error: test.failure ?? '',
      remedy: "open QEMU's migration ports in its firewall, by default TCP 49152 to 49215",
    };
  }

  /** Repeats the test in the background if it is due. Returns the last one if that has failed. */
  #test(key: string, basis: string, delays: readonly number[], attempt: () => Promise<string | null>): Test | null {
    const { nowMs } = this.#options;
    const last = this.#tests.get(key)?.basis === basis ? this.#tests.get(key) : undefined;
    const isDue = last === undefined || nowMs() >= last.endedMs + (delays[last.failures] ?? delays.at(-1) ?? 0);
    if (isDue && !this.#testing.has(key)) {
      this.#testsBegun++;
      let failures = (last?.failures ?? 0) + 1;
      const note = (failure: string | null): void => {
        this.#tests.set(key, { basis, failure, failures: failure === null ? 0 : failures, endedMs: nowMs() });
      };
      const running: Attempt = {
        ended: attempt()
          .then(note, ({ message }: Error) => note(message))
          .finally(() => this.#testing.delete(key)),
        giveUp: () => {
          [running.isOverdue, failures] = [true, Math.max(failures, leastFailures)];
          note(`no answer within ${durationText(this.#options.patienceMs)}`);
        },
        isOverdue: false,
      };
      this.#testing.set(key, running);
    }
    return last?.failure ? last : null;
  }

  async #connect({ uri }: Route): Promise<string | null> {
    const call = { name: 'check:migration', file: 'virsh', args: ['--connect', uri, 'hostname'] };
    return (await runProgram({ ...call, timeoutMs: connectMs, explain: lastLineOf }, this.#options.run)).failure;
  }

  #warnOnce(text: string): void {
    if (text !== this.#problem) this.#options.warn(text);
    this.#problem = text;
  }
}

/** The connection carries the guest's memory, so it has to take the migration network. */
function loginOf(node: string, { reportOf, options }: MigrationFacts) {
  const report = reportOf(node);
  if (report?.migrationLinks === undefined) return undefined;
  const { login } = report.migrationLinks;
  return login ? { ...login, address: migrationAddressIn(report, options.migrationNetwork) ?? login.address } : null;
}

function cut(text: string): string {
  return text.slice(0, limits.obstacleText);
}
