/** The order of the commands in `help --all`, for the sections that mix topics. */

import { type Command, Option } from 'commander';
import { addForceQuorum, addSetupCommands, armChange, disarmChange, disarmMode } from './cluster/commands.js';
import { addUpgradeCommands } from './cluster/upgrade.js';
import { addConfigurationCommands } from './configuration/commands.js';
import { addDataCommands } from './data/commands.js';
import { addDoctor } from './doctor/commands.js';
import { addDrbdCommands } from './drbd/commands.js';
import { addFenceCommands } from './fence-devices/commands.js';
import { addDiskCommands } from './heartbeat-disk/commands.js';
import { changing, common, type Finish, isHaManager, run } from './kit/command-line.js';
import { print } from './kit/output.js';
import { addConfirmOff, addMaintenance, addShutdown } from './nodes/commands.js';
import { addNotifyCommands } from './notify/commands.js';
import { addBalance } from './placement/commands.js';
import { addCrmCommands, addImport, addProxmoxCommands } from './proxmox/commands.js';
import { addReport } from './report/commands.js';
import { addSignOff } from './sign-off/commands.js';
import { addSimulate } from './simulate/commands.js';
import { addMuteCommands, addUi, addWhy } from './status/commands.js';
import { addStoreCommands } from './store/commands.js';
import { addWatchdogList, addWatchdogValidate } from './watchdog/commands.js';

export function addLocalCommands(program: Command, finish: Finish): void {
  addDoctor(program, finish);
  addWhy(program, finish);
  if (!isHaManager(program)) addReport(program, finish);
  if (!isHaManager(program)) addStoreCommands(program, finish);
  const watchdog = program.command('watchdog').description("list and validate this node's watchdogs");
  addWatchdogList(watchdog, finish);
  addWatchdogValidate(watchdog, finish);
  if (!isHaManager(program)) addSignOff(program, finish);
  addUi(program, finish);
  addSimulate(program, finish);
  program
    .command('completion')
    .description('print a bash completion script')
    .addOption(new Option('--names <kind>', 'for that script: print the names of this kind').hideHelp())
    .action(async ({ names }: { readonly names?: string }, command: Command) => {
      if (names !== undefined) return (await import('./help/names.js')).printNames(names, common(command).socket);
      const { completionScript } = await import('./help/completion.js');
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
  addDiskCommands(program, finish);
  if (!isHaManager(program)) addDataCommands(program, finish);
  if (!isHaManager(program)) addDrbdCommands(program, finish);
  addNotifyCommands(program, finish);
  if (!isHaManager(program)) addMuteCommands(program, finish);
  if (!isHaManager(program)) addConfigurationCommands(program, finish);
  if (!isHaManager(program)) addUpgradeCommands(program, finish);
  addShutdown(program, finish);
  if (!isHaManager(program)) addProxmoxCommands(program, finish);
  addImport(program, finish);
  addSetupCommands(program, finish);
  addCrmCommands(program, finish);
}
