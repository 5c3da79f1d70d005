/** `holdfast upgrade`: shows the progress of a rolling upgrade, and finishes it. */

import type { Command } from 'commander';
import type { StatusReport, VersionStatus } from '../../status/report.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { ask } from '../kit/answers.js';
import { changing, common, type Finish, run } from '../kit/command-line.js';
import { type ExitCode, exitCodes, print, printable, printJson } from '../kit/output.js';

export function addUpgradeCommands(program: Command, finish: Finish): void {
  const upgrade = program.command('upgrade').description('show or finish a rolling upgrade of Holdfast');
  upgrade
    .command('status', { isDefault: true })
    .description('show the version of each node, and whether a downgrade is still possible')
    .action(async (_options, command: Command) => finish(await showUpgrade(common(command))));
  changing(upgrade, 'finish', 'raise the cluster version now; after that, no node can be downgraded')
    .option('--force', 'do not wait for unreachable nodes')
    .action(async ({ force = false }: { readonly force?: boolean }, command: Command) => {
      const done = (): string => 'the upgrade is finished: all features are available';
      finish(await run(command, { path: '/v1/upgrade/finish', body: { force }, done }));
    });
}

/** @returns the exit code 1 if a node is excluded */
async function showUpgrade({ socket, json }: CommonOptions): Promise<ExitCode> {
  const status = await ask(socket, '/v1/status');
  const { versions } = status;
  const nodes = status.nodes.map(({ name, version, protocol = null }) => ({ name, version, protocol }));
  if (json) await printJson({ ...versions, nodes });
  else await print([...nodeLines(status, versions), upgradeSentence(versions)].map(printable).join('\n'));
  return versions.leftOut.length === 0 ? exitCodes.done : exitCodes.failed;
}

function nodeLines({ nodes }: StatusReport, { leftOut }: VersionStatus): string[] {
  return nodes.map(({ name, version, protocol }) => {
    if (protocol == null) return `${name}: unreachable, version unknown`;
    const remark = leftOut.includes(name) ? ', EXCLUDED until it is upgraded' : '';
    return `${name}: ${version ?? 'unknown release'}, protocol ${protocol}${remark}`;
  });
}

/** Says whether a downgrade is possible, and for how long. */
export function upgradeSentence({ cluster, downgradeTo, finishesInMs }: VersionStatus): string {
  if (downgradeTo === null) return `cluster version ${cluster}: no downgrade to an earlier protocol is possible`;
  const possible = `cluster version ${cluster}: nodes can still be downgraded to ${downgradeTo}`;
  if (finishesInMs === null) return `${possible}, until an hour after the last node is upgraded`;
  if (finishesInMs === 0) return `${possible}, until all nodes are reachable`;
  return `${possible}, for about ${Math.ceil(finishesInMs / 60_000)} min or until 'holdfast upgrade finish'`;
}
