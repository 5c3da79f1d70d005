/**
 * Rates how well the load is spread over the nodes after a change: a start, or a move.
 *
 * A large failover runs this ten thousand times before V8 has optimized it. So the loops use neither closures nor array
 * destructuring, and build their arrays with `push`, whose result V8 need not deoptimize for.
 */

/** What a node has, and how much of that is in use. */
export interface Shares {
  readonly maxCpus: number;
  readonly maxMemoryBytes: number;
  cpus: number;
  memoryBytes: number;
}

/** One or two nodes, each as it is and as it would be. */
export type Change = readonly { readonly before: Shares; readonly after: Shares }[];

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
    let shift = 0;
    let all = squares;
    for (const { before, after } of change) {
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
  const cpu = new Spread(nodes, cpuShare);
  const memory = new Spread(nodes, memoryShare);
  return (change) => [cpu.meanAfter(change), cpu.mostAfter(change), memory.meanAfter(change), memory.mostAfter(change)];
}

/** The shares of CPU, or of memory, that are in use on all nodes. */
class Spread {
  private readonly shareOf: (node: Shares) => number;
  private readonly count: number;
  private readonly squares: number = 0;
  /** The three fullest nodes, the fullest first. At least one of them is not part of a change. */
  private readonly fullest: readonly Shares[] = [];

  constructor(nodes: readonly Shares[], shareOf: (node: Shares) => number) {
    this.shareOf = shareOf;
    this.count = nodes.length;
    for (const node of nodes) {
      const share = shareOf(node);
      this.squares += share * share;
      let rank = 0;
      for (const other of this.fullest) if (shareOf(other) >= share) rank++;
      if (rank < 3) this.fullest = [...this.fullest.slice(0, rank), node, ...this.fullest.slice(rank, 2)];
    }
  }

  meanAfter(change: Change): number {
    let { squares } = this;
    for (const { before, after } of change) squares += this.shareOf(after) ** 2 - this.shareOf(before) ** 2;
    return 1 + Math.sqrt(Math.max(0, squares) / this.count);
  }

  mostAfter(change: Change): number {
    let most = 0;
    for (const { after } of change) most = Math.max(most, this.shareOf(after));
    for (const node of this.fullest)
      if (node !== change[0]?.before && node !== change[1]?.before) return 1 + Math.max(most, this.shareOf(node));
    return 1 + most;
  }
}

/**
 * Rates alternatives with TOPSIS, by their distance from the best and from the worst value of every criterion. Lower
 * values are better in all criteria. Returns one figure per alternative, from 0 (worst in everything) to 1 (best in
 * everything). Equal alternatives get equal figures.
 * @param weights memory weighs more because it cannot be shared like CPU time, and one overloaded node is worse than a
 * high mean
 */
export function closeness(rows: readonly (readonly number[])[], weights: readonly number[] = [1, 2, 5, 10]): number[] {
  const columns: { criterion: number; best: number; worst: number; factor: number }[] = [];
  for (const weight of weights) {
    const criterion = columns.length;
    let squares = 0;
    let best = Number.POSITIVE_INFINITY;
    let worst = Number.NEGATIVE_INFINITY;
    for (const row of rows) {
      const value = row[criterion] ?? 0;
      squares += value * value;
      best = Math.min(best, value);
      worst = Math.max(worst, value);
    }
    columns.push({ criterion, best, worst, factor: squares === 0 ? 0 : weight / Math.sqrt(squares) });
  }
  const figures: number[] = [];
  for (const row of rows) {
    let toBest = 0;
    let toWorst = 0;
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
