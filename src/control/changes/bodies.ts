/** The schemas of the request bodies that carry settings. The table of changes validates with them, and the planners take their types. */

import * as z from 'zod';
import { limits } from '../../core/state/cluster-state.js';
import { resourceSettings } from '../../core/state/settings.js';
import {
  agent,
  boolean,
  fenceAgent,
  groupName,
  level,
  list,
  nameToUnset,
  node,
  nodes,
  optionalShapeOf,
  parameterName,
  parameters,
  ruleName,
  sid,
  state,
  text,
  word,
} from '../fields.js';

const resourceFields = {
  ...optionalShapeOf(resourceSettings),
  agent: z.exactOptional(agent),
  parameters: z.exactOptional(parameters),
  state: z.exactOptional(state),
};
export const resourceAdd = z.strictObject({
  ...resourceFields,
  sid,
  /** The node whose running copy is kept, or else the one to start it on, if the rules allow that. */
  node: z.exactOptional(node),
  /** The node that has the VM or container, and so makes the change. Default: this one, or else the one that has it. */
  source: z.exactOptional(node),
  /** Fix the findings on that node, such as autostart at boot. */
  fix: z.exactOptional(boolean),
});
export const resourceSet = z.strictObject({
  ...resourceFields,
  /** Make the change although a new probe fails, or the resource might not start again. */
  force: z.exactOptional(boolean),
  /** Parameters to remove and settings to reset. Settings may be spelt as on the command line: `max-restart`. A name that is both needs the prefix `setting.` or `param.`. */
  unset: list(nameToUnset, limits.parameters + Object.keys(resourceFields).length).default([]),
});

const unset = list(parameterName, 16).default([]);

const groupFields = {
  nodes: z.exactOptional(nodes),
  restricted: z.exactOptional(boolean),
  nofailback: z.exactOptional(boolean),
  comment: z.exactOptional(text),
};
export const groupAdd = z.strictObject({ ...groupFields, name: groupName });
export const groupSet = z.strictObject({ ...groupFields, unset });

const ruleType = word(['node-affinity', 'resource-affinity']);
/** Only node-affinity rules have `nodes` and `strict`. */
const ruleFields = {
  resources: z.exactOptional(list(sid, limits.members)),
  nodes: z.exactOptional(nodes),
  strict: z.exactOptional(boolean),
  affinity: z.exactOptional(word(['positive', 'negative'])),
  disabled: z.exactOptional(boolean),
  comment: z.exactOptional(text),
};
/** Accept the rule even if it contradicts others, and so has no effect. */
const force = z.exactOptional(boolean);
export const ruleAdd = z.strictObject({ ...ruleFields, force, id: ruleName, type: ruleType });
export const ruleSet = z.strictObject({ ...ruleFields, force, type: z.exactOptional(ruleType), unset });

export const fenceAdd = z.strictObject({ node, level: level.default(1), agent: fenceAgent, parameters });
export const fenceSet = z.strictObject({
  level: z.exactOptional(level),
  parameters: parameters.default({}),
  unset: list(parameterName, limits.parameters).default([]),
});

export type ResourceAdd = z.output<typeof resourceAdd>;
export type ResourceSet = z.output<typeof resourceSet>;
export type GroupAdd = z.output<typeof groupAdd>;
export type GroupSet = z.output<typeof groupSet>;
export type RuleAdd = z.output<typeof ruleAdd>;
export type RuleSet = z.output<typeof ruleSet>;
export type FenceAdd = z.output<typeof fenceAdd>;
export type FenceSet = z.output<typeof fenceSet>;

/** The settings alone. An absent one gets its default, or keeps its value. */
export type ResourceOptions = Omit<ResourceSet, 'unset'>;
export type GroupOptions = Omit<GroupSet, 'unset'>;
export type RuleOptions = Omit<RuleSet, 'type' | 'force' | 'unset'>;
