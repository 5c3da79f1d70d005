/** The order of the commands in `--help`, for the sections that mix topics. */

import { Argument, type Command } from 'commander';
import { addForceQuorum, addSetupCommands, armChange, disarmChange, disarmMode } from './cluster/commands.js';
import { addUpgradeCommands } from './cluster/upgrade.js';
import { addFenceCommands } from './fence-devices/commands.js';
import { addDiskList, addDiskPrepare } from './heartbeat-disk/commands.js';
import { changing, common, type Finish, isHaManager, namedSocket, run, withConfig } from './kit/command-line.js';
import { print } from './kit/output.js';
import { addConfirmOff, addMaintenance } from './nodes/commands.js';
import { addBalance } from './placement/commands.js';
import { addCrmCommands, addImport } from './pve/commands.js';
import { addSimulate } from './simulate/commands.js';
import { addUi, addWhy } from './status/commands.js';
import { addWatchdogList, addWatchdogValidate } from './watchdog/commands.js';

export function addLocalCommands(program: Command, finish: Finish): void {
  withConfig(program.command('doctor'))
    .description('check this node and its cluster, and say what to do about each problem')
    .action(async ({ config }, command: Command) => {
      const { doctor } = await import('./doctor/doctor.js');
      finish(await doctor({ json: common(command).json, socket: namedSocket(command), config }));
    });
  addWhy(program, finish);
  const watchdog = program.command('watchdog').description('list and test the watchdogs of this machine');
  addWatchdogList(watchdog, finish);
  addWatchdogValidate(watchdog, finish);
  const disk = program.command('disk').description('the disk over which nodes keep each other alive without a network');
  addDiskList(disk, finish);
  addDiskPrepare(disk, finish);
  program
    .command('notify')
    .description('test the notifications of this node')
    .command('test')
    .description('send a test message through every configured channel, and say which of them work')
    .action(async (_options, command: Command) =>
      finish(await (await import('./doctor/notifications.js')).testNotifications(common(command))),
    );
  addUi(program, finish);
  addSimulate(program, finish);
  program
    .command('completion')
    .description('print a script with which bash completes the words of this command')
    .action(async () => {
      const { completionScript } = await import('./kit/completion.js');
      await print(completionScript(program).trimEnd());
    });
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
      finish(await telling(options, (await import('./nodes/shutdown.js')).shutdown(kind, options)));
    });
  addImport(program, finish);
  addSetupCommands(program, finish);
  addCrmCommands(program, finish);
}
