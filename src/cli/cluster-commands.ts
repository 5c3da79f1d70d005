/** The commands that show the cluster, and those that change its nodes or the cluster as a whole. */

import { Argument, type Command, InvalidArgumentError, Option } from 'commander';
import { HoldfastError } from '../core/errors.js';
import { splitList } from '../core/state/settings.js';
import { addUpgradeCommands } from './cluster/upgrade.js';
import { addFenceCommands } from './fence-devices/commands.js';
import { type Change, segment } from './kit/agent-client.js';
import {
  changeOptions,
  changing,
  collect,
  common,
  type Finish,
  isHaManager,
  load,
  parseInteger,
  run,
  severally,
  severalOptions,
  withTimeout,
} from './kit/command-line.js';
import { parseSince } from './kit/since.js';
import { addMoveCommands, stopChange } from './resources/commands.js';

/** Only `holdfast` can show a part of the services. */
function addStatusCommand(program: Command, finish: Finish): void {
  const isPve = isHaManager(program);
  const command = program
    .command(isPve ? 'status' : 'status [sid...]')
    .description(isPve ? 'show the cluster, its nodes and its services' : 'show the cluster, or some of its services')
    .option('--verbose', 'also show the load of the nodes and the cluster options');
  if (!isPve) {
    command
      .addOption(
        new Option('--node <node>', 'only the services on this node; may be repeated').argParser(
          (text, earlier: readonly string[] = []) => [...earlier, ...splitList(text)],
        ),
      )
      .addOption(
        new Option('--state <state>', 'only services in this state, such as error; may be repeated').argParser(
          (text, earlier: readonly string[] = []) => [...earlier, ...splitList(text)],
        ),
      )
      .addOption(new Option('--sort <order>', 'the order of the services').choices(['name', 'node', 'state']));
  }
  command.action(async (...given: readonly unknown[]) => {
    const { status } = await import('./status/status.js');
    const { verbose, node: on, state: states, sort } = command.opts();
    const filter = { names: isPve ? [] : (given[0] as readonly string[]), nodes: on, states, sort };
    finish(await status(filter, { ...common(command), verbose: verbose === true }));
  });
}

export function addInformationCommands(program: Command, finish: Finish): void {
  addStatusCommand(program, finish);
  program
    .command('explain [sid]')
    .description('explain why a service runs where it does, node by node')
    .option('--without <node>', 'instead, show where the services of this node would start if it failed now', oneNode)
    .action(async (sid: string | undefined, { without }: { readonly without?: string }, command: Command) => {
      const actions = await load();
      if (without !== undefined) finish(await actions.explainLoss(without, sid, common(command)));
      else if (sid !== undefined) finish(await actions.explain(sid, common(command)));
      else command.error("error: missing required argument 'sid'");
    });
  program
    .command('incidents [id...]')
    .description('tell what has happened since yesterday: failures with what followed, and who has changed what')
    .addOption(since('leave out what was over before').default(dayMs, 'a day ago'))
    .option('--ack', 'acknowledge these incidents, or all')
    .action(async (ids: readonly string[], { since: ageMs, ack }, command: Command) => {
      const { acknowledge, incidents } = await import('./status/incidents.js');
      const options = common(command);
      finish(
        await (ack === true ? acknowledge(options, ids) : incidents({ ...options, ids, sinceMs: Date.now() - ageMs })),
      );
    });
  program
    .command('decisions')
    .description('list what the manager and the users have decided, with the reasons')
    .option('--service <sid>', 'only decisions about this service')
    .option('--node <node>', 'only decisions about this node')
    .option('--user <user>', 'only changes that this user has made')
    .addOption(since('only decisions since then'))
    .addOption(since('only decisions before that', 'until'))
    .addOption(
      new Option('--limit <count>', 'the number of decisions, 1 to 1000')
        .default(30)
        .argParser((text) => parseInteger('--limit', text, 1, 1_000)),
    )
    .action(async ({ limit, service, node, user, since: sinceAgeMs, until: untilAgeMs }, command) => {
      const timeOf = (ageMs: number | undefined) => (ageMs === undefined ? undefined : Math.floor(Date.now() - ageMs));
      const filter = { limit, service, node, user, since: timeOf(sinceAgeMs), until: timeOf(untilAgeMs) };
      finish(await (await load()).decisions(filter, common(command)));
    });
  program
    .command('watch')
    .description('print events as they happen, one per line, until Ctrl-C')
    .action(async (_options, command) => finish(await (await load()).watch(common(command))));
  program
    .command('config [sid]')
    .description('show the configuration of one resource, or of all')
    .option('--type <type>', 'only resources of this type, such as vm')
    .addOption(new Option('--definition', 'print the XML of a VM that a failover would start').conflicts('type'))
    .action(async (sid, { type, definition }, command) => {
      const actions = await load();
      finish(
        await (definition ? actions.definition(sid, common(command)) : actions.config(sid, type, common(command))),
      );
    });
  program
    .command('timing')
    .description('show the times behind fencing, and what would make a failover late or impossible')
    .action(async (_options, command) => finish(await (await load()).timing(common(command))));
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

export function addClusterCommands(program: Command, finish: Finish): void {
  if (!isHaManager(program)) addBalance(program, finish);
  const maintenance = program.command('maintenance').description('begin or end the maintenance of a node');
  addMaintenance(maintenance, finish);
  changing(program, 'disarm', 'suspend fencing and recovery in the whole cluster')
    .addArgument(disarmMode().default('freeze'))
    .action(async (mode: string, _options, command: Command) => finish(await run(command, disarmChange(mode))));
  changing(program, 'arm', 'resume fencing and recovery after "disarm"').action(async (_options, command: Command) =>
    finish(await run(command, armChange)),
  );
  addConfirmOff(program, finish);
  if (!isHaManager(program)) addForceQuorum(program, finish);
  if (!isHaManager(program)) addFenceCommands(program, finish);
  if (!isHaManager(program)) addUpgradeCommands(program, finish);
  program
    .command('shutdown')
    .description('prepare the shutdown of this node, and wait until no service runs here')
    .addArgument(
      new Argument('[kind]', 'what the machine will do afterwards').choices(['reboot', 'poweroff']).default('poweroff'),
    )
    .action(async (kind: string, _options, command: Command) => {
      const { telling, reportWhatStops } = await import('./nodes/shutdown-risks.js');
      const options = common(command);
      await reportWhatStops(options, kind);
      finish(await telling(options, (await load()).shutdown(kind, options)));
    });
  addImport(program, finish);
  addSetupCommands(program, finish);
  addCrmCommands(program, finish);
}

function addBalance(program: Command, finish: Finish): void {
  severally(program, 'balance', 'spread the services over the nodes again, for instance after one has returned')
    .option('--interrupt', 'also move services that have to be stopped for that')
    .action(async ({ interrupt }: { readonly interrupt?: boolean }, command: Command) => {
      const { balance } = await import('./placement/balance.js');
      finish(await balance(interrupt === true, severalOptions(command)));
    });
}

function addMaintenance(parent: Command, finish: Finish): void {
  for (const [action, description, enabled] of [
    ['enable', 'move all services off a node, and start no others there', true],
    ['disable', 'let a node run services again; those that were moved off it return', false],
  ] as const) {
    const declared = changing(parent, `${action} <node>`, description);
    if (enabled) withWait(declared);
    declared.action(async (node: string, { wait, waitTimeout }, command: Command) => {
      const change: Change = {
        path: `/v1/nodes/${segment(node)}/maintenance`,
        body: { enabled },
        done: (name) =>
          enabled
            ? `${name} enters maintenance mode: its services move away, and 'holdfast status' shows when it is empty`
            : `${name} leaves maintenance mode`,
      };
      const options = changeOptions(command);
      if (wait !== true || options.dryRun) return finish(await run(command, change));
      const { emptyAndWait } = await import('./nodes/maintenance.js');
      finish(await emptyAndWait(node, change, { ...options, waitMs: waitTimeout }));
    });
  }
}

function withWait(command: Command): void {
  command
    .option('--wait', 'wait until the node is empty, and say whether it may be switched off')
    .addOption(
      new Option('--wait-timeout <seconds>', 'how long --wait waits at most')
        .default(3_600_000, '3600')
        .argParser((text) => 1000 * parseInteger('--wait-timeout', text, 1, 86_400)),
    );
}

function disarmMode(required = false): Argument {
  return new Argument(
    required ? '<mode>' : '[mode]',
    'freeze: leave all services as they are; ignore: the same, but you may start, stop and move them by hand',
  ).choices(['freeze', 'ignore']);
}

function disarmChange(mode: string): Change {
  return {
    path: '/v1/disarm',
    body: { mode },
    done: () => `disarming the cluster (${mode}): run 'holdfast arm' when you are done`,
  };
}

const armChange: Change = { path: '/v1/arm', body: {}, done: () => 'arming the cluster' };

function addConfirmOff(program: Command, finish: Finish): void {
  changing(program, 'confirm-off <node>', 'confirm that a lost node is off, so that its services can start elsewhere')
    .option('--yes', 'I have checked that its machine is off')
    .action(async (node: string, { yes }: { readonly yes?: boolean }, command: Command) => {
      if (yes !== true) {
        throw new HoldfastError(
          'HF_ARGUMENT',
          `if ${node} is still running, its services will run twice and damage their data: check that its machine is off, then add --yes`,
        );
      }
      const path = `/v1/nodes/${segment(node)}/confirm-off`;
      finish(await run(command, { path, body: { confirmed: true }, done: (name) => `${name} is confirmed to be off` }));
    });
}

function addForceQuorum(program: Command, finish: Finish): void {
  changing(program, 'force-quorum', 'continue without the unreachable nodes, after you have checked that they are off')
    .option('--yes', 'I have checked that they are off')
    .action(async ({ yes }: { readonly yes?: boolean }, command: Command) => {
      const { forceQuorum } = await import('./cluster/force-quorum.js');
      finish(await forceQuorum(changeOptions(command), yes === true));
    });
}

function addImport(program: Command, finish: Finish): void {
  withTimeout(
    program
      .command('import <directory>')
      .summary('import the HA configuration of Proxmox VE')
      .description(
        'import the HA configuration of Proxmox VE (resources.cfg, groups.cfg, rules.cfg, datacenter.cfg) from a directory such as /etc/pve',
      )
      .option('--dry-run', 'change nothing, only show what would be imported')
      .option('--partial', 'skip what cannot be imported, instead of importing nothing'),
  ).action(async (directory: string, options, command: Command) => {
    const { importDirectory } = await import('./pve/import.js');
    const { timeout, dryRun, partial } = options;
    const how = { timeoutMs: timeout, dryRun: dryRun === true, partial: partial === true };
    finish(await importDirectory(directory, { ...common(command), ...how }));
  });
}

/** Adds the commands that change corosync.conf. */
function addSetupCommands(program: Command, finish: Finish): void {
  const cluster = program.command('cluster').description('make a corosync cluster, and add and remove nodes');
  const setup = () => import('./cluster/setup.js');
  const bySsh = new Option('--ssh', "run 'holdfast cluster join' on the other nodes by ssh as root");
  const optionsOf = (command: Command) => ({ ...common(command), ssh: command.opts().ssh === true });
  cluster
    .command('create <name> <node=address...>')
    .description('make a cluster of these nodes, this one among them; a second address after a comma is a second link')
    .option('--witness <node=address>', 'also add a witness: it votes, but runs no resources', collect)
    .addOption(bySsh)
    .action(async (name: string, nodes: readonly string[], { witness = [] }, command: Command) =>
      finish(await (await setup()).createCluster(name, nodes, witness, optionsOf(command))),
    );
  cluster
    .command('add <node=address>')
    .description('add a node to the cluster of this machine')
    .option('--witness', 'it is a witness: it votes, but runs no resources')
    .addOption(bySsh)
    .action(async (node: string, { witness }, command: Command) =>
      finish(await (await setup()).addNode(node, witness === true, optionsOf(command))),
    );
  cluster
    .command('join')
    .description(
      "join a cluster, or get its new configuration: asks for the token that 'create', 'add' or 'remove' has printed",
    )
    .action(async (_options, command: Command) => finish(await (await setup()).joinCluster(common(command))));
  cluster
    .command('remove <node>')
    .description('remove a node that is off from the cluster')
    .addOption(bySsh)
    .action(async (node: string, _options, command: Command) =>
      finish(await (await setup()).removeNode(node, optionsOf(command))),
    );
  cluster
    .command('status')
    .description('show the nodes and links of corosync, and whether all nodes have the same configuration')
    .action(async (_options, command: Command) => finish(await (await setup()).clusterStatus(common(command))));
}

/** Adds the subcommands of `ha-manager crm-command`, for scripts that were written for Proxmox VE. */
function addCrmCommands(program: Command, finish: Finish): void {
  const crm = program.command('crm-command').description('commands under the names that Proxmox VE uses');
  addMoveCommands(crm, finish);
  changing(
    crm,
    'stop <sid> <timeout>',
    'stop a resource within this many seconds; 0 forces it to stop immediately',
  ).action(async (sid: string, seconds: string, _options, command: Command) =>
    finish(await run(command, stopChange(sid, seconds))),
  );
  addMaintenance(crm.command('node-maintenance').description('the same as "maintenance"'), finish);
  changing(crm, 'disarm-ha', 'the same as "disarm"')
    .addArgument(disarmMode(true))
    .action(async (mode: string, _options, command: Command) => finish(await run(command, disarmChange(mode))));
  changing(crm, 'arm-ha', 'the same as "arm"').action(async (_options, command: Command) =>
    finish(await run(command, armChange)),
  );
}

/** Commander would silently keep the last one, and the answer would seem to hold for the loss of both. */
function oneNode(node: string, earlier: string | undefined): string {
  if (earlier !== undefined) throw new InvalidArgumentError('Name one node at a time.');
  return node;
}
