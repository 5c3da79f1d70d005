/** Rates how well the load is spread over the nodes after a change: a start, or a move. */

/** What a node has, and how much of that is in use. */
export interface Shares {
  readonly maxCpus: number;
  readonly maxMemoryBytes: number;
  cpus: number;
  memoryBytes: number;
}

/** One or two nodes, each as it is and as it would be. */
export type Change = readonly (readonly [before: Shares, after: Shares])[];

/** The figures of a node and of its resources may not match exactly, so the result is at least 0. */
export function withAdded(node: Shares, moreCpus: number, moreBytes: number): Shares {
  const cpus = Math.max(0, node.cpus + moreCpus);
  const memoryBytes = Math.max(0, node.memoryBytes + moreBytes);
  return { maxCpus: node.maxCpus, maxMemoryBytes: node.maxMemoryBytes, cpus, memoryBytes };
}

const cpuShare = (node: Shares): number => node.cpus / node.maxCpus;
const memoryShare = (node: Shares): number => node.memoryBytes / node.maxMemoryBytes;
/** The load of a node is the mean of its CPU usage and its memory usage. */
export const loadOf = (node: Shares): number => (cpuShare(node) + memoryShare(node)) / 2;

/**
 * Returns a function for the imbalance after a change: the standard deviation of the nodes' loads, divided by the mean.
 * 0 is perfectly even.
 */
export function imbalanceOf(nodes: readonly Shares[]): (change: Change) => number {
  const mean = sum(nodes.map(loadOf)) / nodes.length;
  const deviation = (node: Shares): number => loadOf(node) - mean;
  const squares = sum(nodes.map((node) => deviation(node) ** 2));
  return (change) => {
    let [shift, all] = [0, squares];
    for (const [before, after] of change) {
      shift += (deviation(after) - deviation(before)) / nodes.length;
      all += deviation(after) ** 2 - deviation(before) ** 2;
    }
    const variance = all / nodes.length - shift ** 2;
    return mean + shift > 0 ? withoutNoise(Math.sqrt(Math.max(0, variance)) / (mean + shift)) : 0;
  };
}

/**
 * Returns a function for the four criteria after a change: the root mean square and the maximum of the CPU usage, and
 * the same of the memory usage. Each is increased by 1, because on an almost idle cluster twice the load is still not a
 * relevant difference.
 */
export function criteriaOf(nodes: readonly Shares[]): (change: Change) => number[] {
  const kinds = [cpuShare, memoryShare].map((shareOf) => {
    const fullestFirst = nodes.toSorted((a, b) => shareOf(b) - shareOf(a));
    return { shareOf, fullestFirst, squares: sum(nodes.map((node) => shareOf(node) ** 2)) };
  });
  return (change) => {
    const criteria: number[] = [];
    for (const { shareOf, fullestFirst, squares } of kinds) {
      const unchanged = fullestFirst.find((node) => !change.some(([before]) => before === node));
      let [all, most] = [squares, unchanged === undefined ? 0 : shareOf(unchanged)];
      for (const [before, after] of change) {
        all += shareOf(after) ** 2 - shareOf(before) ** 2;
        most = Math.max(most, shareOf(after));
      }
      criteria.push(1 + Math.sqrt(Math.max(0, all) / nodes.length), 1 + most);
    }
    return criteria;
  };
}

/**
 * Rates alternatives with TOPSIS, by their distance from the best and from the worst value of every criterion. Lower
 * values are better in all criteria. Returns one figure per alternative, from 0 (worst in everything) to 1 (best in
 * everything). Equal alternatives get equal figures.
 * @param weights memory weighs more because it cannot be shared like CPU time, and one overloaded node is worse than a
 * high mean
 */
export function closeness(rows: readonly (readonly number[])[], weights: readonly number[] = [1, 2, 5, 10]): number[] {
  const columns = weights.map((weight, criterion) => {
    let [squares, best, worst] = [0, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
    for (const row of rows) {
      const value = row[criterion] ?? 0;
      squares += value * value;
      best = Math.min(best, value);
      worst = Math.max(worst, value);
    }
    return { criterion, best, worst, factor: squares === 0 ? 0 : weight / Math.sqrt(squares) };
  });
  const figures: number[] = [];
  for (const row of rows) {
    let [toBest, toWorst] = [0, 0];
    for (const { criterion, factor, best, worst } of columns) {
      toBest += (((row[criterion] ?? 0) - best) * factor) ** 2;
      toWorst += (((row[criterion] ?? 0) - worst) * factor) ** 2;
    }
    const span = Math.sqrt(toBest) + Math.sqrt(toWorst);
    figures.push(span === 0 ? 1 : withoutNoise(Math.sqrt(toWorst) / span));
  }
  return figures;
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** Rounds, so that alternatives tie if they differ only by rounding errors. Ties are then broken by name. */
function withoutNoise(value: number): number {
  return Math.round(value * 1e9) / 1e9;
}
