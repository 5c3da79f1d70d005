/** The check of the safety rule that all labs share. They differ only in how they see a resource run. */

/** From the first sign of life of a resource on a node to the last. */
export interface Span {
  readonly node: string;
  readonly fromMs: number;
  readonly toMs: number;
}

/**
 * Returns one sentence for each time that the resource ran twice at once.
 * @param lateMs a sign of life may be seen this long after it was given
 */
export function overlaps(spans: readonly Span[], lateMs = 0): string[] {
  const sorted = [...spans].sort((a, b) => a.fromMs - b.fromMs);
  return sorted.flatMap((later, i) =>
    sorted
      .slice(0, i)
      .filter((earlier) => later.fromMs + lateMs <= earlier.toMs)
      .map((earlier) => `ran on ${earlier.node} until ${earlier.toMs} and on ${later.node} from ${later.fromMs}`),
  );
}

/** Resources by name. */
type Watched = Iterable<readonly [string, { doubleRuns(): readonly string[] }]>;

export function doubleRunsOf(resources: Watched): string[] {
  return [...resources].flatMap(([name, record]) => record.doubleRuns().map((text) => `${name} ${text}`));
}

export function expectNoDoubleRuns(resources: Watched): void {
  const found = doubleRunsOf(resources);
  if (found.length > 0) throw new Error(found.join('; '));
}
