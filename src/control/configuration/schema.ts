/** Describes a configuration document in JSON Schema, for the OpenAPI document. read.ts checks more than this can say. */

import {
  type ClusterOption,
  clusterOptions,
  type ResourceSetting,
  requestedStates,
  resourceSettings,
} from '../../core/state/settings.js';
import { documentFormat } from './document.js';
import { forms } from './table-reader.js';

type Schema = Readonly<Record<string, unknown>>;

const schemaOfForm = {
  number: { type: 'number' },
  boolean: { type: 'boolean' },
  text: { type: 'string' },
  list: { type: 'array', items: { type: 'string' } },
} as const;

function key(form: keyof typeof schemaOfForm, description: string, more: Schema = {}): Schema {
  return { ...schemaOfForm[form], description, ...more };
}

function table(
  description: string,
  properties: Readonly<Record<string, Schema>>,
  required: readonly string[] = [],
): Schema {
  return { type: 'object', description, properties, required, additionalProperties: false };
}

function byName(description: string, item: Schema): Schema {
  return { type: 'object', description, additionalProperties: item };
}

export function configurationSchema(): Schema {
  const options = Object.values<ClusterOption>(clusterOptions).map((row) => [
    row.pveName,
    key(forms[row.type], 'See CLUSTER OPTIONS in holdfast(8).'),
  ]);
  const settings = Object.values<ResourceSetting>(resourceSettings).map((row) => [
    row.flag,
    key(forms[row.type], row.help),
  ]);
  const parameters = byName('The parameters of the agent.', { type: ['string', 'number', 'boolean'] });
  const nodes = key('list', 'Node names, each with an optional priority, such as node1:2.');
  const comment = key('text', 'Any text.');
  const device = {
    node: key('text', 'The node that it powers. Default: the part of its name before the slash.'),
    agent: key('text', 'Its fence agent, such as fence_ipmilan.'),
    level: key('number', 'Lower levels are tried first.'),
    parameters,
  };
  const group = {
    nodes,
    restricted: key('boolean', 'Its resources run on no other node.'),
    nofailback: key('boolean', 'Its resources do not return to a preferred node.'),
    comment,
  };
  const rule = {
    type: key('text', 'Whether it ties resources to nodes, or to each other.', {
      enum: ['node-affinity', 'resource-affinity'],
    }),
    affinity: key('text', 'Whether it attracts or repels.', { enum: ['positive', 'negative'] }),
    resources: key('list', 'Full names, such as vm:web.'),
    nodes,
    strict: key('boolean', 'The resources stop rather than break it.'),
    disabled: key('boolean', 'It has no effect.'),
    comment,
  };
  const resource = {
    agent: key('text', 'The resource agent of an ocf resource.'),
    state: key('text', 'The requested state.', { enum: [...requestedStates, 'enabled'] }),
    node: key('text', 'The node on which a new resource starts.'),
    parameters,
    definition: key('text', 'The XML of a VM.'),
    revision: key('text', 'Written by an export, so that a newer edit of the definition is not undone.'),
    'uefi-variables': key('text', 'Written by an export, for a new cluster.'),
    ...Object.fromEntries(settings),
  };
  return table('The configuration, with the keys of holdfast-cluster.toml(5).', {
    format: { const: documentFormat, description: 'The version of this format.' },
    options: table('The cluster options.', Object.fromEntries(options)),
    notify: table('The notification channels.', {
      command: key('text', 'The command that gets each notification.'),
      webhook: key('text', 'The URL that gets each notification.'),
    }),
    'fence-devices': byName('By name, such as node1/1.', table('A fence device.', device, ['agent'])),
    groups: byName('By name.', table('A group of nodes.', group, ['nodes'])),
    rules: byName('By name.', table('A placement rule.', rule, ['type', 'resources'])),
    resources: byName('By full name, such as ocf:web.', table('A resource.', resource)),
  });
}
