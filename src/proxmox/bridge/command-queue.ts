/**
 * Passes crm_commands on to the log. The file is emptied last, so the next leader repeats what this one may not have
 * finished. Every command can be repeated without harm.
 */

import { type Mutation, parseMutation } from '../../control/changes/table.js';
import { HoldfastError } from '../../core/errors.js';
import type { ClusterState } from '../../core/state/cluster-state.js';
import type { ClusterFiles } from '../files/cluster-files.js';
import { paths } from '../files/snapshot.js';
import { type CrmCommand, parseCrmCommands, withStateStopped } from '../formats/crm-commands.js';
import type { Submitter } from './submitter.js';

const longestStopS = 86_400;

export function drainCommands(files: ClusterFiles, submitter: Submitter, state: () => ClusterState): Promise<void> {
  return files.whileLocked(async (texts) => {
    let { resources } = texts;
    for (const command of parseCrmCommands(texts.commands)) {
      // The bridge's only change of the configuration. It comes first, or the next comparison would start the guest again.
      if (command.type === 'stop' && isStoppable(state(), command.sid)) {
        const text = withStateStopped(resources, command.sid);
        if (text !== resources) await files.change({ type: 'write', path: paths.resources, text, isLocked: true });
        resources = text;
      }
      await submitter.pass(command.line, () => mutationOf(command));
    }
    await files.change({ type: 'write', path: paths.commands, text: '', isLocked: true });
  });
}

function isStoppable({ services }: ClusterState, sid: string): boolean {
  const requested = services[sid]?.requested;
  return requested !== undefined && requested !== 'ignored';
}

/** @throws HF_ARGUMENT */
function mutationOf(command: CrmCommand): Mutation {
  switch (command.type) {
    case 'migrate':
      return parseMutation('/v1/resources/{sid}/migrate', command.sid, { node: command.node });
    case 'relocate':
      return parseMutation('/v1/resources/{sid}/relocate', command.sid, { node: command.node });
    case 'stop':
      return parseMutation('/v1/resources/{sid}/stop', command.sid, {
        timeoutS: Math.min(command.timeoutS, longestStopS),
      });
    case 'maintenance':
      return parseMutation('/v1/nodes/{node}/maintenance', command.node, { enabled: command.enabled });
    case 'disarm':
      return parseMutation('/v1/disarm', '', { mode: command.mode });
    case 'arm':
      return parseMutation('/v1/arm', '', {});
    case 'unknown':
      throw new HoldfastError('HF_ARGUMENT', 'Holdfast does not know this command: upgrade Holdfast');
  }
}
