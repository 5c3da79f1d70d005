/** Declares `holdfast status`, apart from the other commands because it has a bundle of its own. */

import { type Command, Option } from 'commander';
import { splitList } from '../../core/state/settings.js';
import { common, type Finish, flag, isHaManager } from '../kit/command-line.js';

const verboseHelp = 'show the internals: quorum, leader, leases, watchdog, load and options';

const collectLists = (text: string, earlier: readonly string[] = []): string[] => [...earlier, ...splitList(text)];

/** Only `holdfast` can filter the resources. */
export function addStatusCommand(program: Command, finish: Finish): void {
  const isPve = isHaManager(program);
  const command = program
    .command(isPve ? 'status' : 'status [resource...]')
    .description(isPve ? 'show the cluster, its nodes and its resources' : 'show the cluster, or some of its resources')
    .addOption(isPve ? flag('verbose', verboseHelp) : new Option('--verbose', verboseHelp));
  if (!isPve) {
    command
      .option('--all', 'show every resource and problem, even if that does not fit on the terminal')
      .option('--node <node>', 'only resources on this node; may be repeated', collectLists)
      .option('--state <state>', 'only resources in this state, such as error; may be repeated', collectLists)
      .addOption(new Option('--sort <order>', 'the sort order of the resources').choices(['name', 'node', 'state']));
  }
  command.action(async (...given: readonly unknown[]) => {
    const { status } = await import('./status.js');
    const { verbose, all, node: on, state: states, sort } = command.opts();
    const filter = { names: isPve ? [] : (given[0] as readonly string[]), nodes: on, states, sort };
    finish(await status(filter, { ...common(command), verbose: verbose === true, all: all === true }));
  });
}
