/** Declares `holdfast doctor`. */

import type { Command } from 'commander';
import { common, type Finish, namedSocket, withConfig } from '../kit/command-line.js';

export function addDoctor(program: Command, finish: Finish): void {
  withConfig(program.command('doctor'))
    .description('check all nodes, with a remedy for each problem, and show what the cluster would survive')
    .option('--local', 'do not ask the other nodes')
    .option('--host', 'check only what needs no cluster, as for a server that has not joined one yet')
    .action(async ({ config, local, host }, command: Command) => {
      const { doctor } = await import('./doctor.js');
      finish(
        await doctor({
          json: common(command).json,
          socket: namedSocket(command),
          config,
          isLocal: local === true,
          isHostOnly: host === true,
        }),
      );
    });
}
