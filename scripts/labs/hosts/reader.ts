/** A reader of the guide, who types its commands into terminals on the nodes and answers their questions. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { eventually, type HostLab, patienceMs } from './lab.js';
import { commandsOf } from './manual.js';
import { bmcPassword, nameOf } from './rack.js';

export const webhookPort = 8080;
/** The exit code of ssh when its host goes down. */
export const lostConnection = 255;

export interface Terminal {
  /** Resolves with the exit code of its command. */
  readonly ended: Promise<number | null>;
  screen(): string;
  press(keys: string): void;
}

export class Reader {
  /** What `cluster create` has printed. */
  token = '';
  /** The terminal in which `holdfast watch` runs. */
  watch: Terminal | null = null;
  /** The command that was typed last on node1, which the reader repeats while waiting for some output. */
  #last = '';
  /** The output of the command that has ended last. */
  #lastScreen = '';

  /** @param deb the package that `scripts/package` has built */
  constructor(
    readonly lab: HostLab,
    readonly deb: string,
  ) {}

  open(node: number, command: string): Terminal {
    const answers: readonly (readonly [RegExp, string])[] = [
      [/\[y\/n\] $/i, 'y'],
      [/name of this node.*: $/, nameOf(node)],
      [/token.*: $/, this.token],
      [/password \(.*: $/, bmcPassword],
      [/URL.*: $/, `http://192.0.2.10:${webhookPort}/`],
    ];
    // A shared ssh connection without a terminal here gives the remote one no modes, so Ctrl-C would do nothing.
    // It has no size either, and `status` omits what does not fit.
    const script = `stty sane rows 100 columns 200\nset -e\n${command}`;
    // Some commands wait for each node to boot.
    const ssh = spawn('ssh', [...this.lab.sshOptions, '-tt', nameOf(node), script], {
      timeout: 3 * patienceMs,
    });
    let printed = '';
    let answered = 0;
    const screen = () => stripVTControlCharacters(printed).replaceAll('\r\n', '\n');
    const press = (keys: string) => void ssh.stdin.write(keys);
    const take = (text: string) => {
      printed += text;
      const answer = answers.find(([question]) => question.test(screen().slice(answered)));
      if (answer === undefined) return;
      answered = screen().length;
      press(`${answer[1]}\r`);
    };
    for (const stream of [ssh.stdout, ssh.stderr]) stream.setEncoding('utf8').on('data', take);
    ssh.stdin.on('error', () => undefined);
    const ended = once(ssh, 'close').then(([code]): number | null => {
      appendFileSync(join(this.lab.directory, 'terminals.log'), `${nameOf(node)}# ${command}\n${screen()}[${code}]\n`);
      this.#lastScreen = screen();
      return code;
    });
    return { ended, screen, press };
  }

  /**
   * Types the commands of a block one by one, and returns what they print. Each has to succeed.
   * @param lastCodes the exit codes that the last one may have instead
   */
  async type(node: number, block: string, lastCodes: readonly number[] = [0]): Promise<string> {
    const commands = commandsOf(block);
    let printed = '';
    for (const [i, command] of commands.entries()) {
      const { ended, screen } = this.open(node, command);
      const code = await ended;
      if (code === null || !(i === commands.length - 1 ? lastCodes : [0]).includes(code)) {
        throw new Error(`'${command}' on ${nameOf(node)} ended with ${code}:\n${screen()}`);
      }
      printed += screen();
      if (node === 1) this.#last = command;
    }
    return printed;
  }

  /** Checks that a command which cannot be repeated has just printed these lines, in order. `...` ends a shortened one. */
  hasSeen(lines: string): void {
    let rest = this.#lastScreen;
    for (const line of lines.split('\n')) {
      const at = rest.indexOf(line.replace(/\.\.\.$/, ''));
      assert(at >= 0, `'${line}' is not at its place in:\n${this.#lastScreen}`);
      rest = rest.slice(at + 1);
    }
  }

  /** Repeats a command until it prints each of these lines, to which it may add a remark. */
  async see(lines: string, node = 1, command = this.#last): Promise<void> {
    await eventually(`'${command}' to print '${lines}'`, async () => {
      const { ended, screen } = this.open(node, command);
      await ended;
      const printed = screen().split(/[\r\n]/);
      return lines.split('\n').every((line) => printed.some((each) => each.startsWith(line)));
    });
  }
}
