/** The building blocks of text output. All text that comes from the agent passes through `printable`. */

import type { NodePriority } from '../../core/state/cluster-state.js';
import { shellQuoted } from '../../core/text.js';
import { nodesText } from '../../status/policies.js';
import { printable } from './output.js';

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
