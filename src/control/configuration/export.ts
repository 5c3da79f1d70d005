/**
 * Describes the cluster state as a document. It has only what operators have configured, in a fixed order, so that it
 * does not change when resources move.
 */

import { bindsToNode } from '../../agent/data/record.js';
import { compareText, typeOf } from '../../core/names.js';
import { isDeviceSecret, isSecret } from '../../core/secrets.js';
import { optionsInEffect } from '../../core/state/apply/policies.js';
import type {
  Channels,
  ClusterState,
  Group,
  NodePriority,
  Rule,
  ServiceRecord,
} from '../../core/state/cluster-state.js';
import { configuredState } from '../../core/state/cluster-state.js';
import type { FenceDevice } from '../../core/state/fence-devices.js';
import { hasSafeDefaults, storesRevisions } from '../../core/state/needed-version.js';
import { asConfigured } from '../../core/state/pending-change.js';
import {
  type ClusterOption,
  type ClusterOptions,
  type CommonSettings,
  clusterOptions,
  omittedSettings,
  publicProbe,
  type ResourceSetting,
  resourceSettings,
  secretMarksOf,
} from '../../core/state/settings.js';
import type { DefinedVms, ResourceDriver } from '../../ports/resource-driver.js';
import { shownGroup, shownRule } from '../changes/policies.js';
import { defaultsFor } from '../drivers.js';
import { type ConfigurationDocument, documentFormat, type Table, type Value } from './document.js';
import { type Hide, literal, SecretCollector, type Secrets } from './references.js';

/** What an export needs to know of a driver. */
type DriverTraits = Pick<ResourceDriver, 'defaults'> & {
  readonly vms?: Pick<DefinedVms, 'format'>;
};

export type Drivers = ReadonlyMap<string, DriverTraits>;

/** The store of an older cluster is exported with the options up to this version, as its last release did. */
const alwaysExportedVersion = 4;

export interface Exported {
  readonly configuration: ConfigurationDocument;
  /** The values of its references. */
  readonly secrets: Secrets;
  /** Absent before version 4. */
  readonly clusterVersion?: number;
}

export function exportState(state: ClusterState, drivers: Drivers): Exported {
  const collector = new SecretCollector();
  const notify = channelsTable(state.channels, collector.hideFor('notify'));
  // Those of a removed node could not be restored.
  const present = Object.entries(state.fenceDevices ?? {}).filter(
    ([, { nodeId }]) => state.electorate?.nodes.some((node) => node.nodeId === nodeId) !== false,
  );
  const devices = tablesOf(Object.fromEntries(present), (each) => deviceTable(state, each, collector.hideFor(each.id)));
  const resources: Record<string, Table> = {};
  for (const [sid, service] of sorted(state.services)) {
    if (!service.removing) resources[sid] = resourceTable(state, service, drivers, collector.hideFor(sid));
  }
  const { clusterVersion = 0 } = state;
  const configuration = {
    format: documentFormat,
    options: optionsTable(optionsInEffect(state), Math.max(clusterVersion, alwaysExportedVersion)),
    notify,
    'fence-devices': devices,
    groups: tablesOf(state.groups, groupTable),
    rules: tablesOf(state.rules, ruleTable),
    resources,
  } as const;
  return { configuration, secrets: collector.secrets, ...(storesRevisions(state) && { clusterVersion }) };
}

function sorted<Item>(items: Readonly<Record<string, Item>>): [string, Item][] {
  return Object.entries(items).sort(([a], [b]) => compareText(a, b));
}

function tablesOf<Item>(items: Readonly<Record<string, Item>>, tableOf: (item: Item) => Table): Record<string, Table> {
  return Object.fromEntries(sorted(items).map(([name, item]) => [name, tableOf(item)]));
}

/**
 * Has all options, so that the file means the same if a later release has other defaults.
 * @param version newer options are left out, so that the nodes which are not upgraded yet accept the file
 */
export function optionsTable(options: ClusterOptions, version = Number.POSITIVE_INFINITY): Table {
  const rows = Object.entries<ClusterOption>(clusterOptions).filter(([, { since = 1 }]) => since <= version);
  const entries = rows.map(([name, row]): [string, Value] => {
    const value: Value = Reflect.get(options, name);
    if (typeof value === 'string') return [row.pveName, literal(row.spellings?.[value] ?? value)];
    return [row.pveName, typeof value === 'number' ? value / (row.unit ?? 1) : value];
  });
  // Otherwise every `apply` of the file would end the mutes since.
  return Object.fromEntries(entries.filter(([name, value]) => name !== clusterOptions.mutedWarnings.pveName || value));
}

export function channelsTable(channels: Channels | undefined, hide: Hide): Table {
  const [program, ...words] = channels?.command?.map(literal) ?? [];
  // Any argument may be a secret, except for the name of an option.
  const hidden = words.map((word) => (/^(-[a-zA-Z]|--[a-z-]+)$/.test(word) ? word : hide('argument', word)));
  return {
    ...(program !== undefined && { command: [program, ...hidden] }),
    ...(channels?.webhook && { webhook: hide('webhook', literal(channels.webhook)) }),
  };
}

export function deviceTable({ nodes }: ClusterState, device: FenceDevice, hide: Hide): Table {
  const { id, nodeId, level, agent, parameters } = device;
  const node = nodes[nodeId]?.name;
  return {
    // The id keeps the name that the node had when the device was added.
    ...(node !== undefined && !id.startsWith(`${node}/`) && { node }),
    agent,
    level,
    parameters: parametersTable(parameters, isDeviceSecret, hide),
  };
}

function parametersTable(parameters: ServiceRecord['parameters'], isHidden: typeof isDeviceSecret, hide: Hide) {
  const entries = sorted(parameters).map(([name, value]): [string, string] => [
    name,
    isHidden(name, value) ? hide(name, literal(value)) : literal(value),
  ]);
  return Object.fromEntries(entries);
}

function nodeList(nodes: readonly NodePriority[]): string[] {
  return nodes.map(
    ({ name, priority }) => (name.includes(':') ? `[${name}]` : name) + (priority === 0 ? '' : `:${priority}`),
  );
}

export function groupTable(group: Group): Table {
  const { nodes, restricted, nofailback, comment } = shownGroup(group);
  return {
    nodes: nodeList(nodes),
    ...(restricted && { restricted }),
    ...(nofailback && { nofailback }),
    ...(comment !== '' && { comment: literal(comment) }),
  };
}

export function ruleTable(stored: Rule): Table {
  const rule = shownRule(stored);
  const { type, resources, affinity, disabled, comment } = rule;
  return {
    type,
    affinity,
    resources,
    ...(rule.type === 'node-affinity' && { nodes: nodeList(rule.nodes), ...(rule.strict && { strict: true }) }),
    ...(disabled && { disabled }),
    ...(comment !== '' && { comment: literal(comment) }),
  };
}

/**
 * Returns the values that an export leaves out. The store of an old release has that release's defaults, which an export must
 * not present as the operator's choice. Those releases applied `unshared-disks` only to VMs.
 */
function unwrittenSettings(state: ClusterState, service: ServiceRecord, driver?: DriverTraits): CommonSettings {
  const defaults = defaultsFor(driver);
  if (hasSafeDefaults(state)) return defaults;
  const { unsharedDisks, onMigrateFailure } = omittedSettings;
  return {
    ...defaults,
    ...(driver?.vms === undefined && service.unsharedDisks === unsharedDisks && { unsharedDisks }),
    ...(defaults.onMigrateFailure === 'announced' && { onMigrateFailure }),
  };
}

export function resourceTable(state: ClusterState, service: ServiceRecord, drivers: Drivers, hide: Hide): Table {
  const { sid, agent, parameters, definition, revision } = asConfigured(service);
  const marks = secretMarksOf(sid, service);
  const requested = configuredState(service);
  const driver = drivers.get(typeOf(sid));
  // TPM state is not exported, so a new cluster has to take it from that node.
  const node = nodeWithDisks(state, service) ?? (service.tpm && state.nodes[service.tpm.nodeId]?.name);
  const passing = orderOfRemovals(state, service);
  const requires = service.requires.filter((each) => !passing.requires.includes(each));
  const after = service.after.filter((each) => !passing.after.includes(each));
  const written = definition === '' ? undefined : driver?.vms?.format.write(literal(definition), hide);
  // A size that is written counts as the operator's, and no longer follows the definition.
  const size = written && driver?.vms?.format.sizeOf(definition);
  return {
    ...(agent !== '' && { agent }),
    ...(requested !== 'started' && { state: requested }),
    ...(node !== undefined && { node }),
    ...settingsTable({ ...service, requires, after }, { ...unwrittenSettings(state, service, driver), ...size }, hide),
    ...(Object.keys(parameters).length > 0 && {
      parameters: parametersTable(parameters, (name, value) => isSecret(name, value, marks), hide),
    }),
    ...(written && revision && { revision }),
    // A guest may keep anything in them.
    ...(written?.variables && { 'uefi-variables': hide('uefi-variables', written.variables) }),
    ...(written && { definition: written.text }),
  };
}

function settingsTable(service: ServiceRecord, defaults: CommonSettings, hide: Hide): Table {
  const table: Record<string, Value> = {};
  for (const [name, { flag, type }] of Object.entries<ResourceSetting>(resourceSettings)) {
    const value: Value | null = Reflect.get(service, name);
    const isDefault = value === Reflect.get(defaults, name) || (Array.isArray(value) && value.length === 0);
    if (value === null || isDefault) continue;
    if (typeof value !== 'string') table[flag] = value;
    else table[flag] = type === 'probe' ? probeText(literal(value), hide) : literal(value);
  }
  return table;
}

function probeText(probe: string, hide: Hide): string {
  const shown = probe.slice(0, publicProbe(probe).length + 1);
  return shown === probe ? probe : shown + hide('probe', probe.slice(shown.length));
}

/** A new cluster must know which node has the data of a VM with local disks. Another may have an old copy of them. */
function nodeWithDisks({ nodes }: ClusterState, service: ServiceRecord): string | undefined {
  if (service.unsharedDisks === 'replicated') return undefined;
  const location = service.diskLocations?.find((each) => bindsToNode(each, service));
  return location && nodes[location.nodeId]?.name;
}

/** Returns the dependencies on removed resources. They keep the stops in order, and a file neither shows nor changes them. */
export function orderOfRemovals(
  { services }: ClusterState,
  { requires, after }: ServiceRecord,
): Pick<ServiceRecord, 'requires' | 'after'> {
  const isRemoved = (sid: string): boolean => services[sid]?.removal !== undefined;
  return { requires: requires.filter(isRemoved), after: after.filter(isRemoved) };
}
