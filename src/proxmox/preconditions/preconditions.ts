/**
 * Keeps Proxmox VE's answers about all guests current. Every node asks about every guest, whichever node has its file, so
 * the answers are at hand when that node dies. A call takes a second of CPU time, and is made only after a change.
 */

import { type Problem, problem } from '../../core/problem.js';
import type { Helper } from '../drivers/helper.js';
import type { Guest, Snapshot } from '../files/snapshot.js';
import { withoutLock } from '../formats/guests.js';
import { type Answer, answerSchema, type GuestPreconditions } from './answer.js';

/** Mappings, ISO images and bind mounts change without a sign in the files that are read. */
const refreshMs = 600_000;
/** After a failure, and while this node lacks something for a guest whose node is down. */
const retryMs = 30_000;
const helperMs = 30_000;
const batchSize = 200;

interface Known<Value> {
  /** What it depends on. */
  readonly basis: readonly unknown[];
  readonly atMs: number;
  /** Null if Proxmox VE has never answered on this basis. */
  readonly value: Value | null;
  readonly failure: string | null;
}

type ClusterAnswer = Omit<Answer, 'guests'>;

export class Preconditions {
  readonly #helper: Pick<Helper, 'run'>;
  readonly #nowMs: () => number;
  readonly #guests = new Map<string, Known<GuestPreconditions>>();
  #cluster: Known<ClusterAnswer> | undefined;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(helper: Pick<Helper, 'run'>, nowMs = () => performance.now()) {
    this.#helper = helper;
    this.#nowMs = nowMs;
  }

  /** The last answer, which may precede the latest edit by a few seconds. */
  of(sid: string): GuestPreconditions | null {
    return this.#guests.get(sid)?.value ?? null;
  }

  get sharedStorages(): readonly string[] {
    return this.#cluster?.value?.sharedStorages ?? [];
  }

  /** Returns null until Proxmox VE has been asked about these very rules. */
  droppedRules(files: Pick<Snapshot, 'rules' | 'storages' | 'nodes'>): Answer['droppedRules'] | null {
    return isBasedOn(this.#cluster, clusterBasis(files)) ? (this.#cluster?.value?.droppedRules ?? {}) : null;
  }

  get fault(): Problem | null {
    const [sid, { failure = null } = {}] = [...this.#guests].find(([, known]) => known.failure !== null) ?? [];
    if (failure === null) return null;
    const cause = `Proxmox VE does not say where ${sid} can run (${failure}), so a failover may try a node without its data`;
    return problem(cause, 'correct the configuration of that guest or its storage');
  }

  /** Asks about everything that has changed, or is due. Never rejects. */
  follow(files: Snapshot): Promise<void> {
    for (const sid of this.#guests.keys()) if (!files.guests.has(sid)) this.#guests.delete(sid);
    return this.#inTurn(async () => {
      const guests = [...files.guests.values()];
      // One call answers for many, so the others are refreshed along with the first that is due.
      const isAnyDue = guests.some((guest) => this.#isDue(guest, files, refreshMs));
      const due = guests.filter((guest) => this.#isDue(guest, files, isAnyDue ? refreshMs / 2 : refreshMs));
      const known = this.#cluster;
      const isFailing = known?.failure != null && this.#nowMs() - known.atMs >= retryMs;
      if (due.length > 0 || isFailing || !isBasedOn(known, clusterBasis(files)))
        await this.#ask(due.slice(0, batchSize), files);
    });
  }

  /** Asks about a guest that was edited since the last answer. Returns true if it has, so that `files` is outdated. */
  async update(guest: Guest, files: Snapshot): Promise<boolean> {
    const isKnown = (): boolean => isBasedOn(this.#guests.get(guest.sid), guestBasis(guest, files));
    if (!isKnown()) await this.#inTurn(async () => (isKnown() ? undefined : this.#ask([guest], files)));
    return this.of(guest.sid) !== guest.preconditions;
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(work);
    this.#queue = done.catch(() => undefined);
    return done;
  }

  #isDue(guest: Guest, files: Snapshot, maxAgeMs: number): boolean {
    const known = this.#guests.get(guest.sid);
    if (known === undefined || !isBasedOn(known, guestBasis(guest, files))) return true;
    const isAwaited = !files.onlineNodes.has(guest.node) && known.value?.unmovable.some(({ isMissing }) => isMissing);
    return this.#nowMs() - known.atMs >= (known.failure !== null || isAwaited ? retryMs : maxAgeMs);
  }

  async #ask(guests: readonly Guest[], files: Snapshot): Promise<void> {
    const result = await this.#helper.run('all', ['preconditions', ...guests.map(({ sid }) => sid)], helperMs);
    const answer = answerSchema.safeParse(result.answer).data;
    const failure = result.end === 'done' ? 'its answer cannot be read' : result.message;
    this.#cluster = this.#next(this.#cluster, clusterBasis(files), answer ?? failure);
    for (const guest of guests) {
      const { sid } = guest;
      this.#guests.set(
        sid,
        this.#next(this.#guests.get(sid), guestBasis(guest, files), answer?.guests[sid] ?? failure),
      );
    }
  }

  /** An earlier answer outlasts a failure, unless its basis has changed. */
  #next<Value>(before: Known<Value> | undefined, basis: readonly unknown[], answer: Value | string): Known<Value> {
    const atMs = this.#nowMs();
    if (typeof answer !== 'string') return { basis, atMs, value: answer, failure: null };
    return { basis, atMs, value: isBasedOn(before, basis) ? (before?.value ?? null) : null, failure: answer };
  }
}

/** A file is parsed again only when it has changed, so its content can be compared by identity. */
function clusterBasis({ rules, storages, nodes }: Pick<Snapshot, 'rules' | 'storages' | 'nodes'>): unknown[] {
  return [rules, storages, nodes.join()];
}

function guestBasis({ text }: Guest, { storages, nodes }: Snapshot): unknown[] {
  return [withoutLock(text), storages, nodes.join()];
}

function isBasedOn(known: Known<unknown> | undefined, basis: readonly unknown[]): boolean {
  return known !== undefined && basis.every((each, at) => each === known.basis[at]);
}
