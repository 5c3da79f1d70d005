/** Reads the examples of a manual page, so that the lab runs what the reader would. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { marked } from 'marked';
import { root } from '../command.js';

export interface Example {
  /** The nearest heading above it. */
  readonly section: string;
  readonly text: string;
  /** It is a command within a sentence. Otherwise it is a block, of commands or of their output. */
  readonly isInline: boolean;
}

/** @param name such as holdfast-guide.7 */
export function manualPage(name: string): string {
  return readFileSync(join(root, 'src', 'man', `${name}.md`), 'utf8');
}

export function examplesOf(page: string): Example[] {
  const examples: Example[] = [];
  let section = '';
  marked.walkTokens(marked.lexer(page), (token) => {
    if (token.type === 'heading') section = token.text;
    // A block of the language `text NAME` is a sample, which test/man compares with a simulated cluster.
    else if (token.type === 'code' && !token.lang?.startsWith('text '))
      examples.push({ section, text: token.text, isInline: false });
    else if (token.type === 'codespan' && /^(holdfast|virsh|systemctl|apt) /.test(token.text)) {
      examples.push({ section, text: token.raw.slice(1, -1), isInline: true });
    }
  });
  return examples;
}

/** Splits a block into commands. An open single quote or `do` loop continues a command on the next line. */
export function commandsOf(block: string): string[] {
  const commands: string[] = [];
  let command = '';
  const count = (pattern: RegExp) => command.match(pattern)?.length ?? 0;
  for (const line of block.split('\n')) {
    command += `${line}\n`;
    if (count(/'/g) % 2 === 1 || count(/; do$/gm) > count(/^done$/gm)) continue;
    commands.push(command.trim());
    command = '';
  }
  if (command !== '') throw new Error(`the manual has a command without an end: ${command}`);
  return commands.filter((each) => each !== '');
}
