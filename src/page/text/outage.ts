/** Describes nodes that have lost the network, and what the heartbeat disk does for them. */

import { list, plural } from '../../core/text.js';
import type { IsolationStatus } from '../../status/report.js';
import type { NodeView } from '../history.js';
import type { SimulatedNode, Story } from '../simulator/view.js';
import { label } from './labels.js';
import { seconds } from './times.js';

/** The cause on the timeline when an isolated node has reported that it runs nothing. */
export const withdrawn = label('withdrawn');

/** The states of such nodes in words. */
export const isolationStates: Readonly<Record<IsolationStatus['kind'], string>> = {
  'no-network': 'No network, still running',
  empty: 'Isolated, runs nothing',
  kept: 'Isolated, still running',
  waiting: 'Isolated',
  stopping: 'Isolated, stopping resources',
  withdrawn: 'Isolated, runs nothing',
};

/** Returns what happens next to a node whose lease is not renewed. */
export function endOf({ cutOff, lease }: NodeView): { readonly inMs: number; readonly text: string } {
  if (cutOff === null) return { inMs: lease?.leftMs ?? 0, text: label('selfFenced') };
  return { inMs: cutOff.ms ?? 0, text: withdrawn };
}

/** Returns null if some nodes hear each other, or if no node is left that could survive. */
export function aboutOutage(nodes: readonly SimulatedNode[]): Story | null {
  const isDown = nodes.length > 1 && nodes.every(({ works }) => !works.network);
  if (!isDown && !nodes.some(({ cutOff }) => cutOff?.kind === 'no-network')) return null;
  const living = nodes.filter(({ lease }) => lease !== null);
  if (living.length === 0) return null;
  const isSaved = ({ cutOff, phase, pulseDisk }: SimulatedNode): boolean =>
    cutOff?.kind === 'no-network' || (cutOff === null && phase !== 'ending' && pulseDisk === 'works');
  const doomed = living.filter((node) => !isSaved(node));
  const offer = { lead: 'To end this,', text: 'repair the switch', part: 'switch' } as const;
  const headline = 'The network between the nodes is down';
  if (doomed.length === 0) {
    const more = 'The nodes renew their leases over the heartbeat disk, but nothing starts, moves or fails over.';
    return { headline: `${headline}, but the resources keep running`, more, offer };
  }
  const inS = seconds(Math.min(...doomed.map(({ lease }) => lease?.leftMs ?? 0)));
  if (doomed.length === living.length) {
    const more = 'With a heartbeat disk that all nodes reach, they would keep running.';
    return { headline: `${headline}. All nodes with resources self-fence in ${inS}`, more, offer };
  }
  const who = list(doomed.map(({ name }) => name));
  const resets = plural(doomed.length, 'self-fences', 'self-fence');
  return { headline: `${headline}. ${who} ${resets} in ${inS}`, more: 'The others keep running.', offer };
}

/** Describes a node that the cluster continues without. */
export function aboutIsolation(node: NodeView, { kind, ms }: IsolationStatus): Omit<Story, 'offer'> {
  const who = `${node.name} is isolated`;
  const elsewhere = 'They start elsewhere as soon as it reports over the heartbeat disk that they have stopped.';
  switch (kind) {
    case 'waiting':
      return { headline: `${who}. It stops its resources in ${seconds(ms ?? 0)}`, more: elsewhere };
    case 'stopping':
      return { headline: `${who}, and is stopping its resources`, more: elsewhere };
    case 'withdrawn':
      return { headline: `${who}, and has stopped its resources`, more: elsewhere };
    case 'kept':
      return {
        headline: `${who}, and its resources keep running`,
        more: 'They cannot be moved or stopped until it is back.',
      };
    default:
      return { headline: who, more: '' };
  }
}
