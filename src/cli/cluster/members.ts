/** Reaches the nodes of this cluster for a rollout: this one directly, and the others over ssh. */

import { text as readAll } from 'node:stream/consumers';
import { HoldfastError } from '../../core/errors.js';
import type { ConfNode } from '../../host/corosync/conf.js';
import { inspectMember, installFiles, memberState } from '../../host/corosync/member.js';
import { runTool } from '../../host/corosync/service.js';
import { decodeToken, encodeToken } from '../../host/corosync/setup.js';
import { shellWord } from '../kit/format.js';
import { type ExitCode, exitCodes, printJson } from '../kit/output.js';
import type { Cluster, Member } from './rollout.js';
import { needRoot, note } from './setup.js';
import { ssh } from './ssh.js';

/** A new link connects within a few seconds. The rest is for slow hosts. */
const times = { confirmMs: 45_000, pollMs: 500 } as const;

/** @param nodes with the addresses at which ssh may reach each, in the order of preference */
export function reachCluster(nodes: readonly ConfNode[], selfId: number): Cluster {
  const members = nodes.map((node): Member => {
    const { nodeId, name } = node;
    if (nodeId !== selfId) return remoteMember(node);
    return {
      nodeId,
      name,
      inspect: (names = []) => inspectMember(names),
      install: (files) => installFiles({ ...files, with: [] }),
    };
  });
  const reload = async (): Promise<void> => {
    await runTool(['corosync-cfgtool', '-R'], "see 'journalctl -u corosync'");
  };
  return { members, reload, progress: note, times };
}

/** The exit code with which ssh reports its own failures. */
const sshFailed = 255;

function remoteMember({ nodeId, name, addresses }: ConfNode): Member {
  let candidates = addresses;
  const run = async (words: readonly string[], input = ''): Promise<string> => {
    const command = ['holdfast', 'cluster', ...words].map(shellWord).join(' ');
    let failure = '';
    for (const address of candidates) {
      const { status, stdout } = await ssh(address, command, input, true);
      if (status === 0) {
        candidates = [address, ...candidates.filter((each) => each !== address)];
        return stdout;
      }
      failure ||= `'ssh root@${address} holdfast cluster ${words[0]}' exited with ${status}`;
      if (status !== sshFailed)
        throw new HoldfastError('HF_COROSYNC', `${name} has refused (${failure}): fix that, or upgrade Holdfast there`);
    }
    throw new HoldfastError(
      'HF_COROSYNC',
      `${name} cannot be reached (${failure}): start it, and let root log in there with a key`,
    );
  };
  const inspect: Member['inspect'] = async (names = []) => {
    const printed = await run(['inspect', ...names]);
    try {
      // A login script may print something first.
      return memberState.parse(JSON.parse(printed.slice(printed.search(/^\{$/m))));
    } catch {
      throw new HoldfastError('HF_COROSYNC', `the answer of ${name} cannot be read: upgrade Holdfast there`);
    }
  };
  const install: Member['install'] = async (files) => {
    await run(['install'], encodeToken({ ...files, with: [] }));
  };
  return { nodeId, name, inspect, install };
}

// ---- the other end ----

export async function inspectCommand(names: readonly string[]): Promise<ExitCode> {
  needRoot();
  await printJson(await inspectMember(names));
  return exitCodes.done;
}

export async function installCommand(): Promise<ExitCode> {
  needRoot();
  await installFiles(decodeToken(await readAll(process.stdin)));
  return exitCodes.done;
}
