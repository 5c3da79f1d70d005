/** Exports, previews and applies a configuration. A worker plans it (configuration-planner.ts), and the agent submits it. */

import { type Attempt, untilCurrent } from '../changes/attempts.js';
import { distinct } from '../changes/change-planner.js';
import { everything } from '../changes/reads.js';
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
  apply(request: ApplyRequest, user: string, signal?: AbortSignal): Promise<Applied> {
    return untilCurrent(this.#agent, signal, async (begin) => {
      const { differences, warnings, submitted } = await this.#submit(request, user, begin, signal);
      if (submitted === null) return { changed: false, unchanged: true, differences, warnings };
      const index = await submitted.committed;
      return { changed: true, index, differences, warnings: distinct([...warnings, ...submitted.sideEffects]) };
    });
  }

  #submit(request: ApplyRequest, user: string, begin: () => Attempt, signal: AbortSignal | undefined) {
    return this.#workers.run('change', signal, async (work) => {
      const attempt = begin();
      const { command, replaced, ...planned } = await work.planDocument(request);
      // A VM's node may have stored an edit such as a snapshot meanwhile, which an older leader does not notice.
      const { services } = this.#agent.node.log.committed;
      const isEdited = [...replaced].some(([sid, definition]) => services[sid]?.definition !== definition);
      if (isEdited && !attempt.isChecked) throw changedMeanwhile();
      // What the document leaves as it is has been read too.
      const submitted = command && submitWithWarnings(work, [command], () => attempt.submit(command, everything, user));
      return { ...planned, submitted: await submitted };
    });
  }
}
