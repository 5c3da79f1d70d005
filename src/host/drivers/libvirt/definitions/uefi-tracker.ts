/** Decides when a VM's UEFI variables are read, and whether this node or the cluster has the newer ones. */

import type { Vm } from './definition.js';
import type { UefiVariables } from './uefi-variables.js';

/** The interval at which the variables of a running VM are read. A guest changes them at most a few times per boot. */
const intervalMs = 300_000;

export class UefiTracker {
  readonly #files: UefiVariables;
  /** When the variables were last read, for each VM that this agent has seen running since its last start. */
  readonly #readMs = new Map<string, number>();
  /** The variables that VMs had when they were stopped here. */
  readonly #left = new Map<string, string | null>();

  constructor(files: UefiVariables) {
    this.#files = files;
  }

  /** Whether this agent has seen the VM running since it last started or left. */
  hasSeenRunning(sid: string): boolean {
    return this.#readMs.has(sid);
  }

  noteRunning(sid: string): void {
    if (!this.#readMs.has(sid)) this.#readMs.set(sid, Number.NEGATIVE_INFINITY);
  }

  /** The VM is about to start, or has migrated away. */
  forgetRun(sid: string): void {
    this.#readMs.delete(sid);
  }

  /** Returns null if they cannot be read. A VM can start without them. */
  async readIfPossible(file: string | null): Promise<string | null> {
    return file === null ? null : this.#files.read(file).catch(() => null);
  }

  /** Returns the variables of a VM that runs here, as far as they are known. */
  async whileRunning({ resource: { sid }, domain, cluster }: Vm): Promise<string | null> {
    const nowMs = performance.now();
    if (nowMs - (this.#readMs.get(sid) ?? Number.NEGATIVE_INFINITY) < intervalMs) return cluster.variables;
    this.#readMs.set(sid, nowMs);
    if (domain.variablesFile === null) return null;
    return (await this.readIfPossible(domain.variablesFile)) ?? cluster.variables;
  }

  /** Returns the variables of a VM that is off. Only one that has run here has newer ones than the cluster. */
  async afterEnd({ resource: { sid }, domain, cluster }: Vm): Promise<string | null> {
    if (domain.variablesFile === null || !this.#readMs.delete(sid)) return cluster.variables;
    const variables = await this.#files.read(domain.variablesFile).catch(() => cluster.variables);
    this.#left.set(sid, variables);
    return variables;
  }

  /**
   * Gives a stopped VM the variables that it had when it last ran, and returns them. They come from the cluster, or
   * from this node if the VM last ran here or they were changed after it was stopped here.
   */
  async place({ resource: { sid, place }, domain, cluster }: Vm): Promise<string | null> {
    if (domain.variablesFile === null || cluster.variables === null) return cluster.variables;
    const local = await this.#files.read(domain.variablesFile);
    const left = this.#left.get(sid);
    this.#left.delete(sid);
    const isNewer = local !== null && (place === 'here' || (left !== undefined && left !== local));
    if (isNewer || local === cluster.variables) return local;
    await this.#files.write(domain.variablesFile, cluster.variables);
    return cluster.variables;
  }
}
