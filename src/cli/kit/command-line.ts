/** The common options of commands, and the parsers of their arguments. The parsers throw only HF_ARGUMENT. */

import { type Command, Option } from 'commander';
import { HoldfastError } from '../../core/errors.js';
import { parseBoolean, splitList } from '../../core/state/settings.js';
import type { Change, CommonOptions } from './agent-client.js';
import type { ChangeOptions } from './changes.js';
import type { ExitCode } from './output.js';
import { warn } from './output.js';
import type { Several, SeveralOptions } from './several.js';

const defaultTimeoutS = 30;
/** The status server answers every change within 120 s, committed or not. */
export const maxTimeoutS = 120;

/** Receives the exit code of the command that ran. */
export type Finish = (code: ExitCode) => void;

/** With the name by which the program was called. */
export interface CalledOptions extends CommonOptions {
  readonly asHaManager: boolean;
}

export function common(command: Command): CalledOptions {
  const { socket, json } = command.optsWithGlobals();
  return { socket: String(socket), json: json === true, asHaManager: isHaManager(command) };
}

/** True if the program was called `ha-manager`, as in Proxmox VE. */
export function isHaManager(command: Command): boolean {
  return command.parent === null ? command.name() === 'ha-manager' : isHaManager(command.parent);
}

/** Returns the command as it is typed, such as `holdfast rules add`. */
export function wordsOf(command: Command): string {
  return command.parent === null ? command.name() : `${wordsOf(command.parent)} ${command.name()}`;
}

/** Returns the same without the program's name, such as `rules add`. */
export function pathOf(command: Command): string {
  return wordsOf(command).split(' ').slice(1).join(' ');
}

/** Returns the socket that the user named, in an option or the environment, or null if the configuration decides. */
export function namedSocket(command: Command): string | null {
  const source = command.getOptionValueSourceWithGlobals('socket');
  return source === undefined || source === 'default' ? null : common(command).socket;
}

/** Declares a command that changes the cluster. Its action calls `run`. */
export function changing(parent: Command, usage: string, description: string, timeoutS?: number): Command {
  return withTimeout(parent.command(usage).description(description), timeoutS).option(
    '--dry-run',
    'only show what would happen, and change nothing',
  );
}

/** Declares a command that changes one resource, or several after a confirmation. Its action calls `runSeveral`. */
export function severally(parent: Command, usage: string, description: string): Command {
  const command = changing(parent, usage, description);
  return isHaManager(parent) ? command : command.option('--yes', 'do not ask before changing several resources');
}

export function withTimeout(command: Command, timeoutS = defaultTimeoutS): Command {
  return command.addOption(
    new Option('--timeout <seconds>', 'how long to wait for the change to be committed')
      .default(timeoutS * 1000, String(timeoutS))
      .argParser((text) => 1000 * parseInteger('--timeout', text, 1, maxTimeoutS)),
  );
}

export function withWaitTimeout(command: Command, description: string, defaultS = 3_600): Command {
  return command.addOption(
    new Option('--wait-timeout <seconds>', description)
      .default(defaultS * 1000, String(defaultS))
      .argParser((text) => 1000 * parseInteger('--wait-timeout', text, 1, 86_400)),
  );
}

/** Gives a command for resources `--wait`. Its changes need a `goal`. */
export function waitable(command: Command): Command {
  command.option('--wait', 'show the progress, and exit with the outcome: 1 if it fails, 4 if the time is up');
  return withWaitTimeout(command, 'how long --wait waits');
}

export function waitOption(command: Command): { readonly waitMs?: number } {
  const { wait, waitTimeout } = command.opts<{ readonly wait?: boolean; readonly waitTimeout: number }>();
  return wait === true ? { waitMs: waitTimeout } : {};
}

/** Requests a change from the agent, or a preview of it if the command line has --dry-run. */
export async function run(command: Command, change: Change): Promise<ExitCode> {
  return (await import('./changes.js')).change(change, changeOptions(command));
}

export async function runSeveral(command: Command, several: Several): Promise<ExitCode> {
  const { changeSeveral } = await import('./several.js');
  return changeSeveral(several, severalOptions(command));
}

export function severalOptions(command: Command): SeveralOptions {
  return { ...changeOptions(command), yes: command.opts().yes === true };
}

export function changeOptions(command: Command): ChangeOptions {
  const { timeout, dryRun } = command.opts<{ readonly timeout: number; readonly dryRun?: boolean }>();
  return { ...common(command), ...waitOption(command), timeoutMs: timeout, dryRun: dryRun === true };
}

/** Declares a boolean option. As in Proxmox VE, the option alone means 1. */
export function flag(name: string, description: string): Option {
  return new Option(`--${name} [0|1]`, description).argParser((text) => parseFlag(`--${name}`, text));
}

/** Proxmox VE refuses a change if its file has another digest. Holdfast changes only the given settings, in one step. */
export function withDigest(command: Command): Command {
  if (!isHaManager(command)) return command;
  return command.option('--digest <sha1>', 'accepted for scripts, and not checked').hook('preAction', () => {
    if (command.opts().digest !== undefined)
      warn('--digest is not checked, because Holdfast has no configuration files');
  });
}

/** Collects the values of an option that may be repeated. */
export function collect(value: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, value];
}

/** `--unset NAME`, which may be repeated, and `--delete NAME,NAME` as in Proxmox VE. */
export interface UnsetArguments {
  readonly unset?: readonly string[];
  readonly delete?: readonly string[];
}

/** @param what can be unset, as in "a setting" */
export function withUnset(command: Command, what: string): Command {
  return command
    .option('--unset <name>', `reset ${what} to its default; may be repeated`, collect)
    .option('--delete <names>', 'the same for several names, separated by commas; may be repeated', collect);
}

export function parseUnset({ unset = [], delete: deleted = [] }: UnsetArguments): readonly string[] | undefined {
  const names = [...unset, ...deleted.flatMap(splitList)];
  return names.length === 0 ? undefined : [...new Set(names)];
}

export function parseInteger(name: string, text: string, lowest: number, highest: number): number {
  const value = Number(text);
  if (!/^-?\d{1,9}$/.test(text) || value < lowest || value > highest) {
    throw new HoldfastError('HF_ARGUMENT', `${name} must be an integer from ${lowest} to ${highest}, not "${text}"`);
  }
  return value;
}

/** Accepts every spelling of a boolean that Proxmox VE accepts. */
function parseFlag(name: string, text: string): boolean {
  const value = parseBoolean(text);
  if (value === null) throw new HoldfastError('HF_ARGUMENT', `${name} must be 0 or 1, not "${text}"`);
  return value;
}

export function parseName(what: string, text: string): string {
  if (text === '') throw new HoldfastError('HF_ARGUMENT', `${what} must not be empty: give a name, or omit it`);
  return text;
}

/** Parses `name=value` arguments. A value may be empty, and may contain further equals signs. */
export function parsePairs(what: string, pairs: readonly string[]): Readonly<Record<string, string>> {
  const values = new Map<string, string>();
  for (const pair of pairs) {
    const at = pair.indexOf('=');
    if (at < 1) throw new HoldfastError('HF_ARGUMENT', `the ${what} "${pair}" must be written NAME=VALUE`);
    const name = pair.slice(0, at);
    if (values.has(name)) throw new HoldfastError('HF_ARGUMENT', `the ${what} "${name}" is given twice`);
    values.set(name, pair.slice(at + 1));
  }
  return Object.fromEntries(values);
}

/** Adds `--config`. It has no default value, because only the default file may be missing. */
export function withConfig(command: Command): Command {
  return command.addOption(
    new Option(
      '--config <file>',
      'the configuration file of holdfastd (default: /etc/holdfast/holdfast.conf, if it exists)',
    ).argParser((text) => parseName('--config', text)),
  );
}

/** The ports of the pages, unless they are taken. */
export const defaultPorts = { live: 5420, simulator: 5421 } as const;

export function portOption(page: keyof typeof defaultPorts): Option {
  return new Option(
    '--port <number>',
    `the port for the browser (default: ${defaultPorts[page]}, or else a free one)`,
  ).argParser((text) => parseInteger('--port', text, 1, 65_535));
}
