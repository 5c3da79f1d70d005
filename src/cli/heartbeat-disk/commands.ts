/** Declares `holdfast disk`. */

import { Argument, type Command } from 'commander';
import { common, type Finish, parseName } from '../kit/command-line.js';

export function addDiskPrepare(disk: Command, finish: Finish): void {
  disk
    .command('prepare')
    .summary('make a pulse disk of an empty disk')
    .description('make a pulse disk of an empty disk, or in a directory; run this on one node. It never replaces data.')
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
    .description('show how each node reaches the pulse disk, and which storage could be one')
    .action(async (_options, command: Command) => {
      const { listDisks } = await import('./show.js');
      finish(await listDisks(common(command)));
    });
}
