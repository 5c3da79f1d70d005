/** Declares the commands that change the cluster as a whole. */

import { Argument, type Command, Option } from 'commander';
import type { Change } from '../kit/agent-client.js';
import { changeOptions, changing, collect, common, type Finish } from '../kit/command-line.js';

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
    .action(async ({ yes }: { readonly yes?: boolean }, command: Command) => {
      const { forceQuorum } = await import('./force-quorum.js');
      finish(await forceQuorum(changeOptions(command), yes === true));
    });
}

/** Adds the commands that change corosync.conf. */
export function addSetupCommands(program: Command, finish: Finish): void {
  const cluster = program.command('cluster').description('create a corosync cluster, and add or remove nodes');
  const setup = () => import('./setup.js');
  const bySsh = new Option('--ssh', "run 'holdfast cluster join' on the other nodes over ssh, as root");
  const optionsOf = (command: Command) => ({ ...common(command), ssh: command.opts().ssh === true });
  cluster
    .command('create <name> <node=address...>')
    .description(
      'create a cluster of these nodes, including this one; a second address after a comma adds a second link',
    )
    .option('--witness <node=address>', 'also add a witness, which votes but runs no resources', collect)
    .addOption(bySsh)
    .action(async (name: string, nodes: readonly string[], { witness = [] }, command: Command) =>
      finish(await (await setup()).createCluster(name, nodes, witness, optionsOf(command))),
    );
  cluster
    .command('add <node=address>')
    .description("add a node to this node's cluster")
    .option('--witness', 'add it as a witness, which votes but runs no resources')
    .addOption(bySsh)
    .action(async (node: string, { witness }, command: Command) =>
      finish(await (await setup()).addNode(node, witness === true, optionsOf(command))),
    );
  cluster
    .command('join')
    .description(
      "join a cluster, or install its new configuration; asks for the token printed by 'create', 'add' or 'remove'",
    )
    .action(async (_options, command: Command) => finish(await (await setup()).joinCluster(common(command))));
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
}
