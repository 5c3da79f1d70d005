/** Declares `holdfast report`. */

import type { Command } from 'commander';
import { common, type Finish, namedSocket, withConfig } from '../kit/command-line.js';

export function addReport(program: Command, finish: Finish): void {
  withConfig(program.command('report [file]'))
    .description('write a support archive about this node and its cluster, without secrets')
    .action(async (file: string | undefined, { config }, command: Command) => {
      const { report } = await import('./report.js');
      const options = { json: common(command).json, socket: namedSocket(command), config, file };
      finish(await report(options, (args) => program.parseAsync(args, { from: 'user' })));
    });
}
