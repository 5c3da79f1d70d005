/** Declares `holdfast report`. */

import type { Command } from 'commander';
import { common, type Finish, namedSocket, withConfig } from '../kit/command-line.js';

export function addReport(program: Command, finish: Finish): void {
  withConfig(program.command('report [file]'))
    .description('write a support archive about this node and its cluster, without secrets')
    .option('--cluster', 'include the resets and the history of all nodes')
    .option('--with-parameters', "include the values of the resources' parameters, except for known secrets")
    .action(async (file: string | undefined, { config, withParameters, cluster }, command: Command) => {
      const { report } = await import('./report.js');
      const options = {
        json: common(command).json,
        socket: namedSocket(command),
        config,
        file,
        withParameters,
        isClusterWide: cluster,
      };
      finish(await report(options, (args) => program.parseAsync(args, { from: 'user' })));
    });
}
