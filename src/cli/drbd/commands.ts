/** The commands for DRBD. */

import type { Command } from 'commander';
import type { CommonOptions } from '../kit/agent-client.js';
import { changeOptions, changing, type Finish } from '../kit/command-line.js';

export function addDrbdCommands(program: Command, finish: Finish): void {
  const drbd = program.command('drbd').description('decide about DRBD replicas');
  changing(drbd, 'accept <resource> <node>', 'use the replica on that node although it may be stale')
    .option('--yes', 'I accept that data may be lost')
    .action(async (sid: string, node: string, { yes }, command: Command) => {
      const { acceptLoss } = await import('../kit/accept-loss.js');
      const done = (name: string): string => `the replica of ${name} on ${node} is now the current one`;
      const wording = { question: `Use the replica on ${node}?`, done };
      finish(await acceptLoss({ sid, node, verb: 'accept-replica', ...wording }, yes === true, changeOptions(command)));
    });
  drbd
    .command('fence-peer <name>')
    .description("record that this node writes without its peer; DRBD's handler calls this")
    .action(async (name: string, _options, command: Command) => {
      const { fencePeer } = await import('./fence-peer.js');
      finish(await fencePeer(name, command.optsWithGlobals<CommonOptions>()));
    });
}
