/**
 * The calls that libvirt-dbus does not offer. virsh fails alike whether libvirt has refused or has not answered, so a failure
 * is a refusal only if libvirt answers right afterwards.
 */

import type { CommandRunner } from '../../os/process.js';
import { runProgram } from '../../os/programs.js';
import type { Hardware } from './domain.js';

const limitMs = 30_000;
const keepBytes = 4 * 1024 * 1024;

/** The input of a child of Node is a socket, which virsh could not open. */
const fromInput = 'cat | virsh "$@"';
/** virsh reads one record from each file. The records are separated by NUL. */
const redefineAll = `cd "$(mktemp --directory)" || exit; trap 'rm -r "$PWD"' EXIT
split --separator='\\0' --lines=1 --suffix-length=5 --filter='tr --delete "\\000" >$FILE'
for file in *; do commands="$commands checkpoint-create $0 $file --redefine;"; done
virsh --quiet "$commands"`;

export class Virsh {
  readonly #run: CommandRunner;

  constructor(run: CommandRunner) {
    this.#run = run;
  }

  /** Returns the XML of each checkpoint, parents first. */
  async checkpointsOf(uuid: string): Promise<string[]> {
    const names = await this.#checkpointNames(uuid);
    const output = await this.#each(names, (name) => `checkpoint-dumpxml ${uuid} --no-domain --checkpointname ${name}`);
    const all = output.match(/<domaincheckpoint>.*?<\/domaincheckpoint>/gs) ?? [];
    if (all.length !== names.length) throw new Error('its checkpoints have changed while they were read');
    return all;
  }

  /** The exit status is that of the last record, so the caller has to read them again. */
  async redefineCheckpoints(uuid: string, records: readonly string[]): Promise<void> {
    await this.#output('sh', ['-c', redefineAll, uuid], records.join('\0'));
    const names = await this.#checkpointNames(uuid);
    if (names.length < records.length) throw new Error('libvirt has refused some of them');
  }

  /** Leaves their bitmaps in the disks. @param only default: all */
  async forgetCheckpoints(uuid: string, only?: readonly string[]): Promise<void> {
    const names = only ?? (await this.#checkpointNames(uuid)).reverse();
    await this.#each(names, (name) => `checkpoint-delete ${uuid} --metadata --checkpointname ${name}`);
  }

  /** Returns why libvirt cannot turn a definition into QEMU's command line; null if it can. It stores nothing. */
  whyUntranslatable(xml: string): Promise<string | null> {
    return this.#refusalOf(['domxml-to-native', 'qemu-argv', '--xml', '/dev/stdin'], xml);
  }

  /** Returns why QEMU on this node cannot provide this `<cpu>`; null if it can. */
  whyCpuIsLacking(cpu: string, { type, arch }: Hardware): Promise<string | null> {
    const kind = ['--virttype', type, ...(arch === '' ? [] : ['--arch', arch])];
    return this.#refusalOf(['hypervisor-cpu-compare', '/dev/stdin', ...kind, '--error'], cpu);
  }

  /** False also if libvirt does not answer. */
  async knowsVolume(pool: string, volume: string): Promise<boolean> {
    return (await this.#end('virsh', ['vol-path', '--pool', pool, '--vol', volume], '')).status === 0;
  }

  async refreshPool(pool: string): Promise<void> {
    await this.#output('virsh', ['pool-refresh', '--pool', pool]);
  }

  /** Rejects if libvirt does not answer. */
  async #refusalOf(args: readonly string[], input: string): Promise<string | null> {
    const end = await this.#end('sh', ['-c', fromInput, 'sh', ...args], input);
    if (end.status === 0) return null;
    await this.#output('virsh', ['version']);
    return reasonIn(end.stderr);
  }

  async #checkpointNames(uuid: string): Promise<string[]> {
    const output = await this.#output('virsh', ['checkpoint-list', uuid, '--name', '--topological']);
    return output.split('\n').filter((name) => name !== '');
  }

  /** Runs one command for each name, over one connection. */
  async #each(names: readonly string[], command: (quoted: string) => string): Promise<string> {
    const commands = names.map((name) => command(`"${name.replace(/["\\]/g, '\\$&')}"`));
    let output = '';
    // The kernel limits the length of one argument.
    for (let at = 0; at < commands.length; at += 200)
      output += await this.#output('virsh', ['--quiet', commands.slice(at, at + 200).join(';')]);
    return output;
  }

  async #output(file: string, args: readonly string[], input = ''): Promise<string> {
    const end = await this.#end(file, args, input);
    if (end.status !== 0) throw new Error(reasonIn(end.stderr));
    return end.stdout;
  }

  async #end(file: string, args: readonly string[], input: string) {
    const call = { file, args, input, timeoutMs: limitMs, keepBytes, explain: () => '' };
    const end = await runProgram(call, this.#run);
    if (end.kind !== 'exit') throw new Error(`virsh failed: ${end.failure}`);
    return end;
  }
}

/** For display only. Further lines quote the XML, which may have a password. */
function reasonIn(stderr: string): string {
  const lines = stderr.split('\n').filter((line) => line.startsWith('error: '));
  return (lines.at(-1) ?? stderr.split('\n')[0] ?? '').replace('error: ', '');
}
