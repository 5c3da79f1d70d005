/** The commands that add, change, start, stop and move resources. */

import { type Command, Option } from 'commander';
import { stackNamed } from '../../control/changes/stacks.js';
import { HoldfastError } from '../../core/errors.js';
import { isPlainProbe } from '../../core/secrets.js';
import { defaultsOf } from '../../core/state/defaults.js';
import {
  allowedValues,
  parseValue,
  type ResourceSetting,
  requestedStates,
  resourceSettings,
  showValue,
} from '../../core/state/settings.js';
import { type Change, type CommonOptions, resourcePath } from '../kit/agent-client.js';
import {
  changing,
  collect,
  common,
  type Finish,
  flag,
  isHaManager,
  maxTimeoutS,
  parseInteger,
  parsePairs,
  parseUnset,
  run,
  runSeveral,
  severally,
  type UnsetArguments,
  waitable,
  withDigest,
  withUnset,
} from '../kit/command-line.js';
import { readParameters } from '../kit/parameters.js';
import { checkTyped, isGuest } from '../proxmox/ha-manager.js';
import { check } from './check.js';
import { addProbeCommands } from './probe.js';

const requested = { kind: 'requested' } as const;

/** Each setting, by its name in a request, with the flag that sets it. */
const settingFlags = Object.entries<ResourceSetting>(resourceSettings).map(
  ([name, row]) => [name, flagOf(name, row)] as const,
);

function flagOf(name: string, row: ResourceSetting): Option {
  const [usual, onProxmox] = [false, true].map((isProxmox) =>
    showValue(Reflect.get(defaultsOf('vm', isProxmox), name)),
  );
  const initial = usual === onProxmox ? usual : `${usual}, on Proxmox VE ${onProxmox}`;
  const range = 'min' in row ? `${row.min} to ${row.max}, ` : '';
  const help = initial === '' ? row.help : `${row.help} (${range}default ${initial})`;
  if (row.type === 'boolean') return flag(row.flag, help);
  const alias = row.pveName === undefined || row.pveName === row.flag ? '' : `--${row.pveName}, `;
  const option = new Option(`${alias}--${row.flag} <${row.type === 'resources' ? 'resource,...' : row.type}>`, help);
  // The choices are for the help and the completion. The parser below replaces theirs, to word all errors alike.
  if (row.type === 'choice') option.choices(row.words);
  return option.argParser((text, earlier: unknown) => {
    const value = parseValue(row, text);
    // A list may be given in parts.
    if (Array.isArray(value) && Array.isArray(earlier)) return [...earlier, ...value];
    if (value !== null) return value;
    const given = row.flag === 'probe' && !isPlainProbe(text) ? '' : `, not "${text}"`;
    throw new HoldfastError('HF_ARGUMENT', `--${row.flag} must be ${allowedValues(row)}${given}`);
  });
}

/** As in Proxmox VE, `ha-manager` takes one name. */
function sidArgument(program: Command): string {
  return isHaManager(program) ? '<resource>' : '<resource...>';
}

function withResourceOptions(command: Command): Command {
  command
    .option('--agent <agent>', 'the resource agent, such as ocf:heartbeat:IPaddr2')
    .option('--param <name=value>', 'a parameter of the resource agent; may be repeated', collect)
    .option('--from <name=file>', 'a parameter whose value is in a file, such as a password; may be repeated', collect)
    .addOption(
      new Option(
        '--state <state>',
        'the requested state; "disabled" also clears the error state, "ignored" leaves it unmanaged, "enabled" means "started"',
      ).choices([...requestedStates, 'enabled']),
    );
  for (const [, option] of settingFlags) command.addOption(option);
  return command;
}

/** The options of `add` and `set`, as commander passes them. */
interface ResourceArguments {
  readonly param?: readonly string[];
  readonly from?: readonly string[];
  readonly [option: string]: unknown;
}

/** Returns the body of a request with everything that was given. */
async function bodyOf(pairs: readonly string[], given: ResourceArguments): Promise<Readonly<Record<string, unknown>>> {
  const { agent, state, param = [], from } = given;
  const parameters = parsePairs('parameter', [...param, ...(await readParameters(from)), ...pairs]);
  const settings = settingFlags.map(([name, option]) => [name, given[option.attributeName()]]);
  return {
    agent,
    state,
    parameters: Object.keys(parameters).length === 0 ? undefined : parameters,
    ...Object.fromEntries(settings),
  };
}

export function addResourceCommands(program: Command, finish: Finish): void {
  // The agent first examines the resource, for which libvirt may have to start.
  withResourceOptions(
    waitable(changing(program, 'add <resource> [name=value...]', 'add a resource and start it', maxTimeoutS)),
  )
    .option('--node <node>', 'the node whose copy is kept, or to start it on')
    .option('--source <node>', 'the node that has the VM or container, if several have one of that name')
    .addOption(flag('fix', 'fix what prevents it on the node that has it, such as autostart at boot'))
    .action(async (sid: string, pairs: readonly string[], given: ResourceArguments, command: Command) => {
      const body = { sid, node: given.node, source: given.source, fix: given.fix, ...(await bodyOf(pairs, given)) };
      finish(await run(command, { path: '/v1/resources', body, goal: requested, done: (name) => `added ${name}` }));
    });
  const set = withDigest(
    waitable(severally(program, 'set <resource> [name=value...]', 'change the settings or parameters of resources')),
  );
  if (!isHaManager(program)) set.usage('[options] <resource...> [name=value...]');
  set.addOption(flag('force', 'change it although a new probe fails, or it might not start again'));
  withUnset(withResourceOptions(set), 'a setting or parameter').action(
    async (sid: string, rest: readonly string[], given: ResourceArguments & UnsetArguments, command: Command) => {
      // Resource names contain no equals sign, and come first.
      const more = isHaManager(program) ? 0 : rest.findIndex((word) => word.includes('='));
      const names = [sid, ...rest.slice(0, more < 0 ? rest.length : more)];
      if (given.stack !== undefined && names.some((name) => stackNamed(name) !== null)) {
        const text =
          'a stack cannot be renamed or merged with another: dissolve it with --unset stack, then name its parts from the bottom up';
        throw new HoldfastError('HF_ARGUMENT', text);
      }
      const body = {
        ...(await bodyOf(rest.slice(names.length - 1), given)),
        unset: parseUnset(given),
        force: given.force,
      };
      const changeOf = (each: string): Change => ({
        path: resourcePath(each),
        body,
        goal: requested,
        done: (name) => `changed ${name}`,
      });
      finish(await runSeveral(command, { names, verb: 'Change', changeOf, isOrdered: given.stack !== undefined }));
    },
  );
  if (!isHaManager(program))
    program
      .command('guests')
      .description('list the unmanaged VMs and containers of all nodes')
      .action(async (_options, command) => finish(await (await import('./guests.js')).guests(common(command))));
  addRemoveCommand(program, finish);
  addCheckCommand(program, finish);
  addStateCommands(program, finish);
  addMoveCommands(program, finish);
}

/** As in Proxmox VE, `ha-manager remove` leaves a guest running, and also removes it from rules. */
function addRemoveCommand(program: Command, finish: Finish): void {
  const isPve = isHaManager(program);
  const description = `${isPve ? 'remove' : 'stop'} resources and delete their configuration`;
  waitable(severally(program, `remove ${sidArgument(program)}`, description))
    .addOption(
      flag(
        'purge',
        `also remove them from rules and from the dependencies of other resources${isPve ? ' (default 1)' : ''}`,
      ),
    )
    .addOption(flag('keep-running', `do not stop them${isPve ? ' (default 1 for VMs and containers)' : ''}`))
    .action(async (sids: string | readonly string[], given: RemoveArguments, command: Command) => {
      const purge = given.purge ?? (isPve || undefined);
      if (isPve) [sids].flat().forEach(checkTyped);
      const { removalOfRunning } = await import('./removal.js');
      const changeOf = (sid: string): Change => ({
        goal: { kind: 'removed' },
        ...((given.keepRunning ?? (isPve && isGuest(sid)))
          ? removalOfRunning(sid, purge === true)
          : { path: resourcePath(sid, 'remove'), body: { purge }, done: (name) => `stopping and removing ${name}` }),
      });
      finish(await runSeveral(command, { names: [sids].flat(), verb: 'Remove', changeOf }));
    });
}

interface RemoveArguments {
  readonly purge?: boolean;
  readonly keepRunning?: boolean;
}

function addCheckCommand(program: Command, finish: Finish): void {
  program
    .command('check <resource> [node]')
    .description('check which nodes can run a resource, before or after it is added')
    .option('--agent <agent>', 'the resource agent of a resource that has not been added yet')
    .option('--param <name=value>', 'a parameter of that agent; may be repeated', collect)
    .option('--from <name=file>', 'a parameter whose value is in a file; may be repeated', collect)
    .addOption(flag('fix', 'fix what would harm it on this node, such as autostart at boot'))
    .action(async (sid: string, node: string | undefined, given: ResourceArguments, command: Command) => {
      if (given.fix && node !== undefined) {
        const text = `--fix works on this node, and cannot be combined with a node name: omit ${node}`;
        throw new HoldfastError('HF_ARGUMENT', text);
      }
      const { agent, parameters } = await bodyOf([], given);
      const request = { sid, agent, parameters, fix: given.fix };
      finish(await check(request, node, command.optsWithGlobals<CommonOptions>()));
    });
}

/** The commands that need nothing but names. */
const stateCommands = [
  {
    action: 'enable',
    verb: 'Start',
    description: 'start resources and keep them running',
    done: (name: string) => `enabled ${name}`,
  },
  {
    action: 'disable',
    verb: 'Disable',
    description: 'stop resources and keep them stopped; also clears the error state',
    done: (name: string) => `disabled ${name}`,
  },
] as const;

function addStateCommands(program: Command, finish: Finish): void {
  for (const { action, verb, description, done } of stateCommands) {
    const command = waitable(severally(program, `${action} ${sidArgument(program)}`, description));
    if (action === 'enable') command.alias('start');
    command.action(async (sids: string | readonly string[], _options, command: Command) => {
      const changeOf = (sid: string): Change => ({ path: resourcePath(sid, action), body: {}, goal: requested, done });
      finish(await runSeveral(command, { names: [sids].flat(), verb, changeOf }));
    });
  }
  addRetryCommand(program, finish);
  addStopCommand(program, finish);
  addRestartCommand(program, finish);
  if (!isHaManager(program)) addProbeCommands(program, finish);
}

function addRestartCommand(program: Command, finish: Finish): void {
  const description = 'stop resources after their dependants, and start them all again';
  waitable(severally(program, `restart ${sidArgument(program)}`, description)).action(
    async (sids: string | readonly string[], _options, command: Command) => {
      const changeOf = (sid: string): Change => ({
        path: resourcePath(sid, 'restart'),
        body: {},
        goal: requested,
        done: (name) => `restarting ${name}`,
      });
      finish(await runSeveral(command, { names: [sids].flat(), verb: 'Restart', changeOf, isMove: true }));
    },
  );
}

function addRetryCommand(program: Command, finish: Finish): void {
  waitable(severally(program, `retry ${sidArgument(program)}`, 'retry resources in the error state now')).action(
    async (sids: string | readonly string[], _options, command: Command) => {
      const changeOf = (sid: string): Change => ({
        path: resourcePath(sid, 'retry'),
        body: {},
        goal: requested,
        done: (name) => `retrying ${name}`,
        unchanged: (name) => `${name} is not in error: nothing was changed`,
        ifUnknown: `${sid} may have stayed disabled: if 'holdfast status' says so, run 'holdfast enable ${sid}'`,
      });
      finish(await runSeveral(command, { names: [sids].flat(), verb: 'Retry', changeOf, state: 'error' }));
    },
  );
}

function addStopCommand(program: Command, finish: Finish): void {
  const description = 'stop resources; [seconds] limits how long that may take, 0 forces it';
  if (isHaManager(program)) {
    waitable(changing(program, 'stop <resource> [seconds]', description)).action(
      async (sid: string, seconds: string | undefined, _options, command: Command) => {
        finish(await run(command, stopChange(sid, seconds)));
      },
    );
    return;
  }
  waitable(severally(program, 'stop <resource...>', description))
    .usage('[options] <resource...> [seconds]')
    .option('--within <seconds>', 'the same as [seconds], which can follow only one name or pattern')
    .action(async (words: readonly string[], { within }: { readonly within?: string }, command: Command) => {
      const { names, seconds } = readStop(words, within);
      const changeOf = (sid: string): Change => stopChange(sid, seconds);
      // An invalid time limit is refused before any prompt.
      changeOf('');
      finish(await runSeveral(command, { names, verb: 'Stop', changeOf }));
    });
}

/**
 * Separates the time limit from the names. A number after one name is always the limit, but after several it is
 * ambiguous.
 */
function readStop(
  words: readonly string[],
  within: string | undefined,
): { readonly names: readonly string[]; readonly seconds: string | undefined } {
  const last = words.at(-1) ?? '';
  if (words.length === 1 || !/^[-+.\d]/.test(last) || last.includes(':')) return { names: words, seconds: within };
  if (words.length === 2 && within === undefined) return { names: words.slice(0, 1), seconds: last };
  const text = `${last} could be a resource or a time limit: write vm:${last}, or --within ${last}`;
  throw new HoldfastError('HF_ARGUMENT', text);
}

/** @throws HF_ARGUMENT */
export function stopChange(sid: string, seconds: string | undefined): Change {
  const timeoutS = seconds === undefined ? undefined : parseInteger('the time limit', seconds, 0, 86_400);
  return { path: resourcePath(sid, 'stop'), body: { timeoutS }, goal: requested, done: (name) => `stopping ${name}` };
}

const moves = [
  ['migrate', 'move resources to another node, live if their type allows it'],
  ['relocate', 'stop resources and start them on another node'],
] as const;

export function addMoveCommands(parent: Command, finish: Finish): void {
  // Scripts for Proxmox VE give one name.
  const isPve = isHaManager(parent) || parent.name() === 'crm-command';
  const sid = isPve ? '<resource>' : '<resource...>';
  severally(parent, `cancel ${sid}`, 'cancel live migrations, so that the resources stay where they are').action(
    async (sids: string | readonly string[], _options, command: Command) => {
      const done = (name: string) => `cancelling the move of ${name}`;
      const unchanged = (name: string) => `${name} is not moving: nothing was changed`;
      const changeOf = (each: string): Change => ({ path: resourcePath(each, 'cancel'), body: {}, done, unchanged });
      finish(
        await runSeveral(command, { names: [sids].flat(), verb: 'Cancel the moves of', changeOf, state: 'migrate' }),
      );
    },
  );
  for (const [kind, description] of moves) {
    const command = waitable(severally(parent, `${kind} <resource> <node${isPve ? '' : '...'}>`, description));
    if (!isPve) command.usage('[options] <resource...> <node>');
    command.action(async (sid: string, rest: string | readonly string[], _options, command: Command) => {
      const words = [sid, rest].flat();
      const node = words.at(-1) ?? '';
      const changeOf = (each: string): Change => ({
        path: resourcePath(each, kind),
        body: { node },
        goal: { kind: 'moved', node },
        done: (name) => `${name} will move to ${node}`,
        unchanged: (name) => `${name} is already on ${node}, or moving there: nothing was changed`,
      });
      finish(await runSeveral(command, { names: words.slice(0, -1), verb: 'Move', changeOf, isMove: true }));
    });
  }
}
