/** Declares the commands that concern one node: `maintenance`, `confirm-off` and `shutdown`. */

import { Argument, type Command } from 'commander';
import { HoldfastError } from '../../core/errors.js';
import { type Change, segment } from '../kit/agent-client.js';
import { changeOptions, changing, common, type Finish, run, withWaitTimeout } from '../kit/command-line.js';

export function addMaintenance(parent: Command, finish: Finish): void {
  for (const [action, description, enabled] of [
    ['enable', 'evacuate a node, and start no resources there', true],
    ['disable', 'let a node run resources again; those that were evacuated return', false],
  ] as const) {
    const declared = changing(parent, `${action} <node>`, description);
    const waits = enabled
      ? 'wait until the node is empty, and report whether it is safe to power off'
      : 'wait until the node is back, and its resources have returned';
    withWaitTimeout(declared.option('--wait', waits), 'the time limit for --wait');
    declared.action(async (node: string, { wait, waitTimeout }, command: Command) => {
      const change: Change = {
        path: `/v1/nodes/${segment(node)}/maintenance`,
        body: { enabled },
        done: (name) =>
          enabled
            ? `${name} is entering maintenance mode: its resources move away, and 'holdfast status' shows when it is empty`
            : `${name} is leaving maintenance mode`,
      };
      const options = changeOptions(command);
      if (wait !== true || options.dryRun) return finish(await run(command, change));
      const andWait = enabled
        ? (await import('./maintenance.js')).emptyAndWait
        : (await import('./return.js')).returnAndWait;
      finish(await andWait(node, change, { ...options, waitMs: waitTimeout }));
    });
  }
}

export function addConfirmOff(program: Command, finish: Finish): void {
  changing(
    program,
    'confirm-off <node>',
    'confirm that a lost node is powered off, so that its resources can start elsewhere',
  )
    .option('--yes', 'I have checked that it is powered off')
    .action(async (node: string, { yes }: { readonly yes?: boolean }, command: Command) => {
      if (yes !== true) {
        throw new HoldfastError(
          'HF_ARGUMENT',
          `if ${node} is still running, its resources will run twice and damage their data: check that it is powered off, then add --yes`,
        );
      }
      const path = `/v1/nodes/${segment(node)}/confirm-off`;
      finish(
        await run(command, {
          path,
          body: { confirmed: true },
          done: (name) => `${name} is confirmed to be powered off`,
        }),
      );
    });
}

export function addShutdown(program: Command, finish: Finish): void {
  program
    .command('shutdown')
    .description('prepare this node for a shutdown, and wait until it runs no resources')
    .addArgument(
      new Argument('[kind]', 'what the node will do afterwards').choices(['reboot', 'poweroff']).default('poweroff'),
    )
    .action(async (kind: string, _options, command: Command) => {
      const { withDelayWarnings, reportWhatStops } = await import('./shutdown-risks.js');
      const options = common(command);
      await reportWhatStops(options, kind);
      finish(await withDelayWarnings(options, (await import('./shutdown.js')).shutdown(kind, options)));
    });
}
