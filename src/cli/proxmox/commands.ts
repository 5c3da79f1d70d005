/** Declares the commands for users of Proxmox VE: `import` and `crm-command`. */

import type { Command } from 'commander';
import { armChange, disarmChange, disarmMode } from '../cluster/commands.js';
import { changing, common, type Finish, run, withTimeout } from '../kit/command-line.js';
import { addMaintenance } from '../nodes/commands.js';
import { addMoveCommands, stopChange } from '../resources/commands.js';

export function addImport(program: Command, finish: Finish): void {
  withTimeout(
    program
      .command('import <directory>')
      .summary("import Proxmox VE's HA configuration")
      .description(
        "import Proxmox VE's HA configuration (resources.cfg, groups.cfg, rules.cfg, datacenter.cfg) from a directory such as /etc/pve",
      )
      .option('--dry-run', 'only show what would be imported, and change nothing')
      .option('--partial', 'skip what cannot be imported, instead of importing nothing'),
  ).action(async (directory: string, options, command: Command) => {
    const { importDirectory } = await import('./import.js');
    const { timeout, dryRun, partial } = options;
    const how = { timeoutMs: timeout, dryRun: dryRun === true, partial: partial === true };
    finish(await importDirectory(directory, { ...common(command), ...how }));
  });
}

/** Adds the subcommands of `ha-manager crm-command`, for scripts that were written for Proxmox VE. */
export function addCrmCommands(program: Command, finish: Finish): void {
  const crm = program.command('crm-command').description('commands under the names that Proxmox VE uses');
  addMoveCommands(crm, finish);
  changing(
    crm,
    'stop <sid> <timeout>',
    'stop a resource within this many seconds; 0 forces it to stop immediately',
  ).action(async (sid: string, seconds: string, _options, command: Command) =>
    finish(await run(command, stopChange(sid, seconds))),
  );
  addMaintenance(crm.command('node-maintenance').description('the same as "maintenance"'), finish);
  changing(crm, 'disarm-ha', 'the same as "disarm"')
    .addArgument(disarmMode(true))
    .action(async (mode: string, _options, command: Command) => finish(await run(command, disarmChange(mode))));
  changing(crm, 'arm-ha', 'the same as "arm"').action(async (_options, command: Command) =>
    finish(await run(command, armChange)),
  );
}
