/**
 * libvirt as a fence device: `virsh` on the hosts, over ssh. A VM may be defined on several hosts, and is off only if all of
 * them answer, and each that knows it says so. Only a VM that was just killed on one host is known not to run on another.
 * A definition on another host may name old copies of the disks, so a VM is started only where it was last seen.
 */

import { list } from '../../../core/text.js';
import type { Parameters } from '../agents.js';
import { DeviceProblem, type Hypervisor, type Vm, type VmReading, type VmState } from './hypervisor.js';
import { checked, commonRules, matching, type ParameterRules } from './parameters.js';
import { SshLogin } from './ssh-login.js';

export const virsh = 'env LC_ALL=C virsh -c qemu:///system';
export const listVms = 'list --all --uuid';
/** `--force-boot` discards a state that was saved since the last reading. */
const verbs = { read: 'dominfo', kill: 'destroy', discard: 'managedsave-remove', start: 'start --force-boot' } as const;

/** Returns the options for authorized_keys with which a key can run the commands for this VM, and nothing else. */
export function keyRestrictions(uuid: string): string {
  const allowed = `${virsh} (${listVms}|(${Object.values(verbs).join('|')}) ${uuid})`;
  return `restrict,command="printenv SSH_ORIGINAL_COMMAND | grep -Ex '${allowed}' | sh"`;
}

export const libvirtRules = {
  ...commonRules,
  username: matching(/^\w[\w.@-]*$/, 'a user who may use qemu:///system'),
  private_key: {
    rule: 'an ssh key without a passphrase, with --from private_key=FILE',
    parse: (value) =>
      /^-----BEGIN [A-Z ]*PRIVATE KEY-----\n[\w+/=\n]+-----END [A-Z ]+-----$/.exec(
        value.replaceAll('\r', '').trim(),
      )?.[0],
  },
  known_hosts: {
    rule: 'the public ssh keys of the hosts, as ssh-keyscan prints them',
    parse: (value) => value.match(/\b(ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp\d+) AAAA[\w+/=]+/g)?.join(','),
  },
} as const satisfies ParameterRules;

/** Where this agent has ended the process of a VM, and has not started it since. */
interface Kill {
  readonly host: string;
  readonly atMs: number;
}

/** Long enough for the readings that confirm a power-off, and for the power-on. */
const killCountsMs = 120_000;

/** A VM that was not killed there may have migrated since, and left an outdated definition behind. */
interface LastHost {
  readonly host: string;
  readonly untilMs: number;
}
/** A host that hangs must leave time to act on the answers of the others. */
const shareOfOneHost = 0.25;

export class LibvirtHypervisor implements Hypervisor {
  readonly #ssh: string;
  /** By UUID. */
  readonly #kills = new Map<string, Kill>();
  /** By UUID: the host on which the VM last had a process. */
  readonly #lastHosts = new Map<string, LastHost>();

  constructor(ssh = '/usr/bin/ssh') {
    this.#ssh = ssh;
  }

  examine(typed: Parameters): Parameters {
    return checked('libvirt', libvirtRules, { username: 'root', ...typed });
  }

  async open(parameters: Parameters, deadlineMs: number): Promise<Vm> {
    const { ip = '', uuid = '' } = parameters;
    const login = await SshLogin.open(this.#ssh, parameters, deadlineMs);
    return new LibvirtVm(login, ip.split(','), uuid, this.#kills, this.#lastHosts);
  }
}

/** Of the answers of several hosts, the first of these counts. */
const precedence: readonly VmState[] = ['running', 'paused', 'saved'];

class LibvirtVm implements Vm {
  /** The hosts that knew the VM at the last reading. */
  #knownOn: readonly string[] = [];

  constructor(
    private readonly login: SshLogin,
    private readonly hosts: readonly string[],
    private readonly uuid: string,
    private readonly kills: Map<string, Kill>,
    private readonly lastHosts: Map<string, LastHost>,
  ) {}

  get #killedOn(): string | null {
    const kill = this.kills.get(this.uuid);
    return kill !== undefined && performance.now() - kill.atMs < killCountsMs ? kill.host : null;
  }

  async read(): Promise<VmReading> {
    const answers = await Promise.allSettled(this.hosts.map((host) => this.#readOn(host)));
    const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? (answer.value ?? []) : []));
    this.#knownOn = found.map(({ host }) => host);
    const [alive] = precedence.flatMap((state) => found.filter((each) => each.state === state));
    if (alive?.state === 'running' || alive?.state === 'paused') {
      this.kills.delete(this.uuid);
      this.lastHosts.set(this.uuid, { host: alive.host, untilMs: performance.now() + killCountsMs });
    }
    if (alive !== undefined) return alive;
    const killedOn = this.#killedOn;
    // A transient VM vanishes with its process.
    if (killedOn !== null && answers[this.hosts.indexOf(killedOn)]?.status === 'fulfilled')
      return { state: 'off', host: killedOn };
    for (const answer of answers) if (answer.status === 'rejected') throw answer.reason;
    const off = found[0];
    if (off !== undefined) return off;
    throw new DeviceProblem(`finds no VM with its UUID on ${list(this.hosts)}: add the VM's present host to ip`);
  }

  /** Returns null if the host does not know the VM. */
  async #readOn(host: string): Promise<VmReading | null> {
    const share = this.hosts.length > 1 ? shareOfOneHost : 1;
    const info = await this.login.run(host, `${virsh} ${verbs.read} ${this.uuid}`, share);
    if (info.hasSucceeded) return readingOf(info.stdout, this.uuid, host);
    const all = await this.login.run(host, `${virsh} ${listVms}`, share);
    if (all.hasSucceeded && !all.stdout.includes(this.uuid)) return null;
    throw new DeviceProblem(
      `cannot ask libvirt on ${host} (${info.message}): try 'virsh -c qemu:///system list' there`,
    );
  }

  async kill({ host }: VmReading): Promise<void> {
    await this.#command(host, verbs.kill, 'power the VM off');
    this.kills.set(this.uuid, { host, atMs: performance.now() });
    this.lastHosts.set(this.uuid, { host, untilMs: Number.POSITIVE_INFINITY });
  }

  discardSavedState({ host }: VmReading): Promise<void> {
    return this.#command(host, verbs.discard, 'discard the saved state of the VM');
  }

  async start({ host }: VmReading): Promise<void> {
    if (this.#knownOn.length > 1 && this.#killedOn !== host)
      throw new DeviceProblem(
        `finds the VM defined on ${list(this.#knownOn)}: start it, and undefine it on the other hosts`,
      );
    const seen = this.lastHosts.get(this.uuid);
    const lastHost = this.hosts.length === 1 ? host : seen && performance.now() < seen.untilMs ? seen.host : undefined;
    const remedy = 'start it on the host that has its current disks';
    if (lastHost === undefined) throw new DeviceProblem(`has not seen on which host the VM last ran: ${remedy}`);
    if (lastHost !== host || !this.#knownOn.includes(host))
      throw new DeviceProblem(`does not find the VM on ${lastHost}, where it last ran: ${remedy}`);
    await this.#command(host, verbs.start, 'start the VM');
  }

  async #command(host: string, verb: string, purpose: string): Promise<void> {
    const { hasSucceeded, message } = await this.login.run(host, `${virsh} ${verb} ${this.uuid}`);
    if (!hasSucceeded) throw new DeviceProblem(`refuses to ${purpose} (${message}): check libvirt's log on ${host}`);
  }

  close(): Promise<void> {
    return this.login.close();
  }
}

/** A crashed VM that libvirt has preserved still has its process and its memory. */
const activeStates: ReadonlyMap<string, VmState> = new Map([
  ...['running', 'idle', 'in shutdown'].map((name) => [name, 'running'] as const),
  ...['paused', 'pmsuspended', 'crashed'].map((name) => [name, 'paused'] as const),
]);
const inactiveStates: ReadonlyMap<string, VmState> = new Map([
  ['yes', 'saved'],
  ['no', 'off'],
]);

/** @param info the output of `virsh dominfo` */
function readingOf(info: string, uuid: string, host: string): VmReading {
  const field = (name: string): string => new RegExp(`^${name}: +(.*)$`, 'm').exec(info)?.[1] ?? '';
  const name = field('State');
  const state = name === 'shut off' ? inactiveStates.get(field('Managed save')) : activeStates.get(name);
  const flaw = `finds the VM transient on ${host}, so a power-off would delete it: make it persistent there with 'virsh define'`;
  if (state !== undefined && field('UUID') === uuid)
    return { state, host, ...(field('Persistent') === 'no' && { flaw }) };
  throw new DeviceProblem(
    `does not understand what 'virsh dominfo' prints on ${host}: check its key in authorized_keys there`,
  );
}
