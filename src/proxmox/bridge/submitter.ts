/** Submits the bridge's commands to the log, and remembers the refusals for the status. */

import type { Mutation } from '../../control/changes/table.js';
import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import { type Problem, problem } from '../../core/problem.js';
import type { Command } from '../../core/state/cluster-state.js';

export interface SubmitterPorts {
  request(command: Command, user: string | null): Promise<number>;
  /** Checks a change as that of a user, and commits it. */
  mutate(mutation: Mutation, user: string): Promise<unknown>;
  warn(text: string): void;
}

/** Proxmox VE does not say which of its users has made a request. */
const user = 'proxmox';
/** Even a refused command takes an entry of the log, so it is repeated only after this time. So long it is shown, too. */
const rememberedMs = 300_000;
const batchSize = 32;
/** The request may succeed if it is repeated. */
const transient: readonly ErrorCode[] = ['HF_NO_QUORUM', 'HF_BUSY', 'HF_OUTCOME_UNKNOWN'];

export class Submitter {
  readonly #ports: SubmitterPorts;
  readonly #refusals = new Map<string, { readonly atMs: number; readonly problem: Problem }>();

  constructor(ports: SubmitterPorts) {
    this.#ports = ports;
  }

  /** Newest first. */
  get refusals(): Problem[] {
    return [...this.#recent().values()].map((each) => each.problem).reverse();
  }

  /** Leaves out the commands that were refused recently. */
  due(commands: readonly Command[]): Command[] {
    const recent = this.#recent();
    return commands.filter((command) => recent.size === 0 || !recent.has(JSON.stringify(command)));
  }

  /** Submits the commands in order. Rejects if the cluster cannot decide now. */
  async submit(commands: readonly Command[], by: 'user' | 'agent' = 'user'): Promise<void> {
    for (let at = 0; at < commands.length; at += batchSize) {
      const answers = commands.slice(at, at + batchSize).map((command) => {
        const answer = this.#ports.request(command, by === 'user' && command.type !== 'service-found' ? user : null);
        return this.#follow(answer, JSON.stringify(command), "a change of Proxmox VE's configuration");
      });
      await Promise.all(answers);
    }
  }

  /** Passes on a line of crm_commands. */
  pass(line: string, mutation: () => Mutation): Promise<void> {
    const answer = async () => this.#ports.mutate(mutation(), user);
    return this.#follow(answer(), line, `the request '${line}' from Proxmox VE`);
  }

  async #follow(answer: Promise<unknown>, key: string, what: string): Promise<void> {
    try {
      await answer;
      this.#refusals.delete(key);
    } catch (error) {
      if (!(error instanceof HoldfastError) || transient.includes(error.code)) throw error;
      // It is already as requested.
      if (error.code === 'HF_EXISTS') return;
      const refusal = problem(`${what} was refused: ${error.message}`);
      this.#refusals.set(key, { atMs: performance.now(), problem: refusal });
      this.#ports.warn(refusal.text);
    }
  }

  #recent() {
    for (const [key, { atMs }] of this.#refusals)
      if (performance.now() - atMs > rememberedMs) this.#refusals.delete(key);
    return this.#refusals;
  }
}
