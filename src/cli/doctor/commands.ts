/** Declares `holdfast doctor`. */

import type { Command } from 'commander';
import { common, type Finish, namedSocket, withConfig } from '../kit/command-line.js';

export function addDoctor(program: Command, finish: Finish): void {
  withConfig(program.command('doctor'))
    .description('check this node and its cluster, with a remedy for each problem')
    .action(async ({ config }, command: Command) => {
      const { doctor } = await import('./doctor.js');
      finish(await doctor({ json: common(command).json, socket: namedSocket(command), config }));
    });
}
