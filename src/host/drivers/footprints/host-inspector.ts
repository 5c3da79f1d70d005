/** What the observers of all types ask this host. One instance serves them all, so that they share its programs. */

import { dependsOnOthers } from '../../../core/state/disk-locations.js';
import type { Trait } from '../../../core/state/footprint.js';
import type { Depth, Difference, ObservedResource } from '../../../ports/observer.js';
import type { CommandRunner } from '../../os/process.js';
import { accountDifferences } from './accounts.js';
import { ConfigFiles } from './config-files.js';
import { type DebianPackage, Packages } from './packages.js';
import { ProcessData } from './process-data.js';
import { Processes } from './processes.js';
import { RecentWrites } from './recent-writes.js';
import { Scripts } from './scripts.js';

export class HostInspector {
  readonly scripts: Scripts;
  readonly processes: Processes;
  readonly data: ProcessData;
  readonly packages: Packages;
  readonly #files: ConfigFiles;

  /** @param run runs programs outside the agent's sandbox */
  constructor(run: CommandRunner, packages = new Packages()) {
    this.scripts = new Scripts(run);
    this.processes = new Processes(this.scripts);
    this.data = new ProcessData(this.processes, new RecentWrites(this.scripts));
    this.packages = packages;
    this.#files = new ConfigFiles(this.scripts);
  }

  /** Returns the traits of a workload's packages and configuration. @param roots its own files, and directories with a slash */
  async advisoryTraits(roots: readonly string[], packages: readonly DebianPackage[], depth: Depth): Promise<Trait[]> {
    if (depth === 'urgent') return [];
    const all = new Set([...roots, ...packages.flatMap(({ configuration }) => configuration)]);
    const versions = packages.map(({ name, version }) => ({ kind: 'package', name, value: version }) as const);
    return [...versions, ...(await this.#files.traitsOf([...all], depth === 'thorough'))];
  }

  /** Compares the ids, the packages and the files of a footprint with those of this node. */
  async differencesFrom(resource: ObservedResource, depth: Depth): Promise<Difference[]> {
    const { footprint, diskLocations = [], unsharedDisks } = resource;
    const { traits = [] } = footprint ?? {};
    // A node's own copy of the data has its own ids.
    const isOwn = unsharedDisks === 'replicated' || diskLocations.some(({ kind }) => kind === 'root');
    const ids = isOwn || !footprint?.data.length ? [] : await accountDifferences(traits);
    if (depth === 'urgent') return ids;
    const files = await this.fileDifferencesFrom(resource, depth === 'thorough');
    return [...ids, ...(await this.packages.differencesFrom(traits)), ...files];
  }

  async fileDifferencesFrom(resource: ObservedResource, isFresh: boolean): Promise<Difference[]> {
    const all = await this.#files.differencesFrom(resource.footprint?.traits ?? [], isFresh);
    // Another resource may mount them before the start.
    const mayAppear = ({ trait, found }: Difference) =>
      dependsOnOthers(resource) && found === null && !trait.name.startsWith('/etc/');
    return all.filter((each) => !mayAppear(each));
  }
}
