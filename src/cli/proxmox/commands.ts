/** Declares the commands for users of Proxmox VE: `proxmox`, `import` and `crm-command`. */

import { type Command, Option } from 'commander';
import { armChange, disarmChange, disarmMode } from '../cluster/commands.js';
import { changing, common, type Finish, parseInteger, run, withTimeout } from '../kit/command-line.js';
import { addMaintenance } from '../nodes/commands.js';
import { addMoveCommands, stopChange } from '../resources/commands.js';

const switchovers = {
  'take-over': "check all nodes, and replace Proxmox VE's HA manager; all guests keep running",
  'give-back': "hand the guests back to Proxmox VE's HA manager; all guests keep running",
} as const;

export function addProxmoxCommands(program: Command, finish: Finish): void {
  const proxmox = program.command('proxmox').description("replace Proxmox VE's HA manager (experimental)");
  proxmox
    .command('check', { isDefault: true })
    .description('show which HA manager is in charge, and whether Holdfast can take over')
    .action(async (_options, command: Command) =>
      finish(await (await import('./switchover.js')).check(common(command))),
    );
  for (const name of ['take-over', 'give-back'] as const) {
    const timeout = new Option('--timeout <seconds>', 'how long to follow it; it continues after that')
      .default(600_000, '600')
      .argParser((text) => 1_000 * parseInteger('--timeout', text, 1, 86_400));
    proxmox
      .command(name)
      .description(switchovers[name])
      .addOption(timeout)
      .action(async ({ timeout: timeoutMs }, command: Command) =>
        finish(await (await import('./switchover.js')).switchOver(name, { ...common(command), timeoutMs })),
      );
  }
}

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
    'stop <resource> <timeout>',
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
