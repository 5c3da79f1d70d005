/** `holdfast data`: lets a resource start on data that the cluster cannot prove to be its newest. */

import type { Command } from 'commander';
import { changeOptions, changing, type Finish } from '../kit/command-line.js';

export function addDataCommands(program: Command, finish: Finish): void {
  const data = program.command('data').description('decide which data a resource starts from');
  changing(data, 'accept <resource> <node>', 'use what that node has under the paths of its disks, as after a restore')
    .option('--yes', 'I accept that data may be lost')
    .action(async (sid: string, node: string, { yes }, command: Command) => {
      const { acceptLoss } = await import('../kit/accept-loss.js');
      const done = (name: string): string => `${name} now uses the data on ${node}`;
      const wording = { question: `Use the data on ${node}?`, done };
      finish(await acceptLoss({ sid, node, verb: 'accept-data', ...wording }, yes === true, changeOptions(command)));
    });
  changing(data, 'accept-older <resource>', 'let other nodes start a VM from an older definition')
    .option('--yes', 'I accept that data may be lost')
    .action(async (sid: string, { yes }, command: Command) => {
      const { acceptLoss } = await import('../kit/accept-loss.js');
      const done = (name: string): string => `other nodes may now start ${name} from what the cluster has`;
      const wording = { question: `Let other nodes start ${sid}?`, done };
      finish(await acceptLoss({ sid, verb: 'accept-older', ...wording }, yes === true, changeOptions(command)));
    });
}
