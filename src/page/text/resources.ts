/** Searches and sorts thousands of resources. */

import { compareText } from '../../core/names.js';
import { activityText, placeOf } from '../../status/activity.js';
import type { ServiceStatus } from '../../status/report.js';
import { type Activity, activities } from '../../status/states.js';

export const typeNames: Readonly<Record<string, string>> = {
  vm: 'Virtual machine',
  ct: 'Container',
  compose: 'Compose project',
  unit: 'systemd unit',
  ocf: 'OCF resource agent',
};

export interface Search {
  /** Words that must all occur in a resource's name, title, comment, node, group or state. */
  readonly text: string;
  /** Empty for any. */
  readonly activity: Activity | '';
  /** `attention`: by name, but those in trouble first. */
  readonly by: 'attention' | 'name' | 'state' | 'node';
}

export const everything: Search = { text: '', activity: '', by: 'attention' };

/** Sorts `ocf:app2` before `ocf:app10`. */
const byName = new Intl.Collator('en', { numeric: true });
const grades = Object.keys(activities);

/** @param troubled the resources that a problem is about */
export function found(
  services: readonly ServiceStatus[],
  { text, activity, by }: Search,
  troubled: ReadonlySet<string>,
): ServiceStatus[] {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  // `node1` must not find the resources of node10.
  const places = new Set(services.map((each) => placeOf(each)?.toLowerCase()));
  const isFound = (service: ServiceStatus): boolean => {
    if (activity !== '' && service.activity !== activity) return false;
    if (words.length === 0) return true;
    const { sid, title, comment, group } = service;
    const all = [sid, title, comment, placeOf(service), group, activityText(service)].join(' ').toLowerCase();
    return words.every((word) => (places.has(word) ? word === placeOf(service)?.toLowerCase() : all.includes(word)));
  };
  // One that is merely starting or moving keeps its row, so that the next click finds it.
  const attentionOf = (each: ServiceStatus): number =>
    activities[each.activity].bearing === 'bad' ? 0 : troubled.has(each.sid) ? 1 : 2;
  const orders: Readonly<Record<Search['by'], (a: ServiceStatus, b: ServiceStatus) => number>> = {
    attention: (a, b) => attentionOf(a) - attentionOf(b),
    name: () => 0,
    state: (a, b) => grades.indexOf(a.activity) - grades.indexOf(b.activity),
    node: (a, b) => compareText(placeOf(a) ?? '', placeOf(b) ?? ''),
  };
  return services.filter(isFound).sort((a, b) => orders[by](a, b) || byName.compare(a.sid, b.sid));
}
