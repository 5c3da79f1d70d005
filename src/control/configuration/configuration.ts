/** Exports, previews and applies a configuration. A worker plans it (configuration-planner.ts), and the agent submits it. */

import { distinct } from '../changes/change-planner.js';
import type { ControlledAgent } from '../controlled-agent.js';
import { submitWithWarnings, type Workers } from '../workers.js';
import { type Applied, type ApplyPreview, type ApplyRequest, changedMeanwhile } from './configuration-planner.js';
import type { Exported } from './export.js';

/** A `signal` ends the work on a request, unless its command has been submitted. */
export class Configuration {
  readonly #agent: ControlledAgent;
  readonly #workers: Workers;

  constructor(agent: ControlledAgent, workers: Workers) {
    this.#agent = agent;
    this.#workers = workers;
  }

  /** Rejects with HF_NO_QUORUM if this node has nothing stored. */
  export(signal?: AbortSignal): Promise<Exported> {
    return this.#workers.run('preview', signal, async (work) => work.export());
  }

  /** Rejects with HF_NO_QUORUM. */
  preview(request: ApplyRequest, signal?: AbortSignal): Promise<ApplyPreview> {
    return this.#workers.run('preview', signal, async (work) => work.previewDocument(request));
  }

  /** Resolves when the changes are committed. Rejects with HF_OUTCOME_UNKNOWN if they may still be. */
  async apply(request: ApplyRequest, user: string, signal?: AbortSignal): Promise<Applied> {
    const { differences, warnings, submitted } = await this.#workers.run('change', signal, async (work) => {
      const { command, replaced, ...planned } = await work.planDocument(request);
      // Planning takes a while, and a VM's node may have stored an edit such as a snapshot meanwhile.
      const { services } = this.#agent.node.log.committed;
      if ([...replaced].some(([sid, definition]) => services[sid]?.definition !== definition)) throw changedMeanwhile();
      const submitted = command && submitWithWarnings(work, [command], () => this.#agent.request(command, user));
      return { ...planned, submitted: await submitted };
    });
    if (submitted === null) return { changed: false, unchanged: true, differences, warnings };
    const index = await submitted.committed;
    return { changed: true, index, differences, warnings: distinct([...warnings, ...submitted.sideEffects]) };
  }
}
