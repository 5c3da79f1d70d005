/**
 * Finds VMs on libvirt hosts with the user's own ssh login. The fence devices do not get that login: each gets a new key,
 * with which the hosts let it read, power off and start its own VM, and nothing else.
 */

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { DeviceProblem } from '../../host/fence-devices/hypervisors/hypervisor.js';
import { keyRestrictions, libvirtRules, virsh } from '../../host/fence-devices/hypervisors/libvirt.js';
import { checked } from '../../host/fence-devices/hypervisors/parameters.js';
import { runProgram } from '../../host/os/programs.js';
import { ssh } from '../cluster/ssh.js';
import type { FoundVm, Site } from './scan-hypervisor.js';

const { ip: hostRule, ipport, username: userRule, known_hosts: hostKeyRule } = libvirtRules;

/** Every line is a host key, or begins with a word that says what it is. */
const survey = `set -e
running=$(${virsh} list --uuid)
transient=$(${virsh} list --transient --uuid)
all=$(${virsh} list --all --uuid --name)
for uuid in $running; do echo "running $uuid"; done
for uuid in $transient; do echo "transient $uuid"; done
echo "$all" | sed 's/^/defined /'
cat /etc/ssh/ssh_host_*_key.pub
`;

export class LibvirtSite implements Site {
  readonly agent = 'libvirt';
  readonly #parameters: Readonly<Record<string, string>>;
  readonly #ssh: typeof ssh;
  readonly #hostKeys: string[] = [];

  /** @param target [USER@]HOST[,HOST...] @throws HF_AGENT */
  constructor(target: string, typed: Readonly<Record<string, string>>, login = ssh) {
    const at = target.lastIndexOf('@');
    const given = { username: at < 0 ? 'root' : target.slice(0, at), ...typed, ip: target.slice(at + 1) };
    this.#parameters = checked('a scan of libvirt', { ip: hostRule, ipport, username: userRule }, given);
    this.#ssh = login;
  }

  get #hosts(): string[] {
    return (this.#parameters.ip ?? '').split(',');
  }

  async find(uuids: readonly string[]): Promise<ReadonlyMap<string, FoundVm>> {
    const found = new Map<string, FoundVm>();
    // One at a time, because ssh may ask for a password.
    for (const host of this.#hosts) {
      const lines = (await this.#run(host, survey, 'list the VMs')).split('\n');
      this.#hostKeys.push(
        ...lines.flatMap((line) => (line.startsWith('defined ') ? [] : (hostKeyRule.parse(line) ?? []))),
      );
      for (const uuid of uuids) {
        const name = lines.find((line) => line.startsWith(`defined ${uuid} `))?.slice(`defined ${uuid} `.length);
        if (name === undefined || (found.has(uuid) && !lines.includes(`running ${uuid}`))) continue;
        const problem =
          "its VM is transient, and would vanish when it is powered off: make it persistent with 'virsh define'";
        found.set(uuid, { name: name.trim(), host, ...(lines.includes(`transient ${uuid}`) && { problem }) });
      }
    }
    return found;
  }

  async admit(uuids: readonly string[]) {
    const keys = await Promise.all(uuids.map(async (uuid) => ({ uuid, ...(await newKey(`holdfast-fence-${uuid}`)) })));
    // The empty line is for a file that does not end with a line break.
    const lines = ['', ...keys.map(({ uuid, publicKey }) => `${keyRestrictions(uuid)} ${publicKey}`)];
    const script = `set -e\numask 077\nmkdir -p ~/.ssh\ncat >>~/.ssh/authorized_keys <<'END'\n${lines.join('\n')}\nEND\n`;
    for (const host of this.#hosts) await this.#run(host, script, 'add its keys to ~/.ssh/authorized_keys');
    const common = { ...this.#parameters, known_hosts: preferred(this.#hostKeys, this.#hosts.length).join(',') };
    return new Map(keys.map(({ uuid, privateKey }) => [uuid, { ...common, uuid, private_key: privateKey }]));
  }

  /** The script goes to sh, whatever the user's login shell is. */
  async #run(host: string, script: string, purpose: string): Promise<string> {
    const { username, ipport: port } = this.#parameters;
    const address = `ssh://${username}@${host.includes(':') ? `[${host}]` : host}${port === undefined ? '' : `:${port}`}`;
    const { status, stdout } = await this.#ssh(address, 'sh', script);
    if (status === 0) return stdout;
    const remedy = `check that 'ssh ${username}@${host} virsh -c qemu:///system list' works here`;
    throw new DeviceProblem(`cannot ${purpose} on ${host} (ssh ended with ${status}): ${remedy}`);
  }
}

/** An RSA key takes six times the room of an Ed25519 key, which every sshd of the last ten years has. */
function preferred(keys: readonly string[], hosts: number): readonly string[] {
  const short = keys.filter((key) => key.startsWith('ssh-ed25519 '));
  return short.length >= hosts ? short : keys;
}

async function newKey(comment: string): Promise<{ readonly privateKey: string; readonly publicKey: string }> {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-key-'));
  const path = join(directory, 'key');
  try {
    const args = ['-q', '-t', 'ed25519', '-N', '', '-C', comment, '-f', path];
    const { failure } = await runProgram({ file: 'ssh-keygen', args, timeoutMs: 30_000 });
    if (failure !== null)
      throw new HoldfastError('HF_AGENT', `ssh-keygen has failed (${failure}): run 'apt install openssh-client'`);
    return { privateKey: await readFile(path, 'utf8'), publicKey: (await readFile(`${path}.pub`, 'utf8')).trim() };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
