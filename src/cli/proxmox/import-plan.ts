/**
 * Compares the configuration of Proxmox VE with that of the cluster, and plans the requests that add what is missing.
 *
 * A resource is imported only together with everything that restricts it. If a rule or a group cannot be imported, its
 * resources are left out too: without it, they could start on a node that it forbids.
 *
 * Guests that this node does not have are skipped, but the rules about them are imported. Repeating the import adds
 * such guests later, here or on the node that has them.
 */

import { isDeepStrictEqual } from 'node:util';
import type { RuleReport, ShownResource } from '../../control/control.js';
import { compileRules } from '../../core/placement/compiled-rules.js';
import { type RuledService, togetherSets } from '../../core/placement/rules.js';
import type { Group, ResourceAffinityRule, Rule } from '../../core/state/cluster-state.js';
import type { ClusterOptions } from '../../core/state/settings.js';
import { shownOptions } from '../../proxmox/formats/datacenter.js';
import type { PveFiles } from '../../proxmox/formats/directory.js';
import type { PveResource, RulesFile } from '../../proxmox/formats/ha-files.js';
import type { LostSection, Note } from '../../proxmox/formats/sections.js';

/** The current configuration of the cluster. */
export interface PresentConfiguration {
  readonly groups: readonly Group[];
  readonly resources: readonly ShownResource[];
  readonly rules: readonly RuleReport[];
  readonly options: ClusterOptions;
  readonly resourceTypes: readonly string[];
  readonly nodeNames: readonly string[];
  /**
   * The resources in the files that this node cannot add, each with the reason, such as that libvirt does not know
   * them.
   */
  readonly missing: ReadonlyMap<string, string>;
}

/** One request to the agent. */
export interface ImportStep {
  /** What the request adds, such as "group web". */
  readonly what: string;
  readonly file: string;
  /** 0: the whole file. */
  readonly line: number;
  readonly path: '/v1/groups' | '/v1/resources' | '/v1/rules' | '/v1/options';
  readonly body: object;
}

export interface ImportPlan {
  /** The groups, then the resources, then the rules, then the options. */
  readonly steps: readonly ImportStep[];
  /** What the cluster already has, with the same settings. */
  readonly present: readonly string[];
  readonly notes: readonly Note[];
}

/** @param partial accepts rules that have no effect yet, because some of their resources are left out */
export function planImport(files: PveFiles, present: PresentConfiguration, partial: boolean): ImportPlan {
  return new Planner(files, present).plan(partial);
}

const differs = 'it already exists with different settings: remove it, or change it by hand';

/** Why something is not imported. */
interface Problem {
  readonly kind: 'refused' | 'skipped';
  readonly text: string;
}

function refused(text: string): Problem {
  return { kind: 'refused', text };
}

class Planner {
  readonly #files: PveFiles;
  readonly #present: PresentConfiguration;
  readonly #groups: ReadonlyMap<string, Group>;
  readonly #resources: ReadonlyMap<string, ShownResource>;
  readonly #rules: ReadonlyMap<string, Rule>;
  /** The resources in the files. */
  readonly #wanted: ReadonlyMap<string, PveResource>;
  /** By the name in `ImportStep.what`. */
  readonly #problems = new Map<string, Problem>();
  readonly #lostGroups: LostNames;
  readonly #lostRules: LostNames;
  readonly #lostResources: LostNames;

  constructor(files: PveFiles, present: PresentConfiguration) {
    this.#files = files;
    this.#present = present;
    this.#groups = new Map(present.groups.map((group) => [group.name, group]));
    this.#resources = new Map(present.resources.map((resource) => [resource.sid, resource]));
    this.#rules = new Map(present.rules.map(({ rule }) => [rule.id, rule]));
    this.#wanted = new Map(files.resources.resources.map((resource) => [resource.sid, resource]));
    this.#lostGroups = new LostNames(files.groups.lost);
    this.#lostRules = new LostNames(files.rules.lost);
    this.#lostResources = new LostNames(files.resources.lost);
  }

  plan(partial: boolean): ImportPlan {
    this.#compareGroups();
    this.#compareRules();
    this.#findContradictions();
    this.#checkResources();
    return this.#result(partial);
  }

  // ---- what cannot be imported ----

  #compareGroups(): void {
    for (const { group, line } of this.#files.groups.groups) {
      const there = this.#groups.get(group.name);
      if (there === undefined || isDeepStrictEqual(sortedNodes(there), sortedNodes(group))) continue;
      this.#problems.set(`group ${group.name}`, refused(differs));
      this.#lostGroups.add({ line, about: [group.name] });
    }
  }

  #compareRules(): void {
    for (const each of this.#files.rules.rules) {
      const there = this.#rules.get(each.rule.id);
      if (there === undefined || isDeepStrictEqual(sortedRule(there), sortedRule(each.rule))) continue;
      this.#lose(each, differs);
    }
  }

  #lose({ rule, line }: RulesFile['rules'][number], problem: string): void {
    this.#problems.set(`rule ${rule.id}`, refused(problem));
    this.#lostRules.add({ line, about: rule.disabled ? [] : rule.resources });
  }

  /** Leaves out the rules that would not be in force because they contradict each other. */
  #findContradictions(): void {
    const groups = new Map(this.#files.groups.groups.map(({ group }) => [group.name, group]));
    const services = new Map<string, RuledService>(this.#resources);
    for (const { sid, group = null, failback = true } of this.#wanted.values()) {
      if (!services.has(sid)) services.set(sid, { sid, group, failback });
    }
    const { dropped } = compileRules({
      rules: this.#allRules(),
      groups: [...new Map([...groups, ...this.#groups]).values()],
      services: [...services.values()],
      nodeNames: this.#present.nodeNames,
    });
    const reasons = new Map(dropped.map(({ ruleId, reason }) => [ruleId, reason]));
    for (const each of this.#files.rules.rules) {
      const reason = reasons.get(each.rule.id);
      if (reason !== undefined && !isIdle(each.rule, (sid) => services.has(sid))) this.#lose(each, reason);
    }
  }

  /** The rules that the cluster will have. */
  #allRules(): Rule[] {
    const added = this.#files.rules.rules.filter(({ rule }) => !this.#problems.has(`rule ${rule.id}`));
    return [...new Map([...added.map(({ rule }) => [rule.id, rule] as const), ...this.#rules]).values()];
  }

  #checkResources(): void {
    for (const resource of this.#wanted.values()) {
      const problem = this.#problemOf(resource);
      if (problem !== null) this.#problems.set(resource.sid, problem);
    }
    for (const { sids } of togetherSets(this.#allRules().filter(keepsTogether))) {
      const incomplete = sids.find((sid) => this.#isIncomplete(sid));
      if (incomplete === undefined) continue;
      // Whatever restricts one of them restricts them all.
      const text = `it must run on the same node as ${incomplete}, which is not imported with all its rules`;
      const { kind } = this.#problems.get(incomplete) ?? refused(text);
      for (const sid of sids.filter((each) => this.#isAdded(each))) this.#problems.set(sid, { kind, text });
    }
  }

  #problemOf(resource: PveResource): Problem | null {
    const { sid, group = null } = resource;
    const there = this.#resources.get(sid);
    if (there !== undefined) return isSame(there, resource) ? null : refused(differs);
    const { resourceTypes, missing } = this.#present;
    const { names, groups } = this.#files;
    const type = sid.slice(0, sid.indexOf(':'));
    if (!resourceTypes.includes(type)) {
      return refused(`this version runs only resources of type ${resourceTypes.join(', ')}`);
    }
    if (type === 'ocf') {
      return refused("resources.cfg cannot name the resource agent that it needs: add it with 'holdfast add'");
    }
    const lostRule = this.#lostRules.lineAbout(sid);
    if (lostRule !== undefined) return restrictedBy(names.rules, lostRule);
    const lostGroup = group === null ? undefined : this.#lostGroups.lineAbout(group);
    if (lostGroup !== undefined) return restrictedBy(names.groups, lostGroup);
    if (group !== null && !this.#groups.has(group) && !groups.groups.some((each) => each.group.name === group)) {
      return refused(`it is in group ${group}, which is neither in the files nor in the cluster`);
    }
    const text = missing.get(sid);
    return text === undefined ? null : { kind: 'skipped', text };
  }

  #isAdded(sid: string): boolean {
    return this.#wanted.has(sid) && !this.#resources.has(sid) && !this.#problems.has(sid);
  }

  #isSkipped(sid: string): boolean {
    return this.#problems.get(sid)?.kind === 'skipped';
  }

  /** True if the cluster will lack the resource, or something in the files that restricts it. */
  #isIncomplete(sid: string): boolean {
    if (this.#lostRules.lineAbout(sid) !== undefined) return true;
    if (this.#resources.has(sid)) return false;
    const wanted = this.#wanted.get(sid);
    if (wanted === undefined) return this.#lostResources.lineAbout(sid) !== undefined;
    // The rules about a skipped guest are imported. Only its group is lost, because the guest itself names it.
    return this.#isSkipped(sid) ? (wanted.group ?? null) !== null : this.#problems.has(sid);
  }

  // ---- the result ----

  #result(partial: boolean): ImportPlan {
    const { names, groups, resources, rules, datacenter } = this.#files;
    const steps: ImportStep[] = [];
    const present: string[] = [];
    const notes = [...this.#files.notes, ...groups.notes, ...resources.notes, ...rules.notes, ...datacenter.notes];
    const add = (step: ImportStep, exists: boolean): void => {
      const { what, file, line } = step;
      const problem = this.#problems.get(what);
      if (problem !== undefined) notes.push({ file, line, kind: problem.kind, text: `${what}: ${problem.text}` });
      else if (exists) present.push(what);
      else steps.push(step);
    };
    for (const { group, line } of groups.groups) {
      const what = `group ${group.name}`;
      add({ what, file: names.groups, line, path: '/v1/groups', body: group }, this.#groups.has(group.name));
    }
    for (const { line, group = null, ...settings } of resources.resources) {
      const body = { ...settings, ...(group === null ? {} : { group }) };
      const { sid } = settings;
      add({ what: sid, file: names.resources, line, path: '/v1/resources', body }, this.#resources.has(sid));
    }
    for (const { rule, line } of rules.rules) {
      const isLate = partial || rule.resources.some((sid) => this.#isSkipped(sid));
      const force = isLate && isIdle(rule, (sid) => this.#resources.has(sid) || this.#isAdded(sid));
      const body = { ...rule, force };
      add({ what: `rule ${rule.id}`, file: names.rules, line, path: '/v1/rules', body }, this.#rules.has(rule.id));
    }
    const { options } = this.#present;
    if (Object.keys(datacenter.options).length > 0) {
      const { what, body } = changedOptions(datacenter.options, options);
      add({ what, file: names.datacenter, line: 0, path: '/v1/options', body }, Object.keys(body).length === 0);
    }
    const order = [names.groups, names.resources, names.rules, names.datacenter];
    const place = ({ file }: Note): number => order.indexOf(file);
    return { steps, present, notes: [...notes].sort((a, b) => place(a) - place(b) || a.line - b.line) };
  }
}

/** The names in sections that are not imported. */
class LostNames {
  /** The line of the first section about each name. The name null stands for sections that may be about anything. */
  readonly #lines = new Map<string | null, number>();

  constructor(sections: readonly LostSection[]) {
    for (const section of sections) this.add(section);
  }

  add({ line, about }: LostSection): void {
    for (const name of about ?? [null]) if (!this.#lines.has(name)) this.#lines.set(name, line);
  }

  /** Returns the line of a section that is, or may be, about this name. */
  lineAbout(name: string): number | undefined {
    return this.#lines.get(name) ?? this.#lines.get(null);
  }
}

function restrictedBy(file: string, line: number): Problem {
  return refused(`${file}:${line} may restrict where it runs, and is not imported`);
}

function isSame(there: ShownResource, { line, group = null, ...settings }: PveResource): boolean {
  return Object.entries({ group, ...settings }).every(([name, value]) =>
    isDeepStrictEqual(there[name as keyof typeof there], value),
  );
}

/** The rule restricts nothing, because it relates several resources and fewer than two of them exist. */
function isIdle({ type, resources }: Rule, exists: (sid: string) => boolean): boolean {
  return type === 'resource-affinity' && resources.filter(exists).length < 2;
}

function keepsTogether(rule: Rule): rule is ResourceAffinityRule {
  return rule.type === 'resource-affinity' && rule.affinity === 'positive' && !rule.disabled;
}

function changedOptions(
  wanted: Partial<ClusterOptions>,
  present: ClusterOptions,
): { readonly what: string; readonly body: Partial<ClusterOptions> } {
  const isNew = (name: string): boolean => Reflect.get(wanted, name) !== Reflect.get(present, name);
  const body = Object.fromEntries(Object.entries(wanted).filter(([name]) => isNew(name)));
  const before = shownOptions(present);
  const shown = Object.entries(shownOptions({ ...present, ...wanted }))
    .filter(([name, text]) => text !== before[name])
    .map(([name, text]) => ` ${name}=${text}`);
  return { what: `the cluster options${shown.join(',')}`, body };
}

function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : 1;
}

function sortedNodes(group: Group): unknown {
  return { ...group, nodes: [...group.nodes].sort(byName) };
}

function sortedRule(rule: Rule): unknown {
  const resources = [...rule.resources].sort();
  return rule.type === 'node-affinity'
    ? { ...rule, resources, nodes: [...rule.nodes].sort(byName) }
    : { ...rule, resources };
}
