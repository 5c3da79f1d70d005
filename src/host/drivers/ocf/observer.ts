/** Observes the daemons that resource agents have started. */

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type {
  DeclaredData,
  Depth,
  Difference,
  Observation,
  ObservedResource,
  Observer,
} from '../../../ports/observer.js';
import type { HostInspector } from '../footprints/host-inspector.js';
import { newRunMemory, type RunMemory } from '../footprints/process-data.js';
import { pidsIn } from '../footprints/processes.js';
import { nameOf } from '../outcomes.js';
import type { AgentMetaData } from './metadata.js';

/** These agents only ask a daemon to run their workload. */
const clients = /:(docker|docker-compose|podman|rkt|lxc|VirtualDomain|Xen)$/;
/** OCF has no types for parameters, but agents agree on these names. */
const parameterNames = { data: /^(pgdata|data_?dir)$/, pid: /(^|_)pid(_?file)?$/, settings: /^conf(ig)?(_?file)?$/ };
/** Prints the pids in these files, and those of all their descendants. */
const pidsScript = `set -- $(awk 'FNR == 1 && $1 ~ /^[0-9]+$/ { print $1 }' $(ls -d -- "$@") </dev/null)
while [ $# -gt 0 ]; do echo "$@"; set -- $(for pid; do cat /proc/$pid/task/*/children; done); done`;

/** What the driver knows about a resource. */
export interface AgentSource {
  metaDataOf(resource: ObservedResource): Promise<AgentMetaData>;
  /** True if its last operation has found it running here. */
  isRunning(sid: string): boolean;
}

/** One run of a resource. */
interface Run {
  /** Those of its operations that have left processes. */
  readonly groups: readonly string[];
  readonly pathsOf: (kind: keyof typeof parameterNames) => string[];
  readonly memory: RunMemory;
}

export class OcfObserver implements Observer {
  readonly #inspector: HostInspector;
  readonly #source: AgentSource;
  readonly #slice: string | null;
  readonly #runs = new Map<string, Run>();

  /** @param slice the control group below which operations run; null if they are children of this process */
  constructor(inspector: HostInspector, source: AgentSource, slice: string | null) {
    this.#inspector = inspector;
    this.#source = source;
    this.#slice = slice;
  }

  async observe(resource: ObservedResource, depth: Depth): Promise<Observation | null> {
    const { sid, agent } = resource;
    if (!this.#source.isRunning(sid) || agent.endsWith(':Filesystem')) return null;
    if (clients.test(agent)) return { data: [], traits: [], unknown: `${agent} runs it outside its own processes` };
    const { processes, data, packages } = this.#inspector;
    const run = (depth === 'routine' && this.#runs.get(sid)) || (await this.#readRun(resource));
    const { groups, pathsOf, memory } = run;
    const own = groups.flatMap(pidsIn);
    const all = (await processes.scan(own.length > 0 ? own : await this.#pidsInFiles(pathsOf('pid')))).filter(
      ({ cwd }) => cwd !== '',
    );
    const stateDirectories = pathsOf('data');
    if (all.length === 0) {
      // A daemon that was adopted, or started through su(1), is in no control group of Holdfast's.
      if (stateDirectories.length > 0) return { data: stateDirectories, traits: [] };
      const isHidden = this.#slice !== null && pathsOf('pid').length > 0;
      return isHidden
        ? { data: [], traits: [], unknown: 'no pid file that its parameters name leads to a process' }
        : { data: [], traits: [] };
    }
    const surroundings = { stateDirectories, givenDirectories: [], packageDirectories: [], hasDynamicUser: false };
    const seen = await data.observe(all, { ...surroundings, sinceS: Date.now() / 1_000 }, memory);
    const isServer = depth !== 'urgent' && (seen.data.length > 0 || pathsOf('settings').length > 0);
    const owners = await packages.owning(isServer ? all.slice(0, 1).map(({ exe }) => exe) : []);
    return {
      ...seen,
      traits: [...seen.traits, ...(await this.#inspector.advisoryTraits(pathsOf('settings'), owners, depth))],
    };
  }

  async differencesFrom(resource: ObservedResource, depth: Depth, hasRunHere: boolean): Promise<Difference[]> {
    return hasRunHere || resource.footprint === undefined ? [] : this.#inspector.differencesFrom(resource, depth);
  }

  async declaredData(resource: ObservedResource): Promise<DeclaredData> {
    const metaData = await this.#source.metaDataOf(resource);
    return { data: pathsIn(resource, metaData, 'data'), mayHaveMore: pathsIn(resource, metaData, 'pid').length > 0 };
  }

  async #readRun(resource: ObservedResource): Promise<Run> {
    const [slice, metaData] = [this.#slice, await this.#source.metaDataOf(resource)];
    const names =
      slice === null ? [] : readdirSync(slice).filter((name) => name.startsWith(`holdfast:${resource.sid}:`));
    const run: Run = {
      groups: names.map((name) => join(slice ?? '', name)),
      pathsOf: (kind) => pathsIn(resource, metaData, kind),
      memory: newRunMemory(),
    };
    this.#runs.set(resource.sid, run);
    return run;
  }

  async #pidsInFiles(files: readonly string[]): Promise<string[]> {
    return files.length === 0
      ? []
      : ((await this.#inspector.scripts.run('pid-files', pidsScript, files)).match(/\d+/g) ?? []);
  }
}

function pathsIn(
  { sid, agent, parameters }: ObservedResource,
  metaData: AgentMetaData,
  kind: keyof typeof parameterNames,
): string[] {
  const named = [...metaData.parameters].filter(([name]) => parameterNames[kind].test(name));
  // The meta-data was read for an instance that has the name of its agent, and a default may include that.
  const type = agent.slice(agent.lastIndexOf(':') + 1);
  const forInstance = (path: string) =>
    path.replace(/[^/]*$/, (file) => file.split(type).slice(0, -1).join(type) + nameOf(sid) + file.split(type).at(-1));
  const values = named.flatMap(
    ([name, { default: usual = '' }]) => parameters[name] ?? (kind === 'pid' ? [usual, forInstance(usual)] : usual),
  );
  return values.filter((value) => /^\/[\w./@+-]+$/.test(value)).map((path) => path.replace(/(.)\/+$/, '$1'));
}
