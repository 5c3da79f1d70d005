/** Declares `holdfast store`. */

import type { Command } from 'commander';
import { common, type Finish, namedSocket, withConfig } from '../kit/command-line.js';

export function addStoreCommands(program: Command, finish: Finish): void {
  const store = program.command('store').description("list this node's stored configurations, or set its log aside");
  withConfig(store.command('list [directory]'))
    .description('list the store, the archives and the history; needs no agent')
    .action(async (directory: string | undefined, { config }, command: Command) =>
      finish(await (await import('./store.js')).listStore(directory, { ...common(command), config })),
    );
  withConfig(store.command('set-aside'))
    .description("archive this node's log, so that it takes the log of the other nodes")
    .option('--offline', 'the agent is stopped, and this host has left the cluster of its log')
    .option('--yes', 'do not ask')
    .action(async ({ config, offline = false, yes = false }, command: Command) => {
      const { setAside } = await import('./store.js');
      finish(await setAside({ json: common(command).json, socket: namedSocket(command), config, offline, yes }));
    });
}
