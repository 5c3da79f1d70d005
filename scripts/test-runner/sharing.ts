/** Decides which test files may share a process. */

import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** What another file in the same process would notice, or what needs cleaning up after an uncaught error. */
const needsOwnProcess = [
  /\bchild_process\b/,
  /\bprocess\.(chdir|kill|on|once|umask|exitCode)\b/,
  /\bprocess\.env\S* = |\((process\.env|process),|delete process\./,
  // Hooks and settings of the whole file.
  /^(\S.*)?\bt\.(before|after|jobs|setTimeout|testdir|spawn|plan|end)/m,
];

const verdicts = new Map<string, boolean>();

/** True if it assigns to something that it imports. Fixtures that do so restore it. */
function changesImport(text: string): boolean {
  const names = [...text.matchAll(/^import \{([^}]*)\}/gm)].flatMap(([, list = '']) => list.match(/\w+/g) ?? []);
  return names.some((name) => new RegExp(`(?<![\\w.])${name}(\\.\\w+)+ = |Object\\.assign\\(${name}[,.]`).test(text));
}

/** Looks at a compiled test, and at the fixtures and labs that it imports. */
export function mayShareProcess(file: string): boolean {
  return !changesImport(readFileSync(file, 'utf8')) && isHarmless(file);
}

function isHarmless(file: string): boolean {
  const known = verdicts.get(file);
  if (known !== undefined) return known;
  const text = readFileSync(file, 'utf8');
  const imported = [...text.matchAll(/ from ['"](\.[^'"]+)['"]/g)].map(([, path = '']) => join(dirname(file), path));
  const fixtures = imported.filter((path) => /\/(test\/fixtures|scripts)\//.test(path));
  const verdict = !needsOwnProcess.some((pattern) => pattern.test(text)) && fixtures.every(isHarmless);
  verdicts.set(file, verdict);
  return verdict;
}
