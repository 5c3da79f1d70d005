/**
 * The syntax of names, and how names are compared and listed. The log, the messages, the status socket and the file
 * readers all validate names here.
 */

/** A resource: its type, a colon, and its own name. */
export const sidPattern = /^[a-z][a-z0-9]*:[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;

/** Describes `sidPattern`. It follows the name of a field, or the invalid name. */
export const sidRule =
  'must be written TYPE:NAME, such as ocf:web, with up to 64 letters, digits, "_", "." and "-" in the name, which begins with a letter or digit';

/** The name of a resource without its type, such as `web` for `ocf:web`. */
export const bareNamePattern = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;

/** Returns the type of a resource, such as `vm`; empty if the sid has none. */
export function typeOf(sid: string): string {
  return sid.slice(0, Math.max(0, sid.indexOf(':')));
}

/** A parameter of a resource agent. */
export const parameterNamePattern = /^[A-Za-z_][A-Za-z0-9_-]{0,63}$/;

/** They say what a name in `--unset` means. No name of a parameter or setting contains a dot. */
export const unsetPrefixes = { setting: 'setting.', parameter: 'param.' } as const;

/**
 * A node, as corosync.conf names it: any text without whitespace. A node without a name there is called by its address,
 * such as `fd77::2`. A node that is no longer listed is called `node id 3`.
 */
export const nodeNamePattern = /^(?:node id \d{1,10}|[^\p{C}\p{Z}/{}]{1,256})$/u;

/**
 * A node, as groups and rules in the log name it. Agents refuse a log that has any other name there, so no release may
 * allow more.
 */
export const loggedNodeNamePattern = /^[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,254}[A-Za-z0-9])?$/;

/** Returns a node's name for the log, with other characters escaped: `x_fd77_3A_3A2_x` is `fd77::2`. */
export function loggedNodeName(name: string): string {
  return loggedNodeNamePattern.test(name) ? name : escaped(name);
}

/** The inverse of `loggedNodeName`. */
export function nodeNameInLog(logged: string): string {
  const [, text] = /^x_(.+)_x$/.exec(logged) ?? [];
  if (text === undefined) return logged;
  try {
    const name = decodeURIComponent(text.replaceAll('_', '%'));
    return loggedNodeName(name) === logged ? name : logged;
  } catch {
    return logged;
  }
}

function escaped(name: string): string {
  const inHex = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
  const text = encodeURIComponent(name).replace(/[_!~*'()]/g, inHex);
  return `x_${text.replaceAll('%', '_')}_x`;
}

const identifierPattern = /^[A-Za-z][A-Za-z0-9_.-]{0,63}$/;

/** Describes what `isIdentifier` accepts. */
export const identifierRule = 'must consist of up to 64 letters, digits, "_", "." and "-", and begin with a letter';

/**
 * Checks the name of a group or a rule. Groups and rules are keys of plain objects, so names that every object
 * inherits, such as `constructor`, are not allowed: a lookup would find them although they were never defined.
 */
export function isIdentifier(name: string): boolean {
  return identifierPattern.test(name) && !(name in {});
}

/** The URL of a notification channel. */
export function isWebhook(url: string): boolean {
  return /^https?:\/\/[\x21-\x7e]+$/.test(url) && URL.canParse(url);
}

/** Longer names are not compared. */
const maxComparedLength = 128;
/** More edits than this are not a typo. The limit also keeps the search among thousands of names short. */
const maxEdits = 4;

/**
 * Returns the known name that the user most likely meant, or undefined if none is close. Close means at most one edit
 * per three characters, and at most four, ignoring case. Among equally close names, one of the same length wins,
 * because a wrong character is a more likely mistake than a missing one; after that, the earlier one.
 */
export function nearestName(name: string, known: Iterable<string>): string | undefined {
  if (name.length === 0 || name.length > maxComparedLength) return undefined;
  const wanted = name.toLowerCase();
  let best: string | undefined;
  let bestCloseness = Number.POSITIVE_INFINITY;
  for (const candidate of known) {
    if (candidate.length > maxComparedLength) continue;
    const longest = Math.max(name.length, candidate.length);
    const allowed = Math.min(maxEdits, bestCloseness, Math.max(1, Math.floor(longest / 3)), candidate.length - 1);
    const edits = editDistance(wanted, candidate.toLowerCase(), Math.floor(allowed));
    const closeness = edits + (candidate.length === name.length ? 0 : 0.5);
    if (closeness < bestCloseness) {
      best = candidate;
      bestCloseness = closeness;
    }
  }
  return best;
}

/**
 * Counts the insertions, deletions, substitutions and swaps of neighbours that turn `a` into `b` (optimal string
 * alignment distance). Returns infinity if there are more than `limit`. The table is only filled near its diagonal, as
 * `limit` edits lead no further away from it.
 */
function editDistance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) > limit) return Number.POSITIVE_INFINITY;
  let same = 0;
  while (same < a.length && a[same] === b[same]) same++;
  const [from, to] = [a.slice(same), b.slice(same)];
  const tooMany = limit + 1;
  let before = new Uint8Array(0);
  let row = new Uint8Array(to.length + 1).map((_, j) => Math.min(j, tooMany));
  for (let i = 1; i <= from.length; i++) {
    const next = new Uint8Array(to.length + 1).fill(tooMany);
    next[0] = Math.min(i, tooMany);
    let least = next[0];
    for (let j = Math.max(1, i - limit); j <= Math.min(to.length, i + limit); j++) {
      const substitute = (row[j - 1] ?? 0) + (from[i - 1] === to[j - 1] ? 0 : 1);
      const swapped = i > 1 && j > 1 && from[i - 1] === to[j - 2] && from[i - 2] === to[j - 1];
      const swap = swapped ? (before[j - 2] ?? 0) + 1 : tooMany;
      const edits = Math.min(substitute, swap, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1, tooMany);
      next[j] = edits;
      least = Math.min(least, edits);
    }
    if (least === tooMany) return Number.POSITIVE_INFINITY;
    before = row;
    row = next;
  }
  const edits = row[to.length] ?? tooMany;
  return edits === tooMany ? Number.POSITIVE_INFINITY : edits;
}

/** Compares texts by code units, which gives the same order in every locale. */
export function compareText(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

export function sortedUnique(texts: readonly string[]): string[] {
  return [...new Set(texts)].sort(compareText);
}

export const maxListed = 4;

/** Sorts by type, and then numbers by value before everything else alphabetically: `vm:101` comes before `vm:1000`. */
export function compareSids(a: string, b: string): number {
  const nameAt = a.indexOf(':') + 1;
  if (!b.startsWith(a.slice(0, nameAt))) return compareText(a, b);
  const numberOf = (sid: string): number => {
    const number = Number(sid.slice(nameAt));
    return Number.isFinite(number) ? number : Number.MAX_VALUE;
  };
  return Math.sign(numberOf(a) - numberOf(b)) || compareText(a, b);
}
