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
import { addCrmCommands, addImport, addProxmoxCommands } from './proxmox/commands.js';
import { addSimulate } from './simulate/commands.js';
import { addUi, addWhy } from './status/commands.js';
import { addWatchdogList, addWatchdogValidate } from './watchdog/commands.js';

export function addLocalCommands(program: Command, finish: Finish): void {
  withConfig(program.command('doctor'))
    .description('check this node and its cluster, with a remedy for each problem')
    .action(async ({ config }, command: Command) => {
      const { doctor } = await import('./doctor/doctor.js');
      finish(await doctor({ json: common(command).json, socket: namedSocket(command), config }));
    });
  addWhy(program, finish);
  const watchdog = program.command('watchdog').description("list and validate this node's watchdogs");
  addWatchdogList(watchdog, finish);
  addWatchdogValidate(watchdog, finish);
  const disk = program
    .command('disk')
    .description('manage the heartbeat disk, with which the cluster survives a network outage');
  addDiskList(disk, finish);
  addDiskPrepare(disk, finish);
  program
    .command('notify')
    .description("test this node's notifications")
    .command('test')
    .description('send a test message through every configured channel, and report which of them work')
    .action(async (_options, command: Command) =>
      finish(await (await import('./doctor/notifications.js')).testNotifications(common(command))),
    );
  addUi(program, finish);
  addSimulate(program, finish);
  program
    .command('completion')
    .description('print a bash completion script')
    .action(async () => {
      const { completionScript } = await import('./kit/completion.js');
      await print(completionScript(program).trimEnd());
    });
}

export function addClusterCommands(program: Command, finish: Finish): void {
  if (!isHaManager(program)) addBalance(program, finish);
  const maintenance = program.command('maintenance').description('put a node into maintenance mode, or take it out');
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
    .description('prepare this node for a shutdown, and wait until it runs no resources')
    .addArgument(
      new Argument('[kind]', 'what the node will do afterwards').choices(['reboot', 'poweroff']).default('poweroff'),
    )
    .action(async (kind: string, _options, command: Command) => {
      const { withQuorumWarnings, reportWhatStops } = await import('./nodes/shutdown-risks.js');
      const options = common(command);
      await reportWhatStops(options, kind);
      finish(await withQuorumWarnings(options, (await import('./nodes/shutdown.js')).shutdown(kind, options)));
    });
  if (!isHaManager(program)) addProxmoxCommands(program, finish);
  addImport(program, finish);
  addSetupCommands(program, finish);
  addCrmCommands(program, finish);
}
