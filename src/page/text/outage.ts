/** Tells of nodes that hear no other over the network, and of what the pulse disk does for them. */

import { list, plural } from '../../core/text.js';
import type { IsolationStatus } from '../../status/report.js';
import type { NodeView, Story } from '../view.js';
import { label } from './labels.js';
import { seconds } from './times.js';

/** The cause on the time line when a node that is cut off has told the others that it runs nothing. */
export const withdrawn = label('withdrawn');

/** The states of such nodes in words. */
export const isolationStates: Readonly<Record<IsolationStatus['kind'], string>> = {
  'no-network': 'No network, goes on',
  empty: 'Cut off, runs nothing',
  kept: 'Cut off, goes on',
  waiting: 'Cut off',
  stopping: 'Cut off, stops its services',
  withdrawn: 'Cut off, runs nothing',
};

/** Returns what happens next to a node whose lease is not renewed. */
export function endOf({ cutOff, lease }: NodeView): { readonly inMs: number; readonly text: string } {
  if (cutOff === null) return { inMs: lease?.leftMs ?? 0, text: label('selfFenced') };
  return { inMs: cutOff.ms ?? 0, text: withdrawn };
}

/** Returns null if some nodes hear each other, or if no node is left that could live on. */
export function aboutOutage(nodes: readonly NodeView[]): Story | null {
  const isDown = nodes.length > 1 && nodes.every(({ works }) => works?.network === false);
  if (!isDown && !nodes.some(({ cutOff }) => cutOff?.kind === 'no-network')) return null;
  // In a live cluster, this node knows no lease but its own.
  const living = nodes.filter(({ lease }) => lease !== null);
  if (living.length === 0) return null;
  const isSaved = ({ cutOff, phase, pulseDisk }: NodeView): boolean =>
    cutOff?.kind === 'no-network' || (cutOff === null && phase !== 'ending' && pulseDisk === 'works');
  const doomed = living.filter((node) => !isSaved(node));
  const offer = { lead: 'To end this,', text: 'repair the switch', part: 'switch' } as const;
  const headline = 'No node reaches another over the network';
  if (doomed.length === 0) {
    const more =
      'The nodes keep each other alive over the pulse disk, but nothing new is started, and nothing is moved or taken over.';
    return { headline: `${headline}, and the services go on`, more, offer };
  }
  const inS = seconds(Math.min(...doomed.map(({ lease }) => lease?.leftMs ?? 0)));
  if (doomed.length === living.length) {
    const more = 'If all nodes reached a pulse disk, they would go on.';
    return { headline: `${headline}. All that run services reset themselves in ${inS}`, more, offer };
  }
  const who = list(doomed.map(({ name }) => name));
  const resets = plural(doomed.length, 'resets itself', 'reset themselves');
  return { headline: `${headline}. ${who} ${resets} in ${inS}`, more: 'The others go on.', offer };
}

/** Tells of a node that the others go on without. */
export function aboutIsolation(node: NodeView, { kind, ms }: IsolationStatus): Omit<Story, 'offer'> {
  const who = `${node.name} is cut off from the others`;
  const elsewhere = 'They start elsewhere as soon as the others read on the pulse disk that they have stopped.';
  switch (kind) {
    case 'waiting':
      return { headline: `${who}. It stops its services in ${seconds(ms ?? 0)}`, more: elsewhere };
    case 'stopping':
      return { headline: `${who}, and stops its services`, more: elsewhere };
    case 'withdrawn':
      return { headline: `${who}, and has stopped its services`, more: elsewhere };
    case 'kept':
      return { headline: `${who}, and its services go on`, more: 'Nobody can move or stop them until it is back.' };
    default:
      return { headline: who, more: '' };
  }
}
