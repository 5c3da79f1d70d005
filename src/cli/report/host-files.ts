/** Reads what `holdfast report` takes from this host instead of from the agent. */

import { stringify, parse as tomlOf } from 'smol-toml';
import { HoldfastError } from '../../core/errors.js';
import { containsSecret, isSecret } from '../../core/secrets.js';
import { parseConfig } from '../../host/config.js';
import { readPart } from '../../host/os/files.js';
import { runProgram } from '../../host/os/programs.js';
import { redacted } from './scrubber.js';

/** A file without its secrets, which may also appear elsewhere. */
export interface Redacted {
  readonly text: string;
  readonly secrets: readonly string[];
}

const maxFileBytes = 1_048_576;
const journalLimits = { since: '-14d', lines: 20_000, bytes: 4 * 1024 * 1024, answerMs: 60_000 } as const;

/** The comments are left out, because they often keep an earlier password. */
export async function holdfastConf(path: string): Promise<Redacted> {
  const { text } = await readPart(path, 'head', maxFileBytes);
  const isValid = succeeds(() => parseConfig(text, path));
  // The parser's error quotes the line.
  if (!succeeds(() => tomlOf(text))) throw new HoldfastError('HF_CONFIG', `${path} is not valid TOML`);
  const secrets: string[] = [];
  const hidden = (value: unknown, isHidden: boolean): unknown => {
    if (Array.isArray(value)) {
      const hidesArguments = isHidden || containsSecret(value.join(' '));
      const isName = (word: unknown, at: number) => (at === 0 && isValid) || /^(-[a-z]|--[a-z-]+)$/.test(`${word}`);
      return value.map((word, at) => {
        if (isName(word, at)) return word;
        // A plain word is most likely one such as `corosync`, which the other files need.
        if (!hidesArguments && /^[a-z.-]+$/.test(`${word}`)) return redacted;
        return hidden(word, hidesArguments || isSecret('', `${word}`));
      });
    }
    if (typeof value === 'object' && value !== null && !(value instanceof Date)) {
      const entries = Object.entries(value).map(([key, each]) => [key, hidden(each, isHidden || key === 'notify')]);
      return Object.fromEntries(entries);
    }
    if (typeof value !== 'string' || !(isHidden || containsSecret(value))) return value;
    secrets.push(value);
    return redacted;
  };
  // In an invalid file, a secret may stand under a mistyped key.
  return { text: stringify(hidden(tomlOf(text), !isValid)), secrets };
}

function succeeds(run: () => unknown): boolean {
  try {
    run();
    return true;
  } catch {
    return false;
  }
}

/** Corosync's key is usually in a file of its own, which is never read here. The option `key` has it inline. */
export async function corosyncConf(path: string): Promise<Redacted> {
  const secrets: string[] = [];
  const { text } = await readPart(path, 'head', maxFileBytes);
  const shown = text.replace(/^[ \t]*#.*\n?/gm, '').replace(/^([ \t]*key[ \t]*:[ \t]*)(.*)$/gm, (_line, name, key) => {
    secrets.push(key.trim());
    return name + redacted;
  });
  return { text: shown, secrets };
}

export async function journalOf(unit: string): Promise<string> {
  const { since, lines, bytes, answerMs } = journalLimits;
  const limit = [`--since=${since}`, `--lines=${lines}`, '--reverse'];
  const args = [`--unit=${unit}`, ...limit, '--output=short-iso-precise', '--all', '--quiet', '--no-pager'];
  const text = await outputOf('journalctl', args, answerMs, 4 * bytes);
  if (text.trim() === '') throw new Error(`the journal has no entries of ${unit} that this user may read`);
  // With --since, journalctl limits the lines from the start, unless it reads backwards.
  return text.slice(0, bytes).split('\n').slice(0, -1).reverse().join('\n');
}

const packages = [
  'holdfast',
  'nodejs',
  'corosync',
  'libknet1*',
  'systemd',
  'libvirt-daemon',
  'qemu-system-*',
  'pve-manager',
];

export async function packageVersions(): Promise<string> {
  const text = await outputOf(
    'dpkg-query',
    ['--show', ...packages, 'fence-agents*', 'resource-agents'],
    20_000,
    65_536,
  );
  // A package that is not installed has no version.
  return text.replace(/^\S+\s*\n/gm, '');
}

/** A program that lacks a part of what was asked for prints the rest, and fails. */
async function outputOf(file: string, args: readonly string[], timeoutMs: number, keepBytes: number): Promise<string> {
  const end = await runProgram({ file, args, environment: { LC_ALL: 'C.UTF-8' }, timeoutMs, keepBytes });
  if (end.failure !== null && (end.kind !== 'exit' || end.stdout === ''))
    throw new Error(`${file} failed: ${end.failure}`);
  // A line that is cut may begin in the middle of a secret.
  return end.truncated ? end.stdout.slice(end.stdout.indexOf('\n') + 1) : end.stdout;
}
