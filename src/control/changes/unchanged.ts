/** Recognizes a command that would change nothing, so that a script can run twice. The code that applies it decides. */

import { tryOut } from '../../core/state/apply/apply.js';
import { changedResource, isRestartPending, pauseProbe, stopResource } from '../../core/state/apply/resources.js';
import type { ApplyResult, ClusterState, Command } from '../../core/state/cluster-state.js';
import { asConfigured } from '../../core/state/pending-change.js';
import { isHeldForReboot } from '../../core/state/rolling-reboot.js';

/** Compares as JSON would, because parsed bodies and stored records may have different prototypes. */
export function isSame(a: unknown, b: unknown): boolean {
  if (a === b || typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return a === b;
  return Object.keys({ ...a, ...b }).every((key) => isSame(Reflect.get(a, key), Reflect.get(b, key)));
}

/** A command about one record costs no copy of the state, because a list may have thousands of them. */
export function changesNothing(state: ClusterState, command: Command): boolean {
  switch (command.type) {
    case 'resource-set':
      return isSame(changedResource(state, withoutKnownIdentity(state, command), 0), state.services[command.sid]);
    case 'resource-stop':
      return keepsResource(state, command.sid, (copy) => stopResource(copy, command));
    case 'resource-pause-probe':
      return keepsResource(state, command.sid, (copy) => pauseProbe(copy, command.sid, command.untilMs));
    case 'resource-restart': {
      const service = state.services[command.sid];
      return (
        service !== undefined &&
        (service.requested === 'started' || service.isRestarting === true) &&
        isRestartPending(state, service)
      );
    }
    case 'group-set':
      return isSame(command.group, state.groups[command.group.name]);
    case 'rule-set':
      return isSame(command.rule, state.rules[command.rule.id]);
    case 'node-maintenance':
      // The operator takes over a maintenance that a rolling reboot would end.
      if (state.rollingReboot?.ownsMaintenance && isHeldForReboot(state, command.nodeId)) return false;
      return state.nodes[command.nodeId]?.maintenance === command.enabled;
    case 'arm':
      return state.disarm === null;
    case 'disarm':
      return state.disarm?.mode === command.mode;
    case 'options-set':
    case 'channels-set':
    case 'fence-device-set': {
      const { result, after } = tryOut(state, command);
      return result.ok && isSame(settingsOf(after), settingsOf(state));
    }
    default:
      return false;
  }
}

/** Any command that names the agent or a parameter makes the resource a new one, even with the same values. */
function withoutKnownIdentity(state: ClusterState, command: Command & { type: 'resource-set' }): typeof command {
  const service = state.services[command.sid];
  if (service === undefined) return command;
  const known = asConfigured(service);
  const { agent = known.agent, parameters, ...changes } = command.changes;
  const isKnown = agent === known.agent && isSame({ ...known.parameters, ...parameters }, known.parameters);
  return isKnown ? { ...command, changes } : command;
}

function keepsResource(state: ClusterState, sid: string, change: (copy: ClusterState) => ApplyResult): boolean {
  const service = state.services[sid];
  const copy = { ...state, services: service === undefined ? {} : { [sid]: service } };
  return change(copy).ok && isSame(copy.services[sid], service);
}

function settingsOf(state: ClusterState): object {
  return { ...state, nodes: null, services: null, groups: null, rules: null, configurationIndex: 0, placedIndex: 0 };
}
