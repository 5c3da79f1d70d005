/** The requests of the agent's socket for the changes that the page offers. */

import type { Mutation } from '../control/control.js';

/** Returns the request of the agent's socket for a change that the page offers. */
export function requestOf(mutation: Mutation): { readonly path: string; readonly change: unknown } {
  const of = (path: string, name: string, action = ''): string => `/v1/${path}/${encodeURIComponent(name)}${action}`;
  switch (mutation.type) {
    case 'add':
      return {
        path: '/v1/resources',
        change: { sid: mutation.sid, node: mutation.node, fix: mutation.fix, ...mutation.options },
      };
    case 'set':
      return { path: of('resources', mutation.sid), change: { ...mutation.options, unset: mutation.unset } };
    case 'remove':
      return { path: of('resources', mutation.sid, '/remove'), change: { purge: mutation.purge } };
    case 'stop': {
      const { timeoutS } = mutation;
      return { path: of('resources', mutation.sid, '/stop'), change: timeoutS === null ? {} : { timeoutS } };
    }
    case 'cancel':
      return { path: of('resources', mutation.sid, '/cancel'), change: {} };
    case 'move':
      return { path: of('resources', mutation.sid, `/${mutation.kind}`), change: { node: mutation.node } };
    case 'group-add':
      return { path: '/v1/groups', change: { name: mutation.name, ...mutation.options } };
    case 'group-remove':
      return { path: of('groups', mutation.name, '/remove'), change: {} };
    case 'rule-add':
      return { path: '/v1/rules', change: { type: mutation.ruleType, id: mutation.id, ...mutation.options } };
    case 'rule-remove':
      return { path: of('rules', mutation.id, '/remove'), change: {} };
    case 'maintenance':
      return { path: of('nodes', mutation.node, '/maintenance'), change: { enabled: mutation.enabled } };
    case 'options':
      return { path: '/v1/options', change: mutation.changes };
    default:
      throw new Error(`the page does not offer the change ${mutation.type}`);
  }
}
