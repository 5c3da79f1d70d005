/** Declares `holdfast export` and `holdfast apply`. */

import { type Command, Option } from 'commander';
import { common, type Finish, parseName, waitable, waitOption, withConfig } from '../kit/command-line.js';

function secretsOption(description: string): Option {
  return new Option('--secrets <file>', description).argParser((text) => parseName('--secrets', text));
}

export function addConfigurationCommands(program: Command, finish: Finish): void {
  withConfig(program.command('export'))
    .description('print the whole configuration as TOML, with references instead of secrets')
    .addOption(secretsOption('save the secrets in this file, which only you can read'))
    .addOption(new Option('--with-secrets', 'print the secrets instead of references').conflicts('secrets'))
    .option('--store [directory]', "read this node's store, or the one in this directory; needs no agent")
    .option('--from <name>', "read an archive or a history entry that 'store list' shows; needs no agent")
    .action(async ({ secrets, withSecrets, store, from, config }, command: Command) => {
      const { exportConfiguration } = await import('./export.js');
      finish(
        await exportConfiguration({
          ...common(command),
          secrets,
          withSecrets: withSecrets === true,
          store,
          from,
          config,
        }),
      );
    });
  waitable(program.command('apply <file>'))
    .description("make the cluster match a file from 'export', as a whole or not at all")
    .addOption(secretsOption("the values of its secrets; the others keep the cluster's"))
    .option('--prune', 'also stop and remove what the file lacks, and reset the options that it lacks')
    .option('--prune-all', 'the same, even if that removes most resources')
    .option('--force', 'accept conflicting rules and similar objections, and undo newer edits of VMs')
    .option('--fix', 'fix what would start a new resource on this node outside Holdfast, such as autostart')
    .option('--dry-run', 'only show the difference, and change nothing')
    .option('--yes', 'do not ask')
    .action(async (file: string, given, command: Command) => {
      const {
        secrets,
        prune = false,
        pruneAll = false,
        fix = false,
        force = false,
        dryRun = false,
        yes = false,
      } = given;
      const options = { ...common(command), ...waitOption(command), secrets, prune, pruneAll, fix, force, dryRun, yes };
      finish(await (await import('./apply.js')).applyConfiguration(file, options));
    });
}
