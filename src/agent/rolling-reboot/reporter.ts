/** Follows the committed record of a rolling reboot, starts this node's task for each step, and builds its part of the report. */

import { hasCaughtUp } from '../../core/log/replica.js';
import type { ClusterPart } from '../../core/node/local-node.js';
import { managerInput } from '../../core/node/manager-turn.js';
import { bounded, type OkToStop, type RebootAnswer, type RebootReport } from '../../core/protocol/rolling-reboot.js';
import { nodeName } from '../../core/state/electorate.js';
import { activeReboot, currentNodeId, expectedBoot } from '../../core/state/rolling-reboot.js';
import type { Clock } from '../../ports/clock.js';
import type { RebootHost } from '../../ports/rolling-reboot.js';
import type { Checks } from '../checks.js';
import type { AgentLog } from '../event-log.js';
import type { AgentLoop } from '../loop.js';
import { OkToStopWatch } from './ok-to-stop.js';
import { cleanup, leftoverHooks, type Task, type TurnContext, tasks } from './turn.js';

export interface RebootPorts {
  readonly host: RebootHost;
  readonly clock: Clock;
  readonly log: Pick<AgentLog, 'info'>;
  readonly checks: Pick<Checks, 'hasUnchecked'>;
}

/** Only the status uses this answer. The preview of a run asks again. */
const needGapMs = 30_000;

export class RebootReporter {
  /** The same object until it changes; undefined if there is nothing to say. */
  report: RebootReport | undefined;
  readonly #loop: Pick<AgentLoop, 'node' | 'status'>;
  readonly #ports: RebootPorts;
  readonly #watch: OkToStopWatch | undefined;
  #okToStop: OkToStop | undefined;
  #need: string | null = null;
  #needDueMs = 0;
  #current: { readonly step: number; readonly task: Task; readonly ended: AbortController } | null = null;

  constructor(loop: Pick<AgentLoop, 'node' | 'status'>, ports: RebootPorts) {
    this.#loop = loop;
    this.#ports = ports;
    const { askOkToStop } = ports.host;
    this.#watch = askOkToStop && new OkToStopWatch(() => askOkToStop(this.#name), ports.clock);
    this.#okToStop = this.#watch?.advance(null);
    this.#publish(undefined);
  }

  advance(cluster: ClusterPart): void {
    const { committed } = this.#loop.node.log;
    // Another node may have left or returned with a new view, and the reboot needs an answer of its own.
    const basis = `${cluster.replica.view?.epoch} ${activeReboot(committed)?.phase === 'rebooting' && committed.rollingReboot?.step}`;
    this.#okToStop = this.#watch?.advance(committed.nodes[cluster.selfId]?.maintenance ? basis : null);
    this.#followNeed();
    this.#publish(this.#answer(cluster));
  }

  get #name(): string {
    const { cluster } = this.#loop.node;
    return cluster === null ? '' : nodeName(cluster.electorate, cluster.selfId);
  }

  #followNeed(): void {
    const { clock, host } = this.#ports;
    if (clock.bootMs() < this.#needDueMs) return;
    this.#needDueMs = Number.POSITIVE_INFINITY;
    void host.need().then((need) => {
      this.#need = need;
      this.#needDueMs = clock.bootMs() + needGapMs;
    });
  }

  #answer(cluster: ClusterPart): RebootAnswer | undefined {
    const run = this.#loop.node.log.committed.rollingReboot;
    const begin = this.#dueTask(cluster);
    if (begin === null || this.#current?.step !== run?.step) {
      this.#current?.ended.abort();
      this.#current = null;
    }
    // The stored log of an agent that has not caught up may be stale: the run may have been cancelled since.
    if (run === undefined || begin === null || (this.#current === null && !hasCaughtUp(cluster.replica)))
      return undefined;
    if (this.#current === null) {
      const ended = new AbortController();
      this.#current = { step: run.step, ended, task: begin({ ...this.#context(cluster), run, signal: ended.signal }) };
    }
    const wait = this.#current.task();
    return { step: run.step, wait: wait && { kind: wait.kind, problem: bounded(wait.problem) } };
  }

  /** Returns what the committed record asks of this boot; null if nothing. */
  #dueTask({ selfId }: ClusterPart): ((context: TurnContext) => Task) | null {
    const { log, options } = this.#loop.node;
    if (log.committed.rollingReboot?.cleanupIds.includes(selfId)) return cleanup;
    const run = activeReboot(log.committed);
    if (run === undefined || run.pause !== null || run.phase === 'refilling') return null;
    if (currentNodeId(run) !== selfId) return run.leftIds.includes(selfId) ? leftoverHooks : null;
    return expectedBoot(run, selfId) === options.bootId ? tasks[run.phase] : null;
  }

  #context(cluster: ClusterPart): Omit<TurnContext, 'run' | 'signal'> {
    const { node, status } = this.#loop;
    const { host, clock, log, checks } = this.#ports;
    return {
      ...{ node, host, clock, status },
      name: this.#name,
      input: () => managerInput(node, cluster, clock.bootMs()),
      okToStop: () => this.#okToStop,
      hasUnchecked: () => checks.hasUnchecked,
      log: (text) => log.info({}, text),
    };
  }

  #publish(answer: RebootAnswer | undefined): void {
    const [need, okToStop, last] = [this.#need ?? undefined, this.#okToStop, this.report];
    const isSameAnswer = answer === last?.answer || JSON.stringify(answer) === JSON.stringify(last?.answer);
    if (need === last?.need && okToStop === last?.okToStop && isSameAnswer) return;
    const report = { ...(need && { need }), ...(okToStop && { okToStop }), ...(answer && { answer }) };
    this.report = (need ?? okToStop ?? answer) === undefined ? undefined : report;
  }
}
