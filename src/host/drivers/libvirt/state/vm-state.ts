/** Calls the rows of table.ts for one VM at a time, and gathers what they want to have stored in its definition. */

import { limits } from '../../../../core/state/cluster-state.js';
import type { UnstoredPart } from '../../../../core/state/unstored.js';
import type { Finding } from '../../../../ports/finding.js';
import type { DefinitionChange, DefinitionStore } from '../../../../ports/resource-driver.js';
import { joinDefinition, mostVariables, type StateKind, type StoredState, type Vm } from '../definitions/definition.js';
import type { LedgerEntry } from '../definitions/ledger.js';
import type { Follower, Moment } from './follower.js';
import type { Copy } from './kind.js';
import { StoredPart, type StoredPartOptions } from './stored-part.js';
import { stateTable } from './table.js';
import type { TpmTracker } from './tpm-tracker.js';

/** Characters that state leaves free in a definition, for the elements around it and for edits of the XML. */
const reserve = 4_096;

export class VmState {
  readonly #rows: ReturnType<typeof stateTable>;
  /** The end of the last work on each VM. */
  readonly #queues = new Map<string, Promise<unknown>>();
  #store: DefinitionStore | null = null;

  constructor(options: StoredPartOptions, tpm: TpmTracker) {
    this.#rows = stateTable(options, tpm);
  }

  connect(store: DefinitionStore | null): void {
    this.#store = store;
  }

  /** False outside the agent, as in `holdfast doctor`, where nothing can be stored. */
  get carriesAll(): boolean {
    return this.#store !== null;
  }

  /** Resolves when the cluster has committed the change. */
  async commit(sid: string, change: DefinitionChange): Promise<void> {
    await this.#store?.put(sid, change);
  }

  /** Returns the state that the cluster should have. Rejects only before a start. */
  follow(copy: Copy, moment: Moment): Promise<StoredState> {
    return this.#gather(copy.vm, this.#active(), (row, roomLeft) => row.follow(copy, moment, roomLeft));
  }

  /** Returns the state of a VM that is being added, without what cannot be read, and what the ledger should say of it. */
  async find(copy: Copy): Promise<{ readonly state: StoredState; readonly lineages: LedgerEntry['state'] }> {
    const lineages: NonNullable<LedgerEntry['state']> = {};
    const state = await this.#gather(copy.vm, this.#active(), async (row, roomLeft, name) => {
      const found = row instanceof StoredPart ? await row.find(copy, roomLeft()).catch(() => null) : null;
      if (found !== null) lineages[name] = found.lineage;
      return found?.text;
    });
    return { state, lineages };
  }

  /**
   * The copy is about to be undefined. Returns late changes that the cluster should store first; null if there are none.
   * Rejects if what would be lost cannot be archived.
   */
  async beforeUndefine(copy: Copy, mayStore: boolean): Promise<StoredState | null> {
    const { snapshots, checkpoints } = this.#rows;
    const state = await this.#gather(copy.vm, { snapshots, checkpoints }, (row, roomLeft) => {
      const done = row.beforeUndefine(copy, mayStore && this.carriesAll, roomLeft);
      // A virsh that fails must not keep a copy here, from which the VM could be started.
      return row === checkpoints ? done.catch(() => undefined) : done;
    });
    return state === copy.vm.cluster.state ? null : state;
  }

  /** libvirt has no copy of the VM here, or gets a new one. */
  async forgetCopy(vm: Vm): Promise<void> {
    const { snapshots, checkpoints } = this.#rows;
    await this.#gather(vm, { snapshots, checkpoints }, (row) => row.forget(vm).then(() => undefined));
  }

  /** A transient VM has been defined. libvirt then deletes the files of its records, and keeps them only in memory. */
  async afterDefinition(vm: Vm, path: string): Promise<void> {
    const { snapshots, checkpoints } = this.#rows;
    const copy = { vm, path, isOff: false, hasExecuted: true };
    await this.#gather(vm, { snapshots, checkpoints }, (row) => row.rewrite(copy, path).then(() => undefined));
  }

  /** Returns the state that the guest needs to boot, and for which the cluster has no room; null if there is none. */
  unstoredOf(vm: Vm): UnstoredPart | null {
    const { tpm, variables } = this.#rows;
    const cause = tpm.lacksRoom(vm) ? 'tpm' : variables.lacksRoom(vm.resource.sid) ? 'variables' : null;
    // The guest keeps changing it, so an acceptance has to cover all versions.
    return cause && { cause, digest: cause };
  }

  /** True if the cluster has all snapshots that the last pass has found. */
  hasAllSnapshots({ resource }: Vm): boolean {
    return this.carriesAll && this.#rows.snapshots.isComplete(resource.sid);
  }

  /** The caller is about to remove the records of the snapshots. The next pass restores them. */
  async forgetSnapshots(vm: Vm): Promise<void> {
    const { snapshots } = this.#rows;
    await this.#gather(vm, { snapshots }, (row) => row.forget(vm).then(() => undefined));
  }

  withNewestSnapshots(copy: Copy): Promise<StoredState> {
    const { snapshots } = this.#rows;
    return this.#gather(copy.vm, { snapshots }, (row, roomLeft) => row.follow(copy, 'leave', roomLeft));
  }

  withRunningConfiguration(copy: Copy): Promise<StoredState> {
    const rows = this.carriesAll ? { running: this.#rows.running } : {};
    return this.#gather<Follower>(copy.vm, rows, (row, roomLeft) => row.follow(copy, 'sync', roomLeft));
  }

  /** A migration has failed, and the VM is still here. */
  async restoreSnapshots(copy: Copy): Promise<void> {
    const { snapshots } = this.#rows;
    await this.#gather(copy.vm, { snapshots }, (row, roomLeft) => row.follow(copy, 'arrival', roomLeft));
  }

  findings(sid: string): Finding[] {
    return Object.values<Follower>(this.#rows).flatMap((row) => row.findings(sid));
  }

  release(vm: Vm): void {
    this.#queues.delete(vm.resource.sid);
    for (const row of Object.values<Follower>(this.#rows)) row.release(vm);
  }

  #active(): Readonly<Record<string, Follower>> {
    const { variables, tpm } = this.#rows;
    return this.carriesAll ? this.#rows : { variables, tpm };
  }

  /** Returns the VM's present state itself if no row changes it. */
  #gather<Row>(
    vm: Vm,
    rows: Readonly<Record<string, Row>>,
    ask: (row: Row, roomLeft: () => number, name: StateKind) => Promise<string | null | undefined>,
  ): Promise<StoredState> {
    const { sid } = vm.resource;
    const done = (this.#queues.get(sid) ?? Promise.resolve()).then(async () => {
      let { state } = vm.cluster;
      for (const [name, row] of Object.entries(rows) as [StateKind, Row][]) {
        const text = await ask(row, () => this.#roomLeft(vm, state, name), name);
        if (text === undefined || text === (state[name] ?? null)) continue;
        const { [name]: _, ...others } = state;
        state = text === null ? others : { ...others, [name]: text };
      }
      return state;
    });
    this.#queues.set(
      sid,
      done.catch(() => undefined),
    );
    return done;
  }

  #roomLeft({ resource, cluster }: Vm, state: StoredState, name: StateKind): number {
    const longest = Math.min(limits.definition - reserve, this.#store?.roomFor(resource.sid) ?? Infinity);
    const room = longest - joinDefinition({ xml: cluster.xml, state }).length;
    return name === 'variables' ? Math.min(room, mostVariables - (state.variables?.length ?? 0)) : room;
  }
}
