/** What the preview of a rolling reboot asks every host, and how the answers travel as sightings. */

import type { Sighting } from '../../core/protocol/messages.js';
import type { Clock } from '../../ports/clock.js';
import type { RebootHost } from '../../ports/rolling-reboot.js';

export interface Survey {
  /** See `RebootHost`. */
  readonly need: string | null;
  /** The programs that run before the reboot. */
  readonly hooks: readonly string[];
  /** Why a program of any hook cannot be run, each with its remedy. */
  readonly faults: readonly string[];
  /** Why the ok-to-stop hooks cannot spare the node now; null if they can, or are slow to answer. */
  readonly refusal: string | null;
}

const about = { need: 'need', fault: 'fault', hook: 'hook', refusal: 'refusal' } as const;

/** A hook may take a minute, and a preview cannot wait that long. */
const okToStopMs = 5_000;

/** The results of the migration tests are in the report that carries the answer. */
export async function surveyHere(host: RebootHost, name: string, clock: Pick<Clock, 'after'>): Promise<Sighting[]> {
  const late = new Promise<null>((resolve) => clock.after(okToStopMs, () => resolve(null)));
  const asked = Promise.race([host.askOkToStop?.(name), late]);
  const [need, programs, refusal] = await Promise.all([host.need(), host.programs(), asked, host.testMigrationLinks()]);
  return [
    { about: about.refusal, problem: refusal?.text ?? null },
    { about: about.need, problem: need },
    ...programs.flatMap(({ fault }) => (fault === null ? [] : { about: about.fault, problem: fault.text })),
    ...programs.flatMap(({ hook, name }) => (hook === 'before-reboot' ? { about: about.hook, problem: name } : [])),
  ];
}

export function surveyIn(sightings: readonly Sighting[]): Survey {
  const all = (what: string): string[] =>
    sightings.flatMap((each) => (each.about === what ? (each.problem ?? []) : []));
  return {
    need: all(about.need)[0] ?? null,
    hooks: all(about.hook),
    faults: all(about.fault),
    refusal: all(about.refusal)[0] ?? null,
  };
}
