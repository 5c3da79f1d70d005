/** The requests that the page sends to the agent's socket. */

import type { Mutation } from '../control/changes/table.js';

export function requestOf({ path, name, body }: Mutation): { readonly path: string; readonly body: unknown } {
  return { path: path.replace(/\{\w+\}/, encodeURIComponent(name)), body };
}

const name = '[^/]+';
const reads = `access|status|options|rules|groups|tasks|history|incidents|doctor|resets|resources/${name}(/explanation)?|nodes/${name}/loss`;
/**
 * Changes that shut down a node, suspend fencing, confirm that a node is off or accept a stale replica are left to the
 * command line, because one wrong click could stop resources, let them run twice, or lose data. A rolling reboot
 * has a preview, and does none of that.
 */
const changes = [
  `resources(/${name}(/(remove|enable|disable|retry|stop|restart|migrate|relocate|cancel))?)?`,
  `(rules|groups)(/${name}(/remove)?)?`,
  `nodes/${name}/maintenance`,
  'cluster/reboot(/(pause|resume|cancel))?',
  'options|preview|changes|incidents/acknowledge|warnings/(un)?mute',
].join('|');

/** Returns what a request needs; null if the page has no use for it. */
export function needOf(method: 'GET' | 'POST', path: string): 'reading' | 'changing' | null {
  const isAmong = (patterns: string): boolean => new RegExp(`^/v1/(${patterns})$`).test(path);
  if (method === 'POST') return isAmong(changes) ? 'changing' : null;
  // For these, the agent runs programs or asks other nodes.
  return isAmong(reads) ? 'reading' : isAmong(`guests|agents(/${name})?|nodes/${name}/resets`) ? 'changing' : null;
}
