/** What the preview of a rolling reboot asks every host, and how the answers travel as sightings. */

import type { Sighting } from '../../core/protocol/messages.js';
import type { RebootHost } from '../../ports/rolling-reboot.js';

export interface Survey {
  /** See `RebootHost`. */
  readonly need: string | null;
  /** The programs that run before the reboot. */
  readonly hooks: readonly string[];
  /** Why a program of any hook cannot be run, each with its remedy. */
  readonly faults: readonly string[];
}

const about = { need: 'need', fault: 'fault', hook: 'hook' } as const;

/** The results of the migration tests are in the report that carries the answer. */
export async function surveyHere(host: RebootHost): Promise<Sighting[]> {
  const [need, programs] = await Promise.all([host.need(), host.programs(), host.testMigrationLinks()]);
  return [
    { about: about.need, problem: need },
    ...programs.flatMap(({ fault }) => (fault === null ? [] : { about: about.fault, problem: fault.text })),
    ...programs.flatMap(({ hook, name }) => (hook === 'before-reboot' ? { about: about.hook, problem: name } : [])),
  ];
}

export function surveyIn(sightings: readonly Sighting[]): Survey {
  const all = (what: string): string[] =>
    sightings.flatMap((each) => (each.about === what ? (each.problem ?? []) : []));
  return { need: all(about.need)[0] ?? null, hooks: all(about.hook), faults: all(about.fault) };
}
