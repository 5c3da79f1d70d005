/** Summarizes the state of a resource in a word or two, and searches among thousands of them. */

import { compareText } from '../../core/names.js';
import type { ServiceView } from '../history.js';

/** From the most serious to the one that needs no attention. */
export const kinds = {
  error: 'in error',
  missing: 'not running as it should',
  changing: 'moving or stopping',
  ignored: 'not managed',
  running: 'running',
  stopped: 'stopped',
} as const;
export type Kind = keyof typeof kinds;
const grades = Object.keys(kinds) as readonly Kind[];

export function kindOf(service: ServiceView): Kind {
  const { state, runsOn } = service;
  if (state === 'error' || state === 'ignored') return state;
  if (state === 'migrate' || state === 'relocate' || state === 'request_stop') return 'changing';
  // A lost node may still be running it.
  if (state === 'fence' || service.isMissing) return 'missing';
  return runsOn === null ? 'stopped' : 'running';
}

/** @param node the card on which the resource is shown */
export function stateText({ state, runsOn, arrivesOn, target, isMissing }: ServiceView, node?: string): string {
  if (node === arrivesOn && runsOn !== null && runsOn !== node) return `arriving from ${runsOn}`;
  switch (state) {
    case 'error':
      return 'error';
    case 'ignored':
      return 'not managed';
    case 'migrate':
      return `migrating to ${target}`;
    case 'relocate':
      return `moving to ${target}`;
    case 'request_stop':
      return 'stopping';
    case 'started':
      if (runsOn !== null) return isMissing ? 'unknown' : 'running';
      // The simulator knows at once that it has died with its node.
      return arrivesOn === null ? 'not running' : 'starting';
    case 'stopped':
      return 'stopped';
    case 'fence':
      return 'may still run';
    case 'freeze':
      return 'waiting for its node';
    default:
      return 'waiting';
  }
}

export interface Search {
  /** Words that must all occur in a resource's name, title, comment, node, group or state. */
  readonly text: string;
  readonly kind: Kind | null;
  readonly node: string | null;
  readonly by: 'name' | 'state' | 'node';
}

export const everything: Search = { text: '', kind: null, node: null, by: 'name' };

/** @param services sorted by name */
export function found(services: readonly ServiceView[], { text, kind, node, by }: Search): readonly ServiceView[] {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const isFound = (service: ServiceView): boolean => {
    if (kind !== null && kindOf(service) !== kind) return false;
    if (node !== null && placeOf(service) !== node) return false;
    if (words.length === 0) return true;
    const { sid, title, comment, group } = service;
    const all = [sid, title, comment, placeOf(service), group ?? '', stateText(service)].join(' ').toLowerCase();
    return words.every((word) => all.includes(word));
  };
  const matching = services.filter(isFound);
  // The order by name is preserved within each state and node.
  if (by === 'state') return matching.sort((a, b) => gradeOf(a) - gradeOf(b));
  return by === 'node' ? matching.sort((a, b) => compareText(placeOf(a), placeOf(b))) : matching;
}

export function gradeOf(service: ServiceView): number {
  return grades.indexOf(kindOf(service));
}

/** Returns the node that runs the resource, or should; empty if there is none. */
export function placeOf({ runsOn, node, state }: ServiceView): string {
  return runsOn ?? (state === 'stopped' ? '' : (node ?? ''));
}
