/** The hooks of a simulated node, and what calls for its reboot. They outlast its agents and its boots. */

import { type Problem, problem } from '../../core/problem.js';
import type { HookName, HookRun, RebootHost } from '../../ports/rolling-reboot.js';
import type { RebootEvent } from './options.js';

/** The one program of a hook. */
export interface SimHook {
  readonly tookMs: number;
  readonly fails?: boolean;
  /** Called when it starts, for instance to restart the agent as an upgrade does. */
  readonly onStart?: () => void;
}

interface Process {
  /** Runs a callback after this time, unless the node has gone down by then. */
  readonly after: (delayMs: number, run: () => void) => void;
  /** Runs a callback in the agent's event loop, unless the agent has exited. */
  readonly deliver: (run: () => void) => void;
  readonly reboot: () => void;
  readonly tell: (what: RebootEvent['what']) => void;
}

const program = '10-site';

export class SimRebootHost {
  /** Why the node needs a reboot. Its next boot ends that. */
  need: string | null = null;
  /** Undefined: the node has no ok-to-stop hook. Agents that start later have one once this is set. */
  refusal: string | null | undefined;
  readonly hooks: Partial<Record<HookRun['hook'], SimHook>> = {};
  /** Each run of a program, in order. */
  readonly ran: HookName[] = [];
  /** As on a host, a program's result outlasts the agent that has started it. */
  readonly #results = new Map<HookName, { readonly key: string; readonly attempt: string; readonly fails: boolean }>();
  #queue: (() => void)[] = [];

  onBoot(): void {
    this.need = null;
    this.#queue = [];
  }

  /** Every hook works again, and takes no time. One that is running ends as it would have. */
  putRight(): void {
    if (this.refusal !== undefined) this.refusal = null;
    for (const hook of ['before-reboot', 'after-reboot', 'after-run'] as const) delete this.hooks[hook];
  }

  portFor(process: Process): RebootHost {
    const answer = <Value>(value: () => Value) =>
      new Promise<Value>((resolve) => process.after(0, () => process.deliver(() => resolve(value()))));
    const refusal = () =>
      this.refusal == null ? null : problem(`its ok-to-stop hook ${program} says no (${this.refusal})`);
    return {
      need: async () => this.need,
      programs: async () =>
        this.hooks['before-reboot'] ? [{ hook: 'before-reboot', name: program, fault: null }] : [],
      ...(this.refusal !== undefined && { askOkToStop: () => answer(refusal) }),
      runHook: (run) => new Promise((resolve) => this.#inTurn(() => this.#run(run, process, resolve))),
      hooksEnded: () =>
        new Promise((resolve) =>
          this.#inTurn(() => process.after(0, () => this.#end(() => process.deliver(() => resolve(null))))),
        ),
      testMigrationLinks: () => answer(() => undefined),
      reboot: () => {
        process.tell('reboot');
        process.reboot();
        return answer(() => null);
      },
    };
  }

  #inTurn(job: () => void): void {
    if (this.#queue.push(job) === 1) job();
  }

  #end(tell: () => void): void {
    tell();
    this.#queue.shift();
    this.#queue[0]?.();
  }

  #run(
    { hook, node, key, attempt, onProgram }: HookRun,
    process: Process,
    resolve: (failure: Problem | null) => void,
  ): void {
    const [own, last] = [this.hooks[hook], this.#results.get(hook)];
    const isKnown = last?.key === key && (!last.fails || last.attempt === attempt);
    const fails = isKnown ? last.fails : own?.fails === true;
    if (own !== undefined && !isKnown) {
      this.ran.push(hook);
      onProgram(program);
      process.after(0, () => own.onStart?.());
    }
    process.after(isKnown ? 0 : (own?.tookMs ?? 0), () => {
      this.#results.set(hook, { key, attempt, fails });
      if (hook === 'after-run' && !fails) process.tell('cleaned');
      const failure = fails ? problem(`on ${node}, the ${hook} hook ${program} has failed`, 'fix it') : null;
      this.#end(() => process.deliver(() => resolve(failure)));
    });
  }
}
