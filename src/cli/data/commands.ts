/** `holdfast data accept`: says what may be lost, asks, and declares that a node has the right data. */

import type { Command } from 'commander';
import { changeOptions, changing, type Finish } from '../kit/command-line.js';

export function addDataCommands(program: Command, finish: Finish): void {
  const data = program.command('data').description("decide which node has a resource's data");
  changing(data, 'accept <sid> <node>', 'use what that node has under the paths of its disks, as after a restore')
    .option('--yes', 'I accept that data may be lost')
    .action(async (sid: string, node: string, { yes }, command: Command) => {
      const { acceptLoss } = await import('../kit/accept-loss.js');
      const done = (name: string): string => `${name} now uses the data on ${node}`;
      const wording = { question: `Use the data on ${node}?`, done };
      finish(await acceptLoss({ sid, node, verb: 'accept-data', ...wording }, yes === true, changeOptions(command)));
    });
}
