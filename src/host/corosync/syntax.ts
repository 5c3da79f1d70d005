/**
 * The syntax of corosync.conf: sections and settings, each with its own lines. An edit replaces the text of some of
 * them, and preserves every byte of the others. This parser accepts exactly what corosync's does (exec/coroparse.c).
 */

import { HoldfastError } from '../../core/errors.js';
import { problem } from '../../core/problem.js';

/** One line, with its line break. */
export interface Line {
  readonly text: string;
}

export interface Setting extends Line {
  /** Includes the names of the enclosing sections, such as `totem.cluster_name`. */
  readonly path: string;
  readonly value: string;
}

/** The file itself is a section, too, with an empty path and empty lines around it. */
export interface Section {
  readonly path: string;
  readonly opening: Line;
  readonly parts: (Section | Setting | Line)[];
  closing: Line;
}

/** Replacement text for some parts of a file. */
export type Changes = ReadonlyMap<Section | Line, string>;

// ---- bytes ----

/**
 * Corosync accepts any bytes in comments and values, so a file that is not UTF-8 is not decoded. Each non-ASCII byte
 * becomes a lone surrogate, which cannot occur in valid text, and `encodeConf` turns it back into that byte.
 */
export function decodeConf(bytes: Buffer): string {
  const text = bytes.toString('utf8');
  if (Buffer.from(text).equals(bytes)) return text;
  return bytes.toString('latin1').replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(0xdc00 + byte.charCodeAt(0)));
}

export function encodeConf(text: string): Buffer {
  // latin1 encodes the low eight bits of each character.
  const parts = text.split(/([\udc80-\udcff]+)/u);
  return Buffer.concat(parts.map((part, i) => Buffer.from(part, i % 2 === 0 ? 'utf8' : 'latin1')));
}

// ---- structure ----

/** The longest line that corosync reads, in bytes without the line break. */
const maxLineBytes = 510;
/** Leading and trailing spaces, tabs and Latin-1 no-break spaces. Corosync treats nothing else as white space. */
const inBlanks = /^[ \t\udca0]*(.*?)[ \t\udca0]*$/su;
const keyPattern = /^[\w.:/-]+$/;

/** @throws HF_COROSYNC */
export function parseSections(text: string): Section {
  const file: Section = { path: '', opening: { text: '' }, parts: [], closing: { text: '' } };
  // If it begins with a comment, it would otherwise seem empty.
  if (/^[^\n\r]*\r[^\n]+\n?$/.test(text) && text.includes('{')) throw withCarriageReturns();
  const open = [file];
  for (const [index, line] of (text.match(/[^\n]*\n|[^\n]+$/g) ?? []).entries()) {
    const inner = open.at(-1) ?? file;
    const part = parseLine(line, inner, index + 1);
    if (part === 'end') {
      if (inner === file) throw unreadable(`line ${index + 1} closes a section that was never opened`);
      inner.closing = { text: line };
      open.pop();
      continue;
    }
    inner.parts.push(part);
    if ('parts' in part) open.push(part);
  }
  const unended = open[1];
  if (unended !== undefined) throw unreadable(`the section ${unended.path} is not closed`);
  return file;
}

function parseLine(text: string, { path }: Section, number: number): Section | Setting | Line | 'end' {
  if (encodeConf(text.replace(/\n$/, '')).length > maxLineBytes)
    throw badLine(text, number, `is longer than ${maxLineBytes} bytes`);
  const content = trim(text.replace(/\r?\n$|\r$/, ''));
  if (content === '' || content.startsWith('#')) return { text };
  // A brace takes precedence over a colon, wherever it is on the line.
  const brace = content.indexOf('{');
  const colon = content.indexOf(':');
  const name = trim(content.slice(0, brace < 0 ? Math.max(0, colon) : brace)).replace(/[ \t:]+$/, '');
  const inner = path === '' ? name : `${path}.${name}`;
  if (brace >= 0) {
    if (name !== '' && brace === content.length - 1) {
      return { path: inner, opening: { text }, parts: [], closing: { text: '' } };
    }
    throw badLine(text, number, 'must have the name of a section before the brace, and nothing after it');
  }
  if (colon >= 0 && name !== '' && keyPattern.test(inner)) {
    return { text, path: inner, value: trim(content.slice(colon + 1)) };
  }
  if (content === '}') return 'end';
  throw badLine(text, number, 'is neither a section nor a setting');
}

/** What cannot be seen in an editor is the more likely cause, and the harder one to find. */
function badLine(text: string, number: number, fault: string): HoldfastError {
  if (/\r[^\r\n]/.test(text)) return withCarriageReturns();
  const remedy = /(?! )[\p{Z}\p{Cf}]/u.test(text)
    ? 'remove the invisible character in it, such as a no-break space'
    : undefined;
  return unreadable(`line ${number} ${fault}`, remedy);
}

function withCarriageReturns(): HoldfastError {
  return unreadable('it has lines that end with CR alone', 'save it with LF as the line ending');
}

function trim(text: string): string {
  return inBlanks.exec(text)?.[1] ?? '';
}

export function unreadable(why: string, remedy = 'correct it'): HoldfastError {
  return new HoldfastError('HF_COROSYNC', problem(`corosync.conf cannot be read: ${why}`, remedy));
}

/** Returns all sections with this path, however they are nested. */
export function sectionsIn(section: Section, path: string): Section[] {
  const inner = section.parts.filter((part) => 'parts' in part);
  return inner.flatMap((each) => [...(each.path === path ? [each] : []), ...sectionsIn(each, path)]);
}

/** Returns all settings with this path, wherever they are. Corosync uses the last one. */
export function settingsIn({ parts }: Section, path: string): Setting[] {
  return parts.flatMap((part) => {
    if ('parts' in part) return settingsIn(part, path);
    return 'path' in part && part.path === path ? [part] : [];
  });
}

// ---- changes ----

/** Returns the text of a part, with the given changes. */
export function write(part: Section | Line, changes: Changes): string {
  const changed = changes.get(part);
  if (changed !== undefined) return changed;
  if ('text' in part) return part.text;
  return [part.opening, ...part.parts, part.closing].map((each) => write(each, changes)).join('');
}

/** Returns the white space before a line. */
export function indentOf({ text }: Line): string {
  return /^[ \t]*/.exec(text)?.[0] ?? '';
}

/** Returns the line break after a line; empty for the last line of a file that does not end with one. */
export function breakOf({ text }: Line): string {
  return /\r?\n$/.exec(text)?.[0] ?? '';
}
