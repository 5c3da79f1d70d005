/** The building blocks of text output. All text that comes from the agent passes through `printable`. */

import { stripVTControlCharacters } from 'node:util';
import type { NodePriority } from '../../core/state/cluster-state.js';
import { shellQuoted } from '../../core/text.js';
import { nodesText } from '../../status/policies.js';
import { type Paint, printable } from './output.js';

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

/** Returns a heading with indented lines below it. */
export function section(heading: string, lines: readonly string[]): readonly string[] {
  return [printable(heading), ...lines.map((line) => `\t${line}`)];
}

/** Quotes a value that contains spaces or other unusual characters. */
export function word(text: string): string {
  return /^[\w.,:;/@%+=[\]-]+$/.test(text) ? text : printable(JSON.stringify(text));
}

export function comment(text: string): readonly string[] {
  return text === '' ? [] : [`comment ${word(text)}`];
}

export function nodeList(nodes: readonly NodePriority[]): string {
  return word(nodesText(nodes));
}

/** Quotes a word for a command that the user may copy into a shell. */
export function shellWord(word: string): string {
  return shellQuoted(printable(word));
}

export function widthOf(line: string): number {
  return stripVTControlCharacters(line).length;
}

/** Aligns the cells, which may be painted. A column without any text is left out, with its heading. */
export function table(headings: readonly string[], rows: readonly (readonly string[])[], paint: Paint): string[] {
  const used = headings.flatMap((_, column) => (rows.some((row) => row[column]) ? column : []));
  const all = [headings.map((heading) => paint('faint', heading)), ...rows].map((row) =>
    used.map((column) => row[column] ?? ''),
  );
  const widths = used.map((_, at) => all.reduce((most, row) => Math.max(most, widthOf(row[at] ?? '')), 0));
  const lineOf = (row: readonly string[]): string =>
    row.map((cell, at) => cell + ' '.repeat((widths[at] ?? 0) - widthOf(cell))).join('  ');
  return rows.length === 0 ? [] : all.map((row) => lineOf(row).trimEnd());
}

/** Breaks a text into lines that begin with `lead`, or with as many spaces. A quoted command stays on one line, to be copied. */
export function wrapped(lead: string, text: string, columns: number): string[] {
  const lines: string[] = [];
  for (const word of text.match(/(?<!\S)(['"]).*?\1(?![\w])\S*|\S+/g) ?? []) {
    const last = lines.at(-1);
    if (last === undefined || widthOf(lead) + last.length + word.length >= columns) lines.push(word);
    else lines[lines.length - 1] = `${last} ${word}`;
  }
  return lines.map((line, at) => (at === 0 ? lead : ' '.repeat(widthOf(lead))) + line);
}
