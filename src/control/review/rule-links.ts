/**
 * Finds the part of the configuration that a rule can conflict with. Compiling all rules for each one that is checked
 * would take a minute for 2 000 of them.
 */

import type { RuleInput } from '../../core/placement/rules.js';
import { type ClusterState, type Command, partsOf, type Rule } from '../../core/state/cluster-state.js';
import type { ResourceSettings } from '../../core/state/settings.js';

type Links = Map<string, Set<string>>;

/** Links are never removed. An outdated one only makes a result larger than it has to be. */
export class RuleLinks {
  readonly #rulesOfResource: Links = new Map();
  readonly #partsOfStack: Links = new Map();
  readonly #membersOfGroup: Links = new Map();
  readonly #stacked = new Set<string>();

  constructor({ rules, services }: ClusterState) {
    for (const rule of Object.values(rules)) this.#noteRule(rule);
    for (const resource of Object.values(services)) this.#noteResource(resource.sid, resource);
  }

  /** Adds the links that a command would make. */
  note(command: Command): void {
    for (const part of partsOf(command)) {
      if (part.type === 'rule-set') this.#noteRule(part.rule);
      else if (part.type === 'resource-add') this.#noteResource(part.sid, part);
      else if (part.type === 'resource-set') this.#noteResource(part.sid, part.changes);
    }
  }

  /** Returns these resources, and all that rules, stacks and groups connect them with, directly or not. */
  inputAround(state: ClusterState, sids: readonly string[], nodeNames: readonly string[]): RuleInput {
    const [found, ruleIds, groups] = [new Set(sids), new Set<string>(), new Set<string>()];
    const add = (more: Iterable<string> = []): void => {
      for (const sid of more) found.add(sid);
    };
    // The loop also visits what it adds to the set.
    for (const sid of found) {
      for (const id of this.#rulesOfResource.get(sid) ?? []) {
        if (!ruleIds.has(id)) add(state.rules[id]?.resources);
        ruleIds.add(id);
      }
      const { stack = '', group = null } = state.services[sid] ?? {};
      add(this.#partsOfStack.get(stack));
      if (group === null || groups.has(group)) continue;
      groups.add(group);
      // The members of a group are independent, unless a stack makes the whole group give way to a rule.
      const members = this.#membersOfGroup.get(group);
      if ([...this.#stacked].some((each) => members?.has(each))) add(members);
    }
    return {
      rules: [...ruleIds].flatMap((id) => state.rules[id] ?? []),
      groups: [...groups].flatMap((name) => state.groups[name] ?? []),
      services: [...found].flatMap((sid) => state.services[sid] ?? []),
      nodeNames,
    };
  }

  #noteRule({ id, resources }: Rule): void {
    for (const sid of resources) link(this.#rulesOfResource, sid, id);
  }

  #noteResource(sid: string, { stack, group }: Partial<ResourceSettings>): void {
    if (group) link(this.#membersOfGroup, group, sid);
    if (!stack) return;
    link(this.#partsOfStack, stack, sid);
    this.#stacked.add(sid);
  }
}

function link(links: Links, from: string, to: string): void {
  links.set(from, (links.get(from) ?? new Set<string>()).add(to));
}
