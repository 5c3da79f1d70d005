/**
 * Holds back a live migration until its target has shown that it has the VM's data, and is ready for it. The target learns of
 * the migration from the log, looks at its storage, and answers in its report.
 */

import { typeOf } from '../../core/names.js';
import type { LocalNode } from '../../core/node/local-node.js';
import type { ArrivalAnswer } from '../../core/protocol/messages.js';
import { limits, type ServiceRecord } from '../../core/state/cluster-state.js';
import { type DataRefusal, type DataSite, siteOf } from '../../core/state/data-evidence.js';
import type { Clock } from '../../ports/clock.js';
import type { MoveWatch, OperationResult, ResourceDriver } from '../../ports/resource-driver.js';
import { diskSearchFor, needsEvidence, refusalHere } from './starts.js';

/** Storage counts as hung after 10 s, and the answer then travels with a heartbeat. */
const answerMs = 30_000;
const pollMs = 200;
/** Earlier agents answer only for a VM whose data is compared. */
const answersWithoutEvidenceSince = 7;
const silence = `it has not confirmed within ${answerMs / 1_000} s that it has the VM's data: check its agent and its storage`;

export class Arrivals {
  readonly #node: LocalNode;
  readonly #drivers: ReadonlyMap<string, ResourceDriver>;
  readonly #clock: Clock;
  readonly #onAnswer: (service: ServiceRecord, isRefused: boolean) => void;
  /** By the `sid` and `uid` of a migration to this node; null while the answer is being worked out. */
  readonly #answers = new Map<string, ArrivalAnswer | null>();
  #report: readonly ArrivalAnswer[] | undefined;

  constructor(
    node: LocalNode,
    { drivers, clock }: { readonly drivers: ReadonlyMap<string, ResourceDriver>; readonly clock: Clock },
    onAnswer: (service: ServiceRecord, isRefused: boolean) => void,
  ) {
    this.#node = node;
    this.#drivers = drivers;
    this.#clock = clock;
    this.#onAnswer = onAnswer;
  }

  /** This node's part of the report, which is the same object until it changes. */
  get report(): readonly ArrivalAnswer[] | undefined {
    return this.#report;
  }

  get hasWork(): boolean {
    return this.#answers.size > 0 || (this.#node.cluster?.lrm.incoming.length ?? 0) > 0;
  }

  /** As a target, answers for each migration to this node. */
  follow(): void {
    const { cluster, log } = this.#node;
    if (cluster === null) return;
    const incoming = new Map(cluster.lrm.incoming.map((service) => [`${service.sid} ${service.uid}`, service]));
    for (const key of this.#answers.keys()) if (!incoming.has(key) && this.#answers.delete(key)) this.#renew();
    for (const [key, service] of incoming) {
      const driver = this.#driverToAsk(service);
      if (driver === null || this.#answers.has(key)) continue;
      this.#answers.set(key, null);
      const { sid, uid } = service;
      void answerFor(driver, service, siteOf(log.committed, cluster.selfId)).then((refusal) => {
        if (!this.#answers.has(key)) return;
        this.#answers.set(key, { sid, uid, refusal: refusal?.text.slice(0, limits.obstacleText) ?? null });
        this.#renew();
        this.#onAnswer(service, refusal !== null);
      });
    }
  }

  /** As the source, begins the migration once the target has agreed. */
  migrate(
    service: ServiceRecord,
    targetName: string,
    watch: MoveWatch,
    begin: (watch: MoveWatch) => Promise<OperationResult>,
  ): Promise<OperationResult> {
    if (this.#driverToAsk(service) === null) return begin(watch);
    const refuse = async (cause: string): Promise<OperationResult> => {
      // Only the driver can tell where the VM is, and it reports that for a cancelled migration.
      const result = await begin({ ...watch, cancelled: AbortSignal.abort() });
      return result.outcome === 'running'
        ? { ...result, detail: `${targetName} cannot take it, because ${cause}` }
        : result;
    };
    const endMs = this.#clock.bootMs() + answerMs;
    const attempt = async (): Promise<OperationResult> => {
      const refusal = this.#answerOfTarget(service)?.refusal;
      const now = this.#node.log.committed.services[service.sid];
      // One that never needed evidence only gives its target time to get ready.
      const awaitsWork = service.unsharedDisks !== 'refuse' && this.#clock.bootMs() < endMs;
      const isWaived = now !== undefined && now.unsharedDisks !== 'refuse' && !awaitsWork;
      if (refusal === null || isWaived || watch.cancelled.aborted) return begin(watch);
      if (refusal !== undefined || this.#clock.bootMs() >= endMs) return refuse(refusal ?? silence);
      return new Promise((resolve) => this.#clock.after(pollMs, () => resolve(attempt())));
    };
    return attempt();
  }

  /** Returns null if the migration needs no answer. */
  #driverToAsk(service: ServiceRecord): ResourceDriver | null {
    const driver = this.#drivers.get(typeOf(service.sid));
    if (driver === undefined || needsEvidence(driver, service)) return driver ?? null;
    const { clusterVersion = 0 } = this.#node.log.committed;
    return clusterVersion >= answersWithoutEvidenceSince && driver.arrivalWorkFor?.(service) ? driver : null;
  }

  #answerOfTarget({ sid, uid, targetId }: ServiceRecord): ArrivalAnswer | undefined {
    const answers = this.#node.cluster?.peers.get(targetId ?? 0)?.load?.arrivals;
    return answers?.find((each) => each.sid === sid && each.uid === uid);
  }

  #renew(): void {
    const answers = [...this.#answers.values()].filter((answer) => answer !== null).slice(0, limits.obstacles);
    this.#report = answers.length === 0 ? undefined : answers;
  }
}

/** The comparison comes first, because the driver's work could hang on storage that does not answer. */
function answerFor(driver: ResourceDriver, service: ServiceRecord, site: DataSite): Promise<DataRefusal | null> {
  const compared = needsEvidence(driver, service)
    ? refusalHere(diskSearchFor(driver, service), service, site)
    : Promise.resolve(null);
  const work = driver.arrivalWorkFor?.(service);
  if (!work) return compared;
  return compared.then(async (refusal) => {
    // If it fails, the migration does too, and says why.
    if (refusal === null) await work().catch(() => undefined);
    return refusal;
  });
}
