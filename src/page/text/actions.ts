/** Names a change, or several of the same kind: for the question, the button that confirms it, and the confirmation. */

import type { Mutation } from '../../control/changes/table.js';
import { list } from '../../core/text.js';

export interface ActionWords {
  readonly question: string;
  readonly button: string;
  /** The request is committed. That does not mean that its effect has come about. */
  readonly done: string;
}

type Words = readonly [button: string, action: string, done: string];

export function actionWords(mutations: readonly Mutation[]): ActionWords {
  const [first] = mutations;
  const name = mutations.length > 1 ? `${mutations.length} resources` : undefined;
  const [button, action, done] = (first && wordsOf(first, name)) ?? ['Change', 'Change the cluster', 'Changed'];
  return { button, question: `${action}?`, done: `${done}.` };
}

/** @param several stands for the name of the resource */
function wordsOf({ path, name: own, body }: Mutation, several?: string): Words | undefined {
  const name = several ?? own;
  const requested = (verb: string, noun: string, rest = ''): Words => {
    return [verb, `${verb} ${name}${rest}`, `Requested the ${noun} of ${name}${rest}`];
  };
  switch (path) {
    case '/v1/resources':
      return ['Add', `Add ${several ?? body.sid}`, `Added ${several ?? body.sid}`];
    case '/v1/resources/{sid}':
      if (body.state === 'started') return requested('Start', 'start');
      if (body.state === 'ignored') return ['Leave unmanaged', `Leave ${name} unmanaged`, `Released ${name}`];
      return body.state === undefined ? ['Save', `Change ${name}`, `Saved ${name}`] : requested('Disable', 'stop');
    case '/v1/resources/{sid}/remove':
      return requested('Remove', 'removal');
    case '/v1/resources/{sid}/stop':
      return requested('Stop', 'stop', body.timeoutS === 0 ? ' by force' : '');
    case '/v1/resources/{sid}/restart':
      return requested('Restart', 'restart');
    case '/v1/resources/{sid}/retry':
      return requested('Retry', 'retry');
    case '/v1/resources/{sid}/cancel':
      return ['Cancel the move', `Cancel the move of ${name}`, `Requested that ${name} stays`];
    case '/v1/resources/{sid}/migrate':
      return requested('Migrate', 'migration', ` to ${body.node}`);
    case '/v1/resources/{sid}/relocate':
      return requested('Relocate', 'relocation', ` to ${body.node}`);
    case '/v1/nodes/{node}/maintenance':
      return body.enabled
        ? ['Start maintenance', `Start the maintenance of ${name}`, `${name} is entering maintenance`]
        : ['End maintenance', `End the maintenance of ${name}`, `${name} is leaving maintenance`];
    case '/v1/cluster/reboot': {
      const all = body.ifNeeded ? 'the nodes that need it' : 'all nodes';
      return [
        'Start rolling reboot',
        `Reboot ${body.nodes.length === 0 ? all : list(body.nodes)}`,
        'The rolling reboot has started',
      ];
    }
    case '/v1/cluster/reboot/pause':
      return ['Pause', 'Pause the rolling reboot', 'Paused the rolling reboot'];
    case '/v1/cluster/reboot/resume':
      return body.skip
        ? ['Skip the node', 'Continue the rolling reboot with the next node', 'The rolling reboot continues']
        : ['Resume', 'Resume the rolling reboot', 'The rolling reboot continues'];
    case '/v1/cluster/reboot/cancel':
      return ['Cancel the run', 'Cancel the rolling reboot', 'Cancelled the rolling reboot'];
    case '/v1/groups':
      return ['Add group', `Add the group ${body.name}`, `Added the group ${body.name}`];
    case '/v1/groups/{group}':
      return ['Save group', `Change the group ${name}`, `Saved the group ${name}`];
    case '/v1/groups/{group}/remove':
      return ['Remove group', `Remove the group ${name}`, `Removed the group ${name}`];
    case '/v1/rules':
      return ['Add rule', `Add the rule ${body.id}`, `Added the rule ${body.id}`];
    case '/v1/rules/{rule}':
      return ['Save rule', `Change the rule ${name}`, `Saved the rule ${name}`];
    case '/v1/rules/{rule}/remove':
      return ['Remove rule', `Remove the rule ${name}`, `Removed the rule ${name}`];
    case '/v1/warnings/mute':
      return ['Mute', `Mute ${body.code} for ${list(body.subjects) || 'the cluster'}`, `Muted ${body.code}`];
    case '/v1/warnings/unmute':
      return ['Unmute', `Show ${body.code} again`, `${body.code} is no longer muted`];
    case '/v1/options':
      return ['Change options', 'Change the cluster options', 'Saved the cluster options'];
    default:
      return undefined;
  }
}
