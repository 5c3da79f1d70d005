/** The alert about a resource that runs on a node to which it is not assigned. */

import type { DuplicateUpdate } from '../core/lrm/duplicates.js';
import { list } from '../core/text.js';
import type { AgentEvent } from '../status/report.js';
import { type Account, type Alert, maxLines } from './alerts.js';

/** The alert waits this long for the stop, so that one message and the incident can report the outcome. */
const verdictMs = 2_000;
/**
 * A copy that is not a proven duplicate may be a VM that was migrated with virsh, which is adopted within this time.
 */
const adoptionMs = 10_000;

interface Copy {
  readonly owner: string;
  update: DuplicateUpdate;
  isProved: boolean;
}

/**
 * Returns the alert that begins with this event of the node `name`; null if none does. Copies that are found together
 * share an alert. It follows events rather than state, so it is sent even if the copy is gone before the next poll.
 */
export function duplicateAlert(name: string, first: AgentEvent['detail']): Alert | null {
  if (first.duplicate !== 'found') return null;
  const copies = new Map<string, Copy>();
  let isNotified = false;
  const note = ({ sid, duplicate, owner }: AgentEvent['detail']): boolean => {
    if (duplicate === undefined) return false;
    const isNew = duplicate === 'found' && !isNotified && !copies.has(String(sid));
    if (isNew) copies.set(String(sid), { owner: String(owner), update: 'found', isProved: false });
    const copy = copies.get(String(sid));
    if (copy === undefined || hasEnded(copy)) return false;
    copy.update = duplicate as DuplicateUpdate;
    copy.isProved ||= duplicate === 'proved';
    return true;
  };
  note(first);
  const haveAllEnded = (): boolean => [...copies.values()].every(hasEnded);
  return {
    event: 'resource-duplicate',
    node: name,
    isLocal: true,
    isIncident: true,
    begin: (ageMs) => {
      const isAnyProved = [...copies.values()].some(({ isProved }) => isProved);
      if (ageMs < (isAnyProved ? verdictMs : adoptionMs) && !haveAllEnded()) return null;
      isNotified = true;
      return account(name, copies);
    },
    isOver: () => (isNotified ? haveAllEnded() : [...copies.values()].every(isAdopted)),
    end: () => {
      const sids = [...copies.keys()];
      const title = `No unassigned copy of ${list(sids)} is left on ${name}`;
      return { title, more: lines(name, copies), resources: sids };
    },
    covers: note,
    repeats: note,
  };
}

function isAdopted({ update, isProved }: Copy): boolean {
  return update === 'assigned' && !isProved;
}

function hasEnded({ update }: Copy): boolean {
  return update !== 'found' && update !== 'proved';
}

function account(name: string, copies: ReadonlyMap<string, Copy>): Account {
  const resources = [...copies.keys()];
  const [first] = copies;
  if (first !== undefined && copies.size === 1) {
    const [sid, copy] = first;
    const more = copy.isProved ? 'Both copies may have written to the same storage.' : ifUnproved(name, copy.owner);
    return { title: sentence(sid, name, copy), more: copy.isProved || !hasEnded(copy) ? more : '', resources };
  }
  const title = `${list(resources)} were found running on ${name}, but are assigned to other nodes: check their data`;
  return { title, more: lines(name, copies), resources };
}

function lines(name: string, copies: ReadonlyMap<string, Copy>): string {
  const shown = [...copies].slice(0, maxLines).map(([sid, copy]) => `${sentence(sid, name, copy)}.`);
  return [...shown, ...(copies.size > maxLines ? [`And ${copies.size - maxLines} more.`] : [])].join('\n');
}

function sentence(sid: string, name: string, { owner, update, isProved }: Copy): string {
  const fates: Readonly<Record<DuplicateUpdate, string>> = {
    found: '',
    proved: `; the copy on ${name} is being stopped`,
    stopped: `; the copy on ${name} was stopped`,
    gone: `; the copy on ${name} has ended, or is no longer managed`,
    assigned: `; it is now assigned to ${name}`,
  };
  return isProved
    ? `${sid} ran on both ${owner} and ${name}${fates[update]}: check its data`
    : `${sid} was found running on ${name} while it was assigned to ${owner}${fates[update]}`;
}

function ifUnproved(name: string, owner: string): string {
  return `It is left running until ${owner} confirms that it runs there too. If it does run there, stop it on ${name} and check its data.`;
}
