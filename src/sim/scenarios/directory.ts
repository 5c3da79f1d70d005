/** Reads a scenario from a working directory of Proxmox VE's simulator. */

import { existsSync, statSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import type { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { compileRules, sentence } from '../../core/placement/compiled-rules.js';
import { type ClusterState, emptyState, type NodePriority, type Rule } from '../../core/state/cluster-state.js';
import { cycleThrough } from '../../core/state/dependencies.js';
import type { ServiceLoad } from '../../core/state/load.js';
import type { ClusterOptions } from '../../core/state/settings.js';
import { parseDatacenter } from '../../proxmox/formats/datacenter.js';
import { parseGroups, parseRules } from '../../proxmox/formats/ha-files.js';
import { type Note, notSupported } from '../../proxmox/formats/sections.js';
import { CommandProblem, parseCommand, type ScenarioCommand } from './commands.js';
import {
  causeOf,
  commandLists,
  dynamicStats,
  fileProblem,
  hardware,
  limits,
  managerStatus,
  parseScenarioJson,
  readScenarioText,
  running,
  services,
  staticStats,
} from './files.js';
import { additionOf, initialState, type PveService, roundS } from './initial.js';
import type { Scenario, ScenarioNode } from './run.js';

/** The default load of nodes and resources. Same values as in Proxmox VE's simulator. */
const nodeDefaults = { cpus: 24, memoryBytes: 128 * 1024 ** 3 };
const serviceDefaults: ServiceLoad = {
  maxCpus: 4,
  maxMemoryBytes: 4 * 1024 ** 3,
  cpus: 2,
  memoryBytes: 2 * 1024 ** 3,
};

/** Duration of a round of Proxmox VE's manager in a real cluster, seconds. */
const realRoundS = 10;

type Configured = z.infer<typeof services>;

/** @throws HoldfastError HF_ARGUMENT that names the file and the place, if a file is missing or malformed */
export async function readScenario(directory: string): Promise<Scenario> {
  return new Reader(directory, false).read();
}

/**
 * Reads only the cluster, from a directory that may be one of Proxmox VE's interactive simulator. That needs neither
 * commands nor nodes, and keeps its state in `status/`. Resolves with null if the directory describes no cluster.
 * @throws HoldfastError HF_ARGUMENT that names the file and the place, if a file is malformed
 */
export async function readCluster(directory: string): Promise<Scenario | null> {
  const places = ['hardware_status', 'service_config'].flatMap((file) => [file, join(stateDirectory, file)]);
  return places.some((file) => existsSync(join(directory, file))) ? new Reader(directory, true).read() : null;
}

const stateDirectory = 'status';
/** Proxmox VE's simulator has these nodes unless it is given others. */
const defaultHosts = hardware.parse({ node1: {}, node2: {}, node3: {} });

class Reader {
  readonly #directory: string;
  readonly #isInteractive: boolean;
  readonly #notes: string[] = [];
  /** The files that were found only in `status/`. */
  readonly #inState = new Set<string>();

  constructor(directory: string, isInteractive: boolean) {
    this.#directory = directory;
    this.#isInteractive = isInteractive;
  }

  async read(): Promise<Scenario> {
    const hosts = await this.#json('hardware_status', hardware, this.#isInteractive ? defaultHosts : null);
    if (hosts === defaultHosts)
      this.#notes.push('hardware_status: there is none, so the nodes are node1, node2 and node3');
    const nodeIds = nodeIdsOf(Object.keys(hosts));
    if (nodeIds.size === 0 || nodeIds.size > limits.nodes) {
      throw this.#problem('hardware_status', `it must have 1 to ${limits.nodes} nodes, not ${nodeIds.size}`);
    }
    this.#notes.push(...unknownSettings('hardware_status', hardware, hosts));
    const configured = await this.#json('service_config', services, {});
    this.#notes.push(...unknownSettings('service_config', services, configured));
    const status = await this.#json('manager_status', managerStatus, { service_status: {}, node_request: {} });
    const loads = await this.#loads();
    const initial = await this.#state(nodeIds, configured, status, loads);
    const commands = this.#isInteractive
      ? []
      : await this.#commands(nodeIds, loads, initial.options.scheduler !== 'basic');
    const nodes = await Promise.all([...nodeIds].map(([name, nodeId]) => this.#node(name, nodeId, hosts[name])));
    return {
      name: basename(resolve(this.#directory)),
      nodes,
      initial,
      noted: notedIn(status),
      commands,
      loads: new Map(allSids(configured, commands).map((each) => [each, loads.get(each) ?? serviceDefaults])),
      locks: new Map(Object.entries(configured).flatMap(([each, { lock }]) => (lock === null ? [] : [[each, lock]]))),
      notes: this.#notes,
    };
  }

  async #node(name: string, nodeId: number, host: z.infer<typeof hardware>[string] | undefined): Promise<ScenarioNode> {
    const there = await this.#json(`service_status_${name}`, running, {});
    return {
      nodeId,
      name,
      load: { cpus: host?.maxcpu ?? nodeDefaults.cpus, memoryBytes: host?.maxmem ?? nodeDefaults.memoryBytes },
      on: host?.power === 'on',
      running: Object.keys(there).filter((each) => isTrue(there[each])),
    };
  }

  async #loads(): Promise<Map<string, ServiceLoad>> {
    const fixed = await this.#json('static_service_stats', staticStats, {});
    const used = await this.#json('dynamic_service_stats', dynamicStats, {});
    this.#notes.push(
      ...unknownSettings('static_service_stats', staticStats, fixed),
      ...unknownSettings('dynamic_service_stats', dynamicStats, used),
    );
    const loads = new Map<string, ServiceLoad>();
    for (const each of new Set([...Object.keys(fixed), ...Object.keys(used)])) {
      loads.set(each, {
        maxCpus: fixed[each]?.maxcpu ?? serviceDefaults.maxCpus,
        maxMemoryBytes: fixed[each]?.maxmem ?? serviceDefaults.maxMemoryBytes,
        cpus: used[each]?.cpu ?? serviceDefaults.cpus,
        memoryBytes: used[each]?.mem ?? serviceDefaults.memoryBytes,
      });
    }
    return loads;
  }

  async #state(
    nodeIds: ReadonlyMap<string, number>,
    configured: Configured,
    status: z.infer<typeof managerStatus>,
    loads: ReadonlyMap<string, ServiceLoad>,
  ): Promise<ClusterState> {
    const options = parseDatacenter((await this.#text('datacenter.cfg')) ?? '', 'datacenter.cfg');
    const rules = parseRules((await this.#text('rules_config')) ?? '', 'rules_config');
    const groups = parseGroups((await this.#text('groups')) ?? '', 'groups');
    for (const note of [...options.notes, ...rules.notes, ...groups.notes]) this.#take(note);
    const state = emptyState();
    for (const { rule } of rules.rules) state.rules[rule.id] = rule;
    for (const { group } of groups.groups) state.groups[group.name] = group;
    // Proxmox VE has no memory limit.
    state.options = inRounds({ ...state.options, overcommit: true, ...options.options }, nodeIds.size);
    initialState(state, {
      nodeIds,
      services: this.#services(configured, nodeIds, state, loads),
      status: status.service_status,
      requests: status.node_request,
      note: (text) => this.#notes.push(text),
    });
    this.#checkDependencies(state);
    this.#notes.push(...ruleNotes(state, [...nodeIds.keys()]));
    return state;
  }

  #services(
    configured: Configured,
    nodeIds: ReadonlyMap<string, number>,
    { groups, options }: ClusterState,
    loads: ReadonlyMap<string, ServiceLoad>,
  ): PveService[] {
    const given = Object.entries(configured);
    if (given.length > limits.services) {
      throw this.#problem('service_config', `it has more than ${limits.services} resources`);
    }
    return given.map(([each, settings]) => {
      const { node, group } = settings;
      if (!nodeIds.has(node)) throw this.#problem('service_config', `${each}: hardware_status has no node "${node}"`);
      const known = group === null || groups[group] !== undefined;
      if (!known) this.#notes.push(`service_config: ${each} is in no group, because there is no group "${group}"`);
      const load = options.scheduler === 'basic' ? null : (loads.get(each) ?? serviceDefaults);
      return { ...settings, group: known ? group : null, sid: each, load };
    });
  }

  #checkDependencies(state: ClusterState): void {
    for (const { sid: each, requires, after } of Object.values(state.services)) {
      const missing = [...requires, ...after].find((other) => state.services[other] === undefined);
      if (missing !== undefined) {
        throw this.#problem('service_config', `${each}: there is no resource "${missing}" to depend on`);
      }
      const cycle = cycleThrough(state, each, [...requires, ...after]);
      if (cycle !== null)
        throw this.#problem('service_config', `${each} would wait for itself (${cycle.join(' -> ')})`);
    }
  }

  async #commands(
    nodeIds: ReadonlyMap<string, number>,
    loads: ReadonlyMap<string, ServiceLoad>,
    weighed: boolean,
  ): Promise<ScenarioCommand[][]> {
    const lists = await this.#json('cmdlist', commandLists, null);
    const load = (each: string): ServiceLoad | null => (weighed ? (loads.get(each) ?? serviceDefaults) : null);
    const context = { nodeIds, addition: additionOf(load) };
    return lists.map((list, listAt) =>
      list.map((text, at) => {
        try {
          return parseCommand(text, context);
        } catch (error) {
          if (!(error instanceof CommandProblem)) throw error;
          throw this.#problem(
            'cmdlist',
            `list ${listAt + 1}, command ${at + 1} (${JSON.stringify(text)}): ${error.message}`,
          );
        }
      }),
    );
  }

  // ---- files ----

  #take({ file, line, kind, text }: Note): void {
    if (kind === 'refused') throw this.#problem(line > 0 ? `${file}:${line}` : file, text);
    this.#notes.push(`${file}${line > 0 ? `:${line}` : ''}: ${text}`);
  }

  /** @param otherwise the value of a file that is missing or empty; null: the file must have contents */
  async #json<Schema extends z.ZodType>(
    file: string,
    schema: Schema,
    otherwise: z.infer<Schema> | null,
  ): Promise<z.infer<Schema>> {
    const text = await this.#text(file);
    if (text !== null && text.trim() !== '')
      return parseScenarioJson(this.#directory, this.#placeOf(file), text, schema);
    if (otherwise !== null) return otherwise;
    const what = text === null ? 'is missing' : 'is empty';
    throw this.#problem(file, `it ${what}: write it, or create a new directory with 'holdfast simulate --init'`);
  }

  async #text(file: string): Promise<string | null> {
    const text = await readScenarioText(this.#directory, file);
    if (
      !this.#isInteractive ||
      !statSync(join(this.#directory, stateDirectory), { throwIfNoEntry: false })?.isDirectory()
    )
      return text;
    const state = await readScenarioText(this.#directory, join(stateDirectory, file));
    if (text === null && state !== null) this.#inState.add(file);
    // Proxmox VE's simulator also starts from the upper file. Only resources are worth a note, because its user adds them.
    if (file === 'service_config' && text !== null && state !== null && text !== state)
      this.#notes.push(`${stateDirectory}/${file}: it is ignored, because ${file} exists: remove that to use this one`);
    return text ?? state;
  }

  /** @param place a file, perhaps with a line after a colon */
  #placeOf(place: string): string {
    const [file = ''] = place.split(':');
    return this.#inState.has(file) ? join(stateDirectory, place) : place;
  }

  #problem(place: string, text: string): HoldfastError {
    return fileProblem(this.#directory, this.#placeOf(place), text);
  }
}

function notedIn({ service_status }: z.infer<typeof managerStatus>): Scenario['noted'] {
  return new Map(
    Object.entries(service_status).map(([each, { node = null, state }]) => [each, { node, state }] as const),
  );
}

/**
 * Proxmox VE waits a number of rounds before it balances. The rounds of its simulator are longer than those of a
 * cluster.
 */
function inRounds(options: ClusterOptions, nodes: number): ClusterOptions {
  const rounds = options.autoRebalanceHoldS / realRoundS;
  return { ...options, autoRebalanceHoldS: Math.round(rounds * roundS(nodes)) };
}

function isTrue(value: unknown): boolean {
  return value === true || value === 1 || value === '1';
}

function allSids(configured: object, commands: readonly (readonly ScenarioCommand[])[]): string[] {
  const added = commands.flat().flatMap((command) => (command.type === 'add' ? [command.sid] : []));
  return [...new Set([...Object.keys(configured), ...added])];
}

/**
 * Numbers the nodes in the order of their names. If all names are like `node7`, the number in the name is the id
 * instead, because the digits of `fa` refer to it.
 */
function nodeIdsOf(names: readonly string[]): Map<string, number> {
  const sorted = [...names].sort();
  const numbered = sorted.every((name) => /^node[1-9]\d{0,5}$/.test(name));
  return new Map(sorted.map((name, at) => [name, numbered ? Number(name.slice(4)) : at + 1]));
}

/** Returns the directories at or below this one that hold a scenario, sorted by name. */
export async function findScenarios(directory: string): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true }).catch((error: unknown) => {
    throw new HoldfastError('HF_ARGUMENT', `cannot search ${directory} for scenarios: ${causeOf(error)}`);
  });
  if (entries.some((entry) => entry.name === 'cmdlist')) return [directory];
  const below = entries
    .filter((entry) => entry.isDirectory() && !entry.name.startsWith('.'))
    .map((entry) => entry.name);
  const found: string[] = [];
  for (const name of below.sort()) found.push(...(await findScenarios(join(directory, name))));
  return found;
}

// ---- notes: unknown settings, unknown names, and rules that are not in force ----

/** For each file, settings of Proxmox VE that Holdfast ignores without a note. */
const silent: Readonly<Record<string, readonly string[]>> = {
  hardware_status: ['cfs', 'pve-manager-version'],
  service_config: ['uid', 'sid', 'type', 'digest'],
  dynamic_service_stats: ['maxcpu', 'maxmem', 'uptime'],
};

/** Unknown settings are noted and not refused, because later versions of Proxmox VE may have more of them. */
export function unknownSettings(
  file: string,
  schema: { readonly valueType: z.ZodType & { readonly shape: object } },
  all: Readonly<Record<string, object>>,
): string[] {
  const known = Object.keys(schema.valueType.shape);
  const passed = new Set([...known, ...(silent[file] ?? [])]);
  return Object.entries(all).flatMap(([name, settings]) =>
    Object.keys(settings)
      .filter((key) => !passed.has(key))
      .map((key) => `${file}: ${name}: ${notSupported(key, known)}`),
  );
}

/** Notes on rules that are not in force, and on nonexistent nodes and resources that rules and groups name. */
export function ruleNotes(state: ClusterState, nodeNames: readonly string[]): string[] {
  const rules = Object.values(state.rules);
  const groups = Object.values(state.groups);
  const { dropped, warnings } = compileRules({ rules, groups, services: Object.values(state.services), nodeNames });
  return [
    ...groups.flatMap(({ name, nodes }) => strangers(`groups: group ${name}`, nodes, nodeNames)),
    ...rules.flatMap((rule) => strangersOf(rule, state, nodeNames)),
    ...[...dropped, ...warnings].map((note) => `rules_config: ${sentence(note)}`),
  ];
}

function strangersOf(rule: Rule, { services }: ClusterState, nodeNames: readonly string[]): string[] {
  const place = `rules_config: rule ${rule.id}`;
  const nodes = rule.type === 'node-affinity' ? strangers(place, rule.nodes, nodeNames) : [];
  const resources = rule.resources
    .filter((sid) => services[sid] === undefined)
    .map((sid) => `${place}: service_config has no resource "${sid}", so the rule ignores it until there is one`);
  return [...nodes, ...resources];
}

function strangers(place: string, nodes: readonly NodePriority[], nodeNames: readonly string[]): string[] {
  return nodes
    .filter(({ name }) => !nodeNames.includes(name))
    .map(({ name }) => `${place}: hardware_status has no node "${name}": check the name`);
}
