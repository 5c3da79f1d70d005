/**
 * What a difference between this node and a resource's footprint means. Checks and starts both get their answer from this
 * table. Other data is not in it, because the data rule decides that (core/state/data-evidence.ts).
 */

import { problem } from '../../core/problem.js';
import type { Trait } from '../../core/state/footprint.js';
import type { Finding, FindingEffect } from '../../ports/finding.js';
import type { Difference, ObservedResource } from '../../ports/observer.js';

interface Meaning {
  /** `protects-data`: the node cannot run a resource whose data is compared. For any other one, it only differs. */
  readonly effect: Extract<FindingEffect, 'cannot-run' | 'cannot-run-yet' | 'differs'> | 'protects-data';
  /** No start can succeed on a node that has none at all. */
  readonly isRequired?: true;
  /** @param origin the name of the node that has made the footprint */
  readonly words: (difference: Difference, origin: string) => readonly [cause: string, remedy: string];
}

const meanings: Readonly<Record<Trait['kind'], Meaning>> = {
  source: {
    effect: 'cannot-run-yet',
    words: ({ trait, found }, origin) => [
      `it mounts ${trait.name}, which is ${found === null ? 'missing' : 'empty'}`,
      `mount it, or copy it from ${origin}`,
    ],
  },
  volume: {
    effect: 'cannot-run',
    words: ({ trait }, origin) => [`its volume ${trait.name} is missing`, `create it as on ${origin}`],
  },
  network: {
    effect: 'cannot-run',
    words: ({ trait }, origin) => [`its network ${trait.name} is missing`, `create it as on ${origin}`],
  },
  container: {
    effect: 'protects-data',
    isRequired: true,
    words: ({ trait, found }, origin) => [
      `its container ${trait.name} ${found === null ? 'is missing' : 'has another image or other mounts'}`,
      `create it as on ${origin}`,
    ],
  },
  argument: {
    effect: 'protects-data',
    words: ({ trait }, origin) => [`it would start without ${trait.name}`, `copy its definition from ${origin}`],
  },
  user: {
    effect: 'protects-data',
    isRequired: true,
    words: (difference, origin) => wordsForId(difference, origin, 'uid', 'user'),
  },
  group: { effect: 'protects-data', words: (difference, origin) => wordsForId(difference, origin, 'gid', 'group') },
  image: { effect: 'protects-data', words: wordsForImage },
  file: { effect: 'differs', words: wordsForFile },
  package: {
    effect: 'differs',
    words: ({ trait, found }, origin) =>
      found === null
        ? [`the package ${trait.name} is not installed, and ${origin} has ${trait.value}`, 'install it']
        : [`its package ${trait.name} is older than on ${origin} (${found}, not ${trait.value})`, 'upgrade it'],
  },
};

function wordsForId({ trait, found }: Difference, origin: string, id: string, what: string): [string, string] {
  const { name, value } = trait;
  return found === null
    ? [`it writes as the ${what} ${name}, which does not exist`, `run '${what}add --${id} ${value} ${name}'`]
    : [
        `its ${what} ${name} has the ${id} ${found}, but its data belongs to ${value}, as on ${origin}`,
        `give it that ${id} with ${what}mod`,
      ];
}

function wordsForImage({ trait, found, supply }: Difference, origin: string): [string, string] {
  const cause = `its image ${trait.name} is ${found === null ? 'missing' : `not the one that has run on ${origin}`}`;
  return supply === undefined
    ? [cause, `save it on ${origin}, and load it on this node`]
    : [`${cause}, so a start has to pull that first`, "run 'holdfast check --fix' for it on this node"];
}

function wordsForFile({ trait: { name, value }, found }: Difference, origin: string): [string, string] {
  if (value === '') return [`it would start with ${name}, which ${origin} does not have`, 'remove it, or copy it'];
  const cause = found === null ? `it would start without ${name}` : `its ${name} differs from that on ${origin}`;
  return [cause, `copy it from ${origin}`];
}

/** So that a changed directory does not drown out the rest. */
const mostWarnings = 3;

/** Returns what keeps the resource from starting first. A difference that a start removes at once is no finding. */
export function findingsOn(
  resource: ObservedResource,
  differences: readonly Difference[],
  origin: string,
  provide: (difference: Difference) => Promise<void>,
): Finding[] {
  const findings = differences
    .filter(({ supply }) => supply !== 'local')
    .map((difference): Finding => {
      const words = {
        ...problem(...meanings[difference.trait.kind].words(difference, origin)),
        isDifference: true,
      } as const;
      return difference.supply === undefined
        ? { ...words, effect: effectOf(resource, difference) }
        : { ...words, effect: 'differs', fix: () => provide(difference) };
    });
  const isWarning = ({ effect }: Finding): boolean => effect === 'differs';
  return [findings.filter((each) => !isWarning(each)), findings.filter(isWarning)].flatMap((all) =>
    all.slice(0, mostWarnings),
  );
}

/** Returns what the difference means if it cannot be removed. */
export function effectOf({ footprint, unsharedDisks }: ObservedResource, { trait, found }: Difference): FindingEffect {
  const { effect, isRequired } = meanings[trait.kind];
  if (isRequired && found === null) return 'cannot-run';
  if (effect !== 'protects-data') return effect;
  return unsharedDisks === 'refuse' && (footprint?.data.length ?? 0) > 0 ? 'cannot-run' : 'differs';
}
