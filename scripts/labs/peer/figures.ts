/** The figures of the comparison: their medians, their ratios, and the table. */

import { columns } from '../command.js';
import { type Spread, spreadOf, spreadText } from '../spread.js';

export type Product = 'pacemaker' | 'holdfast';

/** A line of the table. */
export interface Measure {
  readonly title: string;
  readonly unit: 's' | '%' | 'MiB' | 'nodes';
  readonly digits: number;
}

export interface Sample extends Measure {
  readonly product: Product;
  readonly value: number;
  /** The host's load average over the minute before. */
  readonly load: number;
}

export interface Comparison extends Measure, Readonly<Record<Product, Spread | null>> {
  /** Holdfast's median divided by Pacemaker's. */
  readonly ratio: number | null;
  /** The highest of its samples. */
  readonly load: number;
}

/** Returns one comparison for each title, in the order of their first samples. */
export function compare(samples: readonly Sample[]): Comparison[] {
  const measures = new Map(samples.map(({ title, unit, digits }) => [title, { title, unit, digits }]));
  return [...measures.values()].map((measure) => {
    const own = samples.filter(({ title }) => title === measure.title);
    const spread = (product: Product) =>
      spreadOf(own.filter((each) => each.product === product).map(({ value }) => value));
    const [pacemaker, holdfast] = [spread('pacemaker'), spread('holdfast')];
    const ratio =
      holdfast === null || pacemaker === null || pacemaker.median === 0 ? null : holdfast.median / pacemaker.median;
    return { ...measure, pacemaker, holdfast, ratio, load: Math.max(...own.map(({ load }) => load)) };
  });
}

export function tableOf(comparisons: readonly Comparison[]): string {
  const rows = comparisons.map(({ title, unit, digits, pacemaker, holdfast, ratio, load }) => {
    const cell = (spread: Spread | null) => spreadText(spread, digits);
    return [title, unit, cell(pacemaker), cell(holdfast), ratio?.toFixed(2) ?? '-', load.toFixed(1)];
  });
  return columns([['three nodes', '', 'Pacemaker', 'Holdfast', 'ratio', 'load'], ...rows], 2);
}
