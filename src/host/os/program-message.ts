/** Finds the line of a program's output that explains its exit, with possible passwords redacted. */

import { isSecret, isSecretName } from '../../core/secrets.js';

const maxMessageLength = 300;

/** In the formats of ocf-shellfuncs and of fence agents. */
const date = '(?:[A-Z][a-z]{2} +\\d+ [\\d:]{8}|[\\d-]{10} [\\d:,]{12}) ';
/** The prefix of messages that agents write to standard error. */
const prefix = new RegExp(`^(?:ocf-exit-reason:|(?:${date})?(?:(?:CRIT|ERROR|WARNING|WARN|INFO|DEBUG): *)?)`);

/**
 * In order of preference: the reason that the agent gives for its exit (ocf_exit_reason), errors, warnings, any line.
 */
const preferences = [/^ocf-exit-reason:/, /\b(?:ERROR|CRIT)\b/, /\bWARN(?:ING)?\b/, /\S/];

/** A shorter value is not a secret, and is often part of other words. */
const minSecretLength = 4;
/**
 * A word within a longer value counts as a secret if it is this long, and is more than letters with punctuation around
 * them.
 */
const minWordLength = 8;
const plainWord = /^[^\p{L}\p{N}]*\p{L}+[^\p{L}\p{N}]*$|^\/[\w./-]*$/u;

/**
 * Replaces parameter values in a text with their names: `(password)`. Any user may read the messages of programs, in
 * the log and in the status, but not the values.
 */
function withoutValues(text: string, parameters: Readonly<Record<string, string>>): string {
  const names = new Map<string, string>();
  for (const [name, value] of Object.entries(parameters))
    for (const secret of secretsIn(value)) names.set(secret, name);
  if (names.size === 0) return text;
  // A value may be a part of another one, so the longest come first.
  const values = [...names.keys()].sort((a, b) => b.length - a.length);
  const pattern = values.map((value) => value.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')).join('|');
  return text.replace(new RegExp(pattern, 'g'), (value) => `(${names.get(value)})`);
}

/**
 * Returns the parts of a value that a message might echo: a line, what follows `=`, `-p` or `--password`, the password
 * of a URL or a login, or a word of a script. Plain words and paths of a script are left out, because a message without
 * them would explain nothing.
 */
export function secretsIn(value: string): string[] {
  // Mount options, for instance, are a comma-separated list.
  const words = value.split(/[\s"'`;|&<>()]+/).flatMap((word) => [word, ...word.split(',')]);
  const assigned = words.map((word) => word.slice(word.indexOf('=') + 1 || word.length));
  const passwords = [...value.matchAll(/:\/\/[^\s/@:]*:([^\s@]+)@|(?:^|\s)-[pP](\S+)/g)].map(
    ([, url, option]) => url ?? option ?? '',
  );
  // An agent may take a login such as app:PASSWORD@tcp(db)/shop or app/PASSWORD@db apart.
  const logins = [...value.matchAll(/(?<=[\w.-][:/%])[^\s:/@]+(?=@)/g)].map(([password]) => password);
  const pieces = words.flatMap((word) => (isSecret('', word) ? word.split(/[:/@=?%#]/) : []));
  const afterOptions = [...value.matchAll(/(?:^|\s)(-[\w-]+)\s+(?=["']?([^\s"']+))/g)].flatMap(
    ([, option = '', word = '']) => (isSecretName(option) ? word : []),
  );
  const odd = [...words, ...pieces].filter((word) => word.length >= minWordLength && !plainWord.test(word));
  return [
    ...value.split('\n').map((line) => line.trim()),
    ...assigned,
    ...passwords,
    ...logins,
    ...afterOptions,
    ...odd,
  ].filter((secret) => secret.length >= minSecretLength);
}

/**
 * Returns the line of an agent's output that best explains its exit, or an empty string if it wrote nothing. The output
 * is untrusted: the line is shortened, its control characters are replaced, and parameter values are redacted.
 */
export function agentMessage(
  stderr: string,
  stdout: string,
  parameters: Readonly<Record<string, string>> = {},
): string {
  for (const output of [stderr, stdout]) {
    const lines = output.split('\n').filter((line) => line.replace(prefix, '').trim() !== '');
    for (const preference of preferences) {
      const line = lines.findLast((candidate) => preference.test(candidate));
      if (line !== undefined) return clean(withoutValues(line.replace(prefix, ''), parameters));
    }
  }
  return '';
}

function clean(line: string): string {
  const text = line.replace(/\p{C}/gu, ' ').trim();
  return text.length <= maxMessageLength ? text : `${text.slice(0, maxMessageLength - 3)}...`;
}
