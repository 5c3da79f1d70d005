/** Declares `holdfast disk`. */

import { Argument, type Command } from 'commander';
import { changeOptions, changing, common, type Finish, parseName, run } from '../kit/command-line.js';

export function addDiskCommands(program: Command, finish: Finish): void {
  const disk = program
    .command('disk')
    .description('manage the heartbeat disk, with which the cluster survives a network outage');
  addDiskList(disk, finish);
  changing(disk, 'set', 'initialize an empty disk or a directory, and use it as the heartbeat disk on all nodes')
    .addArgument(pathArgument())
    .action(async (path: string, _options, command: Command) =>
      finish(await (await import('./set.js')).setDisk(path, changeOptions(command))),
    );
  changing(disk, 'unset', 'stop using the heartbeat disk').action(async (_options, command: Command) =>
    finish(await run(command, (await import('./set.js')).diskChange(''))),
  );
  addDiskPrepare(disk, finish);
}

function pathArgument(): Argument {
  return new Argument('<path>', 'a block device, or a directory on a file system that all nodes share').argParser(
    (text) => parseName('the path', text),
  );
}

function addDiskPrepare(disk: Command, finish: Finish): void {
  disk
    .command('prepare')
    .summary('only initialize an empty disk as a heartbeat disk')
    .description(
      'initialize the heartbeat disk on an empty disk, or in a directory; run this on one node. It never overwrites data.',
    )
    .addArgument(pathArgument())
    .action(async (path: string, _options, command: Command) => {
      const { prepareDisk } = await import('./prepare.js');
      finish(await prepareDisk(path, common(command).json));
    });
}

function addDiskList(disk: Command, finish: Finish): void {
  disk
    .command('list', { isDefault: true })
    .description('show the heartbeat disk on each node, and the storage that could serve as one')
    .action(async (_options, command: Command) => {
      const { listDisks } = await import('./show.js');
      finish(await listDisks(common(command)));
    });
}
