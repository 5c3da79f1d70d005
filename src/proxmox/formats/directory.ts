/** Reads the HA configuration of Proxmox VE from a directory such as /etc/pve. */

import { closeSync, constants, fstatSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { decodeLeniently } from '../../core/decoding.js';
import { HoldfastError } from '../../core/errors.js';
import { aboutFenceDevices, type DatacenterFile, parseDatacenter } from './datacenter.js';
import {
  type GroupsFile,
  parseGroups,
  parseResources,
  parseRules,
  type ResourcesFile,
  type RulesFile,
} from './ha-files.js';
import { linesOf, type Note } from './sections.js';

export interface PveFiles {
  readonly groups: GroupsFile;
  readonly resources: ResourcesFile;
  readonly rules: RulesFile;
  readonly datacenter: DatacenterFile;
  /** The names of the files relative to the directory, such as ha/groups.cfg. */
  readonly names: Readonly<Record<'groups' | 'resources' | 'rules' | 'datacenter', string>>;
  /** Notes on the files that are not imported. */
  readonly notes: readonly Note[];
}

/** @throws HoldfastError HF_ARGUMENT if the directory has none of the files, or if one of them is not text */
export function readPveFiles(directory: string): PveFiles {
  const resources = readOne(directory, 'resources.cfg');
  const groups = readOne(directory, 'groups.cfg');
  const rules = readOne(directory, 'rules.cfg');
  const datacenter = readOne(directory, 'datacenter.cfg');
  const fence = readOne(directory, 'fence.cfg');
  const files = [resources, groups, rules, datacenter, fence];
  if (files.every((file) => !file.found)) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      `neither ${directory} nor its subdirectory ha has a resources.cfg, groups.cfg, rules.cfg or datacenter.cfg: name the directory with the configuration of Proxmox VE, such as /etc/pve`,
    );
  }
  const notes = otherFiles(directory, new Set(files.map(({ name }) => name)));
  if (linesOf(fence.text).some(({ content }) => content !== '')) notes.push(ignored(fence.name, aboutFenceDevices));
  return {
    groups: parseGroups(groups.text, groups.name),
    resources: parseResources(resources.text, resources.name),
    rules: parseRules(rules.text, rules.name),
    datacenter: parseDatacenter(datacenter.text, datacenter.name),
    names: { groups: groups.name, resources: resources.name, rules: rules.name, datacenter: datacenter.name },
    notes,
  };
}

interface ReadFile {
  readonly name: string;
  readonly text: string;
  readonly found: boolean;
}

/** Reads a file from the directory, or from `ha` in it, as in /etc/pve. A missing file counts as empty. */
function readOne(directory: string, file: string): ReadFile {
  const names = [file, join('ha', file)];
  const [found, second] = names.flatMap((name) => {
    const text = unlessMissing(join(directory, name), readText);
    return text === null ? [] : [{ name, text, found: true }];
  });
  if (second === undefined) return found ?? { name: file, text: '', found: false };
  throw new HoldfastError(
    'HF_ARGUMENT',
    `${directory} has both ${names.join(' and ')}: remove the one that is not used`,
  );
}

/** Returns a note for each other configuration file of the HA manager. Later versions may have more of them. */
function otherFiles(directory: string, known: ReadonlySet<string>): Note[] {
  const inHa = unlessMissing(join(directory, 'ha'), (path) => readdirSync(path).map((name) => join('ha', name)));
  const names = inHa ?? unlessMissing(directory, (path) => readdirSync(path)) ?? [];
  return names
    .filter((name) => name.endsWith('.cfg') && !known.has(name))
    .sort()
    .map((name) => ignored(name, 'Holdfast does not know this file, and imports nothing from it'));
}

function ignored(file: string, text: string): Note {
  return { file, line: 0, kind: 'ignored', text };
}

/** Proxmox VE cannot store larger ones. */
const maxFileBytes = 1024 * 1024;

function readText(path: string): string {
  // Without O_NONBLOCK, opening a named pipe would block.
  const descriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const stat = fstatSync(descriptor);
    if (!stat.isFile()) throw new HoldfastError('HF_ARGUMENT', `${path} is not a file: put one there, or remove it`);
    if (stat.size > maxFileBytes) {
      throw new HoldfastError(
        'HF_ARGUMENT',
        `${path} is larger than ${maxFileBytes} bytes: check that it is the right file`,
      );
    }
    const bytes = readFileSync(descriptor);
    const text = commented.has(basename(path)) ? decodeLines(bytes) : decodeLeniently(bytes);
    const wrong = text.search(/[\0\uFFFD]/);
    if (wrong < 0) return text;
    const line = text.slice(0, wrong).split('\n').length;
    throw new HoldfastError('HF_ARGUMENT', `${path}:${line} is not UTF-8 text: save the file as UTF-8`);
  } finally {
    closeSync(descriptor);
  }
}

/** The files with comments that Proxmox VE does not encode. */
const commented: ReadonlySet<string> = new Set(['resources.cfg', 'groups.cfg']);

/**
 * Proxmox VE writes a comment as Latin-1 if it was typed in its web interface, and as UTF-8 if it was typed in a
 * terminal.
 */
export function decodeLines(bytes: Buffer): string {
  const decode = (line: string): string => {
    const text = decodeLeniently(Buffer.from(line, 'latin1'));
    return text.includes('\uFFFD') ? line : text;
  };
  return bytes.toString('latin1').split('\n').map(decode).join('\n');
}

/** Returns null if the path does not exist. */
function unlessMissing<Result>(path: string, read: (path: string) => Result): Result | null {
  try {
    return read(path);
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    if (code === 'ENOENT' || code === 'ENOTDIR') return null;
    throw new HoldfastError('HF_ARGUMENT', `${path} cannot be read (${code}): check the file and its permissions`);
  }
}
