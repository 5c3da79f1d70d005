/** Declares the commands that change the cluster as a whole. */

import { Argument, type Command, Option } from 'commander';
import { defaultNodeWaitS, longestShutdownWaitS } from '../../core/state/cluster-shutdown.js';
import type { Change } from '../kit/agent-client.js';
import {
  changeOptions,
  changing,
  collect,
  common,
  type Finish,
  parseInteger,
  withWaitTimeout,
} from '../kit/command-line.js';
import { addRollingReboot } from '../rolling-reboot/commands.js';

export function disarmMode(required = false): Argument {
  return new Argument(
    required ? '<mode>' : '[mode]',
    'freeze: leave all resources as they are; ignore: the same, but you may start, stop and move them by hand',
  ).choices(['freeze', 'ignore']);
}

export function disarmChange(mode: string): Change {
  return {
    path: '/v1/disarm',
    body: { mode },
    done: () => `disarming the cluster (${mode}): run 'holdfast arm' when you are done`,
  };
}

export const armChange: Change = { path: '/v1/arm', body: {}, done: () => 'arming the cluster' };

export function addForceQuorum(program: Command, finish: Finish): void {
  changing(
    program,
    'force-quorum',
    'continue without the unreachable nodes, after you have checked that they are powered off',
  )
    .option('--yes', 'I have checked that they are powered off')
    .option('--empty-store', 'continue without any configuration if no reachable node has an intact store')
    .action(async ({ yes, emptyStore }, command: Command) => {
      const { forceQuorum } = await import('./force-quorum.js');
      finish(await forceQuorum(changeOptions(command), yes === true, emptyStore === true));
    });
}

function addShutdownCommands(cluster: Command, finish: Finish): void {
  const seconds = (name: string, description: string): Option =>
    new Option(`${name} <seconds>`, description).argParser((text) => parseInteger(name, text, 0, longestShutdownWaitS));
  const nodeWait = 'how long a resource waits for its node before it starts on another one';
  const waiting = (command: Command): Command =>
    withWaitTimeout(command.option('--no-wait', 'return as soon as the request is committed'), 'how long to wait');
  const optionsOf = (command: Command) => {
    const { wait, waitTimeout } = command.opts<{ readonly wait: boolean; readonly waitTimeout: number }>();
    return { ...changeOptions(command), waits: wait, waitMs: waitTimeout };
  };
  waiting(changing(cluster, 'shutdown', 'stop all resources in order, so that all nodes can power off'))
    .option('--power-off', 'then power off all nodes except witnesses')
    .option('--auto-start', 'start the resources again when the nodes have rebooted, as after a power cut')
    .addOption(seconds('--deadline', 'force stops so that they end within this time'))
    .addOption(seconds('--node-wait', `in the next start, ${nodeWait}`).default(defaultNodeWaitS))
    .option('--yes', 'do not ask')
    .action(async ({ powerOff, autoStart, deadline = null, nodeWait: nodeWaitS, yes }, command: Command) => {
      const settings = { powersOff: powerOff === true, autoStart: autoStart === true, deadlineS: deadline, nodeWaitS };
      finish(await (await import('./shutdown.js')).shutDownCluster(settings, yes === true, optionsOf(command)));
    });
  waiting(changing(cluster, 'start', 'start the resources again after "cluster shutdown", or cancel that'))
    .addOption(seconds('--node-wait', `${nodeWait} (default: as in the shutdown)`))
    .action(async ({ nodeWait: nodeWaitS }, command: Command) =>
      finish(await (await import('./shutdown.js')).startCluster(nodeWaitS, optionsOf(command))),
    );
}

/** Adds the commands that change corosync.conf, and those that reboot, shut down and start the cluster. */
export function addSetupCommands(program: Command, finish: Finish): void {
  const cluster = program
    .command('cluster')
    .description('create, reboot, shut down or start the cluster, and change its nodes, addresses or key');
  const setup = () => import('./setup.js');
  const giveVotes = async () => (await import('./reconfigure.js')).giveVotes();
  const bySsh = new Option('--ssh', "run 'holdfast cluster join' on the other nodes over ssh, as root");
  const keepStore = new Option('--keep-store', 'the store on this host belongs to this cluster');
  const optionsOf = (command: Command) => ({
    ...common(command),
    ssh: command.opts().ssh === true,
    keepsStore: command.opts().keepStore === true,
  });
  cluster
    .command('create <name> <node=address...>')
    .description(
      'create a cluster of these nodes, including this one; a second address after a comma adds a second link',
    )
    .option('--witness <node=address>', 'also add a witness, which votes but runs no resources', collect)
    .addOption(bySsh)
    .addOption(keepStore)
    .action(async (name: string, nodes: readonly string[], { witness = [] }, command: Command) =>
      finish(await (await setup()).createCluster(name, nodes, witness, optionsOf(command))),
    );
  cluster
    .command('add <node=address>')
    .description("add a node to this node's cluster")
    .option('--witness', 'add it as a witness, which votes but runs no resources')
    .addOption(bySsh)
    .action(async (node: string, { witness }, command: Command) =>
      finish(await (await setup()).addNode(node, witness === true, optionsOf(command), giveVotes)),
    );
  cluster
    .command('join')
    .description(
      "join a cluster, or install its new configuration; asks for the token printed by 'create', 'add' or 'remove'",
    )
    .addOption(keepStore)
    .action(async (_options, command: Command) => finish(await (await setup()).joinCluster(optionsOf(command))));
  cluster
    .command('remove <node>')
    .description('remove a node that is down from the cluster')
    .addOption(bySsh)
    .action(async (node: string, _options, command: Command) =>
      finish(await (await setup()).removeNode(node, optionsOf(command))),
    );
  cluster
    .command('status')
    .description("show corosync's nodes and links, and whether all nodes have the same configuration")
    .action(async (_options, command: Command) => finish(await (await setup()).clusterStatus(common(command))));
  addReconfigureCommands(cluster, finish);
  addRollingReboot(cluster, finish);
  addShutdownCommands(cluster, finish);
}

/** These change all nodes over ssh, while resources keep running. */
function addReconfigureCommands(cluster: Command, finish: Finish): void {
  const actions = () => import('./reconfigure.js');
  const declare = (usage: string, description: string): Command =>
    cluster.command(usage).description(description).option('--dry-run', 'only check all nodes, and change nothing');
  const optionsOf = (command: Command) => ({ ...common(command), dryRun: command.opts().dryRun === true });
  declare('rename <node> <name>', 'rename a node, also in rules, groups and fence devices').action(
    async (node: string, name: string, _options, command: Command) =>
      finish(await (await actions()).renameNode(node, name, optionsOf(command))),
  );
  declare('set-address <node=address...>', 'move nodes to new addresses, one for each link').action(
    async (nodes: readonly string[], _options, command: Command) =>
      finish(await (await actions()).setAddresses(nodes, optionsOf(command))),
  );
  declare('add-link <node=address...>', 'add a second link between all nodes').action(
    async (nodes: readonly string[], _options, command: Command) =>
      finish(await (await actions()).addLink(nodes, optionsOf(command))),
  );
  declare('rotate-key', "replace corosync's key on all nodes").action(async (_options, command: Command) =>
    finish(await (await actions()).rotateKey(optionsOf(command))),
  );
  cluster
    .command('sync')
    .description("give all nodes this node's corosync.conf and key, or undo a change that was killed")
    .action(async (_options, command: Command) => finish(await (await actions()).syncFiles(common(command))));
  // The commands above run these on the other nodes.
  cluster
    .command('inspect [name...]', { hidden: true })
    .action(async (names: readonly string[]) => finish(await (await import('./members.js')).inspectCommand(names)));
  cluster
    .command('install', { hidden: true })
    .action(async () => finish(await (await import('./members.js')).installCommand()));
}
