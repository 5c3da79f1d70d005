/** Declares `holdfast disk`. */

import { Argument, type Command } from 'commander';
import { common, type Finish, parseName } from '../kit/command-line.js';

export function addDiskPrepare(disk: Command, finish: Finish): void {
  disk
    .command('prepare')
    .summary('initialize an empty disk as the heartbeat disk')
    .description(
      'initialize the heartbeat disk on an empty disk, or in a directory; run this on one node. It never overwrites data.',
    )
    .addArgument(
      new Argument('<path>', 'a block device, or a directory on a file system that all nodes share').argParser((text) =>
        parseName('the path', text),
      ),
    )
    .action(async (path: string, _options, command: Command) => {
      const { prepareDisk } = await import('./prepare.js');
      finish(await prepareDisk(path, common(command).json));
    });
}

export function addDiskList(disk: Command, finish: Finish): void {
  disk
    .command('list', { isDefault: true })
    .description('show the heartbeat disk on each node, and the storage that could serve as one')
    .action(async (_options, command: Command) => {
      const { listDisks } = await import('./show.js');
      finish(await listDisks(common(command)));
    });
}
