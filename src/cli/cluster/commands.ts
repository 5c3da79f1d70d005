/** Declares the commands that change the cluster as a whole. */

import { Argument, type Command, Option } from 'commander';
import type { Change } from '../kit/agent-client.js';
import { changeOptions, changing, collect, common, type Finish } from '../kit/command-line.js';

export function disarmMode(required = false): Argument {
  return new Argument(
    required ? '<mode>' : '[mode]',
    'freeze: leave all services as they are; ignore: the same, but you may start, stop and move them by hand',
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
  changing(program, 'force-quorum', 'continue without the unreachable nodes, after you have checked that they are off')
    .option('--yes', 'I have checked that they are off')
    .action(async ({ yes }: { readonly yes?: boolean }, command: Command) => {
      const { forceQuorum } = await import('./force-quorum.js');
      finish(await forceQuorum(changeOptions(command), yes === true));
    });
}

/** Adds the commands that change corosync.conf. */
export function addSetupCommands(program: Command, finish: Finish): void {
  const cluster = program.command('cluster').description('make a corosync cluster, and add and remove nodes');
  const setup = () => import('./setup.js');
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
