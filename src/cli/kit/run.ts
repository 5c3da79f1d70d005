/** Reads the command line, runs the command, and reports errors. */

import { basename } from 'node:path';
import { Command, CommanderError, Option } from 'commander';
import { versionText } from '../../api/version.js';
import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import { parseBoolean } from '../../core/state/settings.js';
import { type Finish, wordsOf } from './command-line.js';
import { crashFromOlderAgent, olderAgentContact } from './older-agent.js';
import { exitCodeOf, exitCodes, output, paintFor, print, printable, printJson } from './output.js';

type AddCommands = (program: Command, finish: Finish) => void;

/** Runs the command line of this process. Its other name is `ha-manager`, for scripts that were written for Proxmox VE. */
export function runAndExit(addCommands: AddCommands): void {
  // Without a listener, writing to a closed pipe (`| head -1`) would crash the process with a stack trace.
  process.stdout.on('error', () => undefined);
  process.stderr.on('error', () => undefined);
  const name = basename(process.argv[1] ?? '').startsWith('ha-manager') ? 'ha-manager' : 'holdfast';
  const words = process.argv.slice(2);
  // Replaces the command line of this process. Every user can read it, and it may contain a password for a resource.
  process.title = name;
  // Exits immediately, although the connection of a timed-out request may still be open.
  void runCommand(addCommands, name, words).then((exitCode) => process.exit(exitCode));
}

/**
 * Runs one command and prints its result, or its error.
 * @param name the name that the program was called by
 * @returns the exit code
 */
export async function runCommand(addCommands: AddCommands, name: string, typed: readonly string[]): Promise<number> {
  let exitCode: number = exitCodes.done;
  const asked: Asked = { version: '', helpOf: null };
  Object.assign(olderAgentContact, { hasAnswered: false, hasCommitted: false });
  const program = createProgram(
    addCommands,
    name,
    (code) => {
      exitCode = code;
    },
    asked,
  );
  const { args, called } = readTypedOptions(program, typed);
  try {
    await program.parseAsync(args, { from: 'user' }).catch(async (error: unknown) => {
      if (!(error instanceof CommanderError)) throw error;
      const help = asked.helpOf === null ? null : await helpText(asked.helpOf);
      // Commander ends --help and --version with an error, too.
      if (error.exitCode === 0) return print(help ?? asked.version.trimEnd());
      if (help !== null) output.stderr.write(`${help}\n`);
      throw error;
    });
    return exitCode;
  } catch (error) {
    const failure = failureOf(error, called);
    await report(failure, name, args.includes('--json'));
    return failure.exitCode;
  }
}

/** What commander would have printed. It cannot wait for the help to load, or for a write to fail. */
interface Asked {
  version: string;
  helpOf: Command | null;
}

async function helpText(command: Command, listsAll = false): Promise<string> {
  return (await import('../help/render.js')).renderHelp(command, listsAll);
}

function createProgram(addCommands: AddCommands, name: string, finish: Finish, asked: Asked): Command {
  const program = new Command(name)
    .description('High availability for VMs, containers and services on a corosync cluster')
    .version(versionText, '--version', 'show the versions of Holdfast and Node.js')
    .helpOption('-h, --help', 'show this help')
    .option('--json', 'print JSON, also for errors')
    .addOption(
      new Option('--socket <path>', 'the socket of holdfastd')
        .env('HOLDFAST_SOCKET')
        .default('/run/holdfast/holdfast.sock'),
    )
    .configureHelp({
      showGlobalOptions: true,
      formatHelp: (command) => {
        asked.helpOf = command;
        return '';
      },
    })
    .exitOverride()
    .configureOutput({
      writeOut: (text) => {
        asked.version += text;
      },
      writeErr: (text) => output.stderr.write(text),
      // `runCommand` reports errors.
      outputError: () => undefined,
    });
  addCommands(program, finish);
  addHelpCommands(program);
  return program;
}

interface Failure {
  readonly code: ErrorCode;
  readonly message: string;
  readonly exitCode: number;
}

/** @param called the words of the command, as in `holdfast rules add` */
function failureOf(error: unknown, called: string): Failure {
  if (error instanceof CommanderError) {
    return { code: 'HF_ARGUMENT', message: usageMessage(error, called), exitCode: exitCodes.usage };
  }
  const known = error instanceof HoldfastError ? error : crashFromOlderAgent();
  if (known !== null) return { code: known.code, message: known.message, exitCode: exitCodeOf(known.code) };
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return { code: 'HF_INTERNAL', message: `"${called}" has a bug: ${text}`, exitCode: exitCodes.failed };
}

/**
 * The names that other tools use for commands. The most similar name may do something else: `remove` is similar to
 * `move`.
 */
const otherNames: Readonly<Record<string, string>> = {
  move: 'migrate',
  restart: 'retry, or stop and start',
  reboot: 'maintenance, or shutdown reboot',
  poweroff: 'shutdown',
  delete: 'remove',
  list: 'status',
  history: 'incidents',
  log: 'decisions or watch',
};

/** Turns commander's `error: unknown command 'x'\n(Did you mean y?)` into one sentence. */
function usageMessage(error: CommanderError, called: string): string {
  const message = error.message
    .replace(/^error: /, '')
    .replace(/\s*\n\s*/g, ' ')
    .replace(/\.$/, '');
  const [, typed = ''] = /^unknown command '(\S+)'/.exec(message) ?? [];
  const meant = Object.hasOwn(otherNames, typed) ? otherNames[typed] : undefined;
  const problem =
    error.code === 'commander.help'
      ? 'a command is missing'
      : meant === undefined
        ? message
        : `unknown command '${typed}' (Did you mean ${meant}?)`;
  return `${problem}; see "${called} --help"`;
}

async function report({ code, message }: Failure, name: string, json: boolean): Promise<void> {
  const asText = () => {
    const { stderr } = output;
    stderr.write(`${paintFor(stderr)('bad', `${name}:`)} ${printable(message)} [${code}]\n`);
  };
  if (json) await printJson({ error: { code, message } }).catch(asText);
  else asText();
}

/** Adds `help` to the program and to each command that has subcommands. The `help` of commander takes only one word. */
function addHelpCommands(parent: Command): void {
  if (parent.commands.length === 0) return;
  parent.commands.forEach(addHelpCommands);
  const help = parent.command('help [command...]').description('show the help for a command');
  if (parent.parent === null) help.option('--all', 'list all commands, and the exit codes');
  help.action(async (words: readonly string[], { all }: { readonly all?: boolean }) => {
    await print(await helpText(words.reduce(commandNamed, parent), all));
  });
}

/** @throws HF_ARGUMENT */
function commandNamed(parent: Command, word: string): Command {
  const found = subcommandOf(parent, word);
  if (found !== undefined) return found;
  const near = nearestName(
    word,
    parent.commands.map((each) => each.name()),
  );
  const hint = near === undefined ? `see "${wordsOf(parent)} --help"` : `did you mean ${near}?`;
  throw new HoldfastError('HF_ARGUMENT', `unknown command '${word}': ${hint}`);
}

function subcommandOf(command: Command, name: string): Command | undefined {
  return command.commands.find((each) => each.name() === name || each.aliases().includes(name));
}

interface TypedOptions {
  readonly args: readonly string[];
  /** The words of the command that was called, as in `holdfast rules add`. */
  readonly called: string;
}

/**
 * Translates the spellings of options that `ha-manager` accepts into the one that commander accepts:
 * `-state stopped` becomes `--state stopped`. In `remove --purge vm:100` the resource must not become the value of the
 * option, so a boolean option gets an explicit value while the command still lacks required arguments.
 */
function readTypedOptions(program: Command, typed: readonly string[]): TypedOptions {
  const args: string[] = [];
  const rest = [...typed];
  let command = program;
  let operands = 0;
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    const option = optionOf(command, arg);
    const inner = operands === 0 ? subcommandOf(command, arg) : undefined;
    if (arg === '--') {
      args.push(arg, ...rest.splice(0));
    } else if (option !== null) {
      const required = command.registeredArguments.filter((argument) => argument.required).length;
      args.push(...withValue(option, rest, operands < required));
    } else {
      args.push(arg);
      if (inner !== undefined) command = inner;
      else if (!arg.startsWith('-')) operands += 1;
    }
  }
  return { args, called: wordsOf(command) };
}

interface TypedOption {
  readonly option: Option;
  /** The option with two dashes, and with its value if that was written in the same word. */
  readonly text: string;
  readonly hasValue: boolean;
}

function optionOf(command: Command, arg: string): TypedOption | null {
  const [, name, value] = /^--?([a-z][a-z_-]+)(=.*)?$/s.exec(arg) ?? [];
  if (name === undefined) return null;
  for (let each: Command | null = command; each !== null; each = each.parent) {
    const option = each.options.find((known) => [known.short, known.long].includes(`--${name}`));
    if (option !== undefined) return { option, text: `--${name}${value ?? ''}`, hasValue: value !== undefined };
  }
  return null;
}

/** Returns the option with its value, which it removes from `rest`. */
function withValue({ option, text, hasValue }: TypedOption, rest: string[], lacksOperands: boolean): readonly string[] {
  if (hasValue) return [text];
  if (option.required) return [text, ...rest.splice(0, 1)];
  if (option.optional && lacksOperands && parseBoolean(rest[0] ?? '') === null) return [`${text}=1`];
  return [text];
}
