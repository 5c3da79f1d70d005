/** Declares the commands that show the cluster and its history. */

import { type Command, InvalidArgumentError, Option } from 'commander';
import {
  changeOptions,
  changing,
  common,
  type Finish,
  isHaManager,
  namedSocket,
  parseInteger,
  portOption,
  run,
  withConfig,
} from '../kit/command-line.js';
import { parseDuration, parseSince } from '../kit/since.js';
import { addStatusCommand } from './status-command.js';

export function addInformationCommands(program: Command, finish: Finish): void {
  addStatusCommand(program, finish);
  program
    .command('explain [resource]')
    .description('explain why a resource runs where it does, node by node')
    .option('--without <node>', "instead, show where this node's resources would start if it failed now", oneNode)
    .action(async (sid: string | undefined, { without }: { readonly without?: string }, command: Command) => {
      const actions = await import('./explain.js');
      if (without !== undefined) finish(await actions.explainLoss(without, sid, common(command)));
      else if (sid !== undefined) finish(await actions.explain(sid, common(command)));
      else command.error("error: missing required argument 'resource'");
    });
  program
    .command('incidents [id...]')
    .description('show what has happened since yesterday: failures with their consequences, and who changed what')
    .addOption(
      since('apart from unacknowledged failures, omit what ended before this time').default(dayMs, 'a day ago'),
    )
    .option('--ack', 'acknowledge these incidents, or all')
    .action(async (ids: readonly string[], { since: ageMs, ack }, command: Command) => {
      const { acknowledge, incidents } = await import('./incidents.js');
      const options = common(command);
      finish(
        await (ack === true ? acknowledge(options, ids) : incidents({ ...options, ids, sinceMs: Date.now() - ageMs })),
      );
    });
  program
    .command('decisions')
    .description('list the decisions of the manager and of users, with their reasons')
    .option('--service <resource>', 'only decisions about this resource')
    .option('--node <node>', 'only decisions about this node')
    .option('--user <user>', 'only changes made by this user')
    .addOption(since('only decisions since this time'))
    .addOption(since('only decisions before this time', 'until'))
    .addOption(
      new Option('--limit <count>', 'the number of decisions, 1 to 1000')
        .default(30)
        .argParser((text) => parseInteger('--limit', text, 1, 1_000)),
    )
    .action(async ({ limit, service, node, user, since: sinceAgeMs, until: untilAgeMs }, command) => {
      const timeOf = (ageMs: number | undefined) => (ageMs === undefined ? undefined : Math.floor(Date.now() - ageMs));
      const filter = { limit, service, node, user, since: timeOf(sinceAgeMs), until: timeOf(untilAgeMs) };
      finish(await (await import('./decisions.js')).decisions(filter, common(command)));
    });
  if (!isHaManager(program))
    program
      .command('tasks')
      .description('list the starts, stops and moves in progress, and those that have recently ended')
      .action(async (_options, command) => finish(await (await import('./tasks.js')).tasks(common(command))));
  if (!isHaManager(program)) {
    program
      .command('health')
      .description(
        'print one line for a monitoring system, and exit with 0 (OK), 1 (WARNING), 2 (CRITICAL) or 3 (UNKNOWN)',
      )
      .action(async (_options, command) => finish(await (await import('./health.js')).health(common(command))));
    program
      .command('failed-starts [resource]')
      .description('show the last failed starts on all nodes, with what their commands printed')
      .action(async (sid: string | undefined, _options, command) =>
        finish(await (await import('./failed-starts.js')).failedStarts(sid, common(command))),
      );
  }
  program
    .command('watch')
    .description('print events as they happen, one per line, until Ctrl-C')
    .action(async (_options, command) => finish(await (await import('./decisions.js')).watch(common(command))));
  program
    .command('config [resource]')
    .description('show the configuration of one resource, or of all')
    .option('--type <type>', 'only resources of this type, such as vm')
    .addOption(new Option('--definition', 'print the XML of a VM that a failover would start').conflicts('type'))
    .action(async (sid, { type, definition }, command) => {
      const actions = await import('../resources/config.js');
      finish(
        await (definition ? actions.definition(sid, common(command)) : actions.config(sid, type, common(command))),
      );
    });
  program
    .command('timing')
    .description('show the times behind fencing, and what would make a failover late or impossible')
    .action(async (_options, command) => finish(await (await import('./timing.js')).timing(common(command))));
}

const dayMs = 86_400_000;

/** An option whose value is a time. The command gets its age, so that the default can be one, too. */
function since(description: string, name = 'since'): Option {
  return new Option(`--${name} <time>`, `${description}, such as 2h, yesterday or "2026-12-24 01:00"`).argParser(
    (text) => {
      const nowMs = Date.now();
      return nowMs - parseSince(text, nowMs);
    },
  );
}

/** Commander would silently keep the last one, and the answer would seem to cover the loss of both. */
function oneNode(node: string, earlier: string | undefined): string {
  if (earlier !== undefined) throw new InvalidArgumentError('Name one node at a time.');
  return node;
}

export function addMuteCommands(program: Command, finish: Finish): void {
  changing(program, 'mute [code] [name...]', 'mute a warning for what it is about now, or list the muted ones')
    .addOption(new Option('--for <time>', 'only for this long, such as 2h or 3d').argParser(parseDuration))
    .option('--all', 'also for the nodes and resources that it is about in the future')
    .action(async (code: string | undefined, names: readonly string[], given, command: Command) => {
      const { listMutes, mute } = await import('./mute.js');
      const request = { code: code ?? '', names, isForAll: given.all === true, forMs: given.for };
      if (code !== undefined) finish(await mute(request, changeOptions(command)));
      else if (request.isForAll || request.forMs !== undefined)
        command.error("error: missing required argument 'code'");
      else finish(await listMutes(common(command)));
    });
  changing(program, 'unmute <code> [name...]', 'show a muted warning again').action(
    async (code: string, subjects: readonly string[], _options, command: Command) =>
      finish(
        await run(command, {
          path: '/v1/warnings/unmute',
          body: { code, subjects },
          done: () => `${code} is no longer muted${subjects.length === 0 ? '' : ` for ${subjects.join(', ')}`}`,
          unchanged: () => `${code} was not muted, so nothing was changed`,
        }),
      ),
  );
}

export function addWhy(program: Command, finish: Finish): void {
  withConfig(program.command('why').description('show why a node was last reset, with the evidence'))
    .option('--all', 'show all known resets, one per line')
    .option('--ack', 'acknowledge all resets and their incidents, so that the status no longer shows them')
    .addOption(new Option('--node <node>', 'ask that node instead of this one').conflicts('ack'))
    .action(async ({ all, ack, node, config }, command) => {
      const { acknowledge, why } = await import('./why.js');
      const options = { json: common(command).json, socket: namedSocket(command), config, all: all === true, node };
      finish(ack === true ? await acknowledge(options) : await why(options));
    });
}

export function addUi(program: Command, finish: Finish): void {
  program
    .command('ui')
    .summary('show the cluster in a browser')
    .description('show the cluster in a local browser, with its failovers on a timeline')
    .option('--allow-changes', 'let the page change the cluster too, with the permissions of this command')
    .addOption(portOption('live'))
    .action(async ({ allowChanges, port }, command: Command) => {
      const { serveLive } = await import('../ui/live.js');
      finish(await serveLive({ ...common(command), port, allowChanges: allowChanges === true }));
    });
}
