/** Describes what the parts of a batch change, with the keys of the document and without secrets. */

import type { BatchPart, ClusterState } from '../../core/state/cluster-state.js';
import type { Section, Table, Value } from './document.js';
import {
  channelsTable,
  type Drivers,
  deviceTable,
  groupTable,
  optionsTable,
  resourceTable,
  ruleTable,
} from './export.js';
import { isSame } from './plan-resource.js';
import type { Hide } from './references.js';

export interface Difference {
  readonly action: 'add' | 'change' | 'remove';
  readonly section: Section;
  /** Null for options and notification channels. */
  readonly name: string | null;
  /** Empty for a removal. */
  readonly keys: readonly KeyDifference[];
}

/** A value is null if the key is absent, and so has its default. For a definition, `to` is a summary. */
export interface KeyDifference {
  readonly key: string;
  readonly from: Value | null;
  readonly to: Value | null;
}

/** An item of the document, and its table in a state; undefined if that state does not have it. */
interface Item extends Pick<Difference, 'section' | 'name'> {
  readonly tableIn: (state: ClusterState, hide: Hide) => Table | undefined;
}

export interface Compared {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly parts: readonly BatchPart[];
  readonly summaries: ReadonlyMap<string, string>;
}

export function differencesOf(compared: Compared, drivers: Drivers): Difference[] {
  const { before, after, parts, summaries } = compared;
  const differences = new Map<string, Difference>();
  for (const part of parts) {
    const { section, name, tableIn } = itemOf(part, drivers);
    const { plain: was, shown: wasShown } = keysIn(before, tableIn);
    const { plain: is, shown: isShown } = keysIn(after, tableIn);
    if (was === undefined && is === undefined) continue;
    const keys = [...new Set([...(is?.keys() ?? []), ...(was?.keys() ?? [])])]
      .filter(
        (key) =>
          is !== undefined && key !== 'uefi-variables' && key !== 'revision' && !isSame(was?.get(key), is.get(key)),
      )
      .map((key): KeyDifference => {
        if (key === 'definition') return { key, from: null, to: summaries.get(name ?? '') ?? 'new' };
        return { key, from: wasShown?.get(key) ?? null, to: isShown?.get(key) ?? null };
      });
    const action = was === undefined ? 'add' : is === undefined ? 'remove' : 'change';
    differences.set(`${section} ${name}`, { action, section, name, keys });
  }
  return [...differences.values()];
}

/** Returns an item's keys with its secrets, and as they are shown. Most items have none, and need only one table. */
function keysIn(state: ClusterState, tableIn: Item['tableIn']) {
  const secrets: string[] = [];
  const shown = flat(
    tableIn(state, (_name, secret) => {
      secrets.push(secret);
      return '(secret)';
    }),
  );
  return { shown, plain: secrets.length === 0 ? shown : flat(tableIn(state, (_name, secret) => secret)) };
}

function flat(table: Table | undefined): ReadonlyMap<string, Value> | undefined {
  if (table === undefined) return undefined;
  const { parameters = {}, ...rest } = table;
  const named = Object.entries(parameters).map(([name, value]): [string, Value] => [`parameters.${name}`, value]);
  return new Map([...Object.entries(rest), ...named]);
}

function itemOf(part: BatchPart, drivers: Drivers): Item {
  switch (part.type) {
    case 'options-set':
      return { section: 'options', name: null, tableIn: ({ options }) => optionsTable(options) };
    case 'channels-set':
      return { section: 'notify', name: null, tableIn: ({ channels }, hide) => channelsTable(channels, hide) };
    case 'fence-device-set':
    case 'fence-device-remove':
      return item('fence-devices', 'id' in part ? part.id : part.device.id, (state) => state.fenceDevices, deviceTable);
    case 'group-set':
    case 'group-remove':
      return item(
        'groups',
        'name' in part ? part.name : part.group.name,
        (state) => state.groups,
        (_, group) => groupTable(group),
      );
    case 'rule-set':
    case 'rule-remove':
      return item(
        'rules',
        'id' in part ? part.id : part.rule.id,
        (state) => state.rules,
        (_, rule) => ruleTable(rule),
      );
    default:
      return item(
        'resources',
        part.sid,
        (state) => state.services,
        (state, service, hide) => (service.removing ? undefined : resourceTable(state, service, drivers, hide)),
      );
  }
}

function item<Stored>(
  section: Section,
  name: string,
  recordsIn: (state: ClusterState) => Readonly<Record<string, Stored>> | undefined,
  tableOf: (state: ClusterState, stored: Stored, hide: Hide) => Table | undefined,
): Item {
  const tableIn: Item['tableIn'] = (state, hide) => {
    const stored = recordsIn(state)?.[name];
    return stored === undefined ? undefined : tableOf(state, stored, hide);
  };
  return { section, name, tableIn };
}
