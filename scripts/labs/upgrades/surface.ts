/**
 * Lists the names that the scripts of users rely on. It reads any built checkout, so that the last release and this one
 * are measured alike. If something that it reads moves, look in the new place only: releases are recorded once.
 */

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Command } from 'commander';
import { root } from '../command.js';
import { run } from '../host.js';
import { lastRelease } from './releases.js';

export const surfaceFile = join(root, 'test/fixtures/releases', lastRelease, 'surface.txt');

/** Where the names are, such as `options of holdfast add`, and the names. A place may occur more than once. */
type Entry = readonly [place: string, names: readonly string[]];

/** Returns sorted lines of the form `PLACE: NAME NAME...`. */
export async function surfaceOf(checkout: string): Promise<string> {
  const built = join(checkout, 'dist/src');
  const places = new Map<string, string[]>();
  for (const read of [commands, codes, routes, answers, settings, events, metrics]) {
    for (const [place, names] of await read(built)) places.set(place, [...(places.get(place) ?? []), ...names]);
  }
  const lineOf = ([place, names]: Entry): string => `${place}: ${[...new Set(names)].sort().join(' ')}\n`;
  return [...places]
    .filter(([, names]) => names.length > 0)
    .map(lineOf)
    .sort()
    .join('');
}

/** Returns `PLACE: NAME` for each name. */
export function namesIn(surface: string): string[] {
  const lines = [...surface.matchAll(/^(.*?): (.*)$/gm)];
  return lines.flatMap(([, place, names = '']) => names.split(' ').map((name) => `${place}: ${name}`));
}

const load = <Module>(built: string, file: string): Promise<Module> => import(pathToFileURL(join(built, file)).href);

/** The code of a release cannot be changed, so a copy of the module exports what it keeps to itself. */
async function loadPrivate<Module>(built: string, file: string, names: readonly (keyof Module)[]): Promise<Module> {
  const copy = `${file}.${process.pid}.mjs`;
  writeFileSync(join(built, copy), `${readFileSync(join(built, file), 'utf8')}\nexport { ${names.join(', ')} };\n`);
  return load<Module>(built, copy).finally(() => rmSync(join(built, copy)));
}

// ---- the command line ----

async function commands(built: string): Promise<Entry[]> {
  const { addAllCommands } = await load<typeof import('../../../src/cli/program.js')>(built, 'cli/program.js');
  const { createProgram } = await loadPrivate<{
    createProgram(add: typeof addAllCommands, name: string): Command;
  }>(built, 'cli/kit/run.js', ['createProgram']);
  const usage = await run(process.execPath, [join(built, 'daemon/holdfastd.js'), '--help']);
  return [
    ...entriesBelow(createProgram(addAllCommands, 'holdfast'), 'holdfast'),
    ['options of holdfastd', usage.match(/--[a-z-]+/g) ?? []],
  ];
}

/** An alias counts as a command, so a command may be renamed if it keeps its old name. Hidden ones count too. */
function entriesBelow(command: Command, words: string): Entry[] {
  const children = command.commands.flatMap((child) =>
    [child.name(), ...child.aliases()].map((name) => ({ name, child })),
  );
  return [
    [`commands of ${words}`, children.map(({ name }) => name)],
    [`options of ${words}`, command.options.flatMap(({ short, long }) => [short ?? [], long ?? []].flat())],
    [`words after ${words}`, command.registeredArguments.flatMap(({ argChoices }) => argChoices ?? [])],
    ...command.options.map(({ long, argChoices }): Entry => [`words after ${words} ${long}`, argChoices ?? []]),
    ...children.flatMap(({ name, child }) => entriesBelow(child, `${words} ${name}`)),
  ];
}

async function codes(built: string): Promise<Entry[]> {
  const { errorCodes } = await load<typeof import('../../../src/core/errors.js')>(built, 'core/errors.js');
  const output = await load<typeof import('../../../src/cli/kit/output.js')>(built, 'cli/kit/output.js');
  const names = Object.keys(errorCodes) as (keyof typeof errorCodes)[];
  return [
    ['exit codes', Object.values(output.exitCodes).map(String)],
    ...names.map((code): Entry => [`error codes with exit code ${output.exitCodeOf(code)}`, [code]]),
  ];
}

// ---- the socket ----

interface Schema {
  readonly $ref?: string;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Schemas;
  readonly additionalProperties?: Schema | boolean;
}
type Schemas = Readonly<Record<string, Schema>>;

interface Operation {
  readonly parameters: readonly { readonly name: string; readonly in: string }[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: Schema }>> };
}

async function routes(built: string): Promise<Entry[]> {
  const table = await load<typeof import('../../../src/api/route-table.js')>(built, 'api/route-table.js');
  const { openApiDocument } = await load<typeof import('../../../src/api/openapi.js')>(built, 'api/openapi.js');
  const paths = openApiDocument(table.routes).paths as Record<string, Record<string, Operation>>;
  return Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, { parameters, requestBody }]): Entry[] => [
      [`route ${path}`, [method]],
      [`query of ${method} ${path}`, parameters.flatMap((each) => (each.in === 'query' ? each.name : []))],
      ...fieldsOf(requestBody?.content['application/json']?.schema ?? {}, `request ${method} ${path} `, {}),
    ]),
  );
}

async function answers(built: string): Promise<Entry[]> {
  const text = readFileSync(join(built, '../bundle/bin/answer-schemas.json'), 'utf8');
  const { schemas, ...tables } = JSON.parse(text) as Record<'reads' | 'acts' | 'others' | 'schemas', Schemas>;
  const prefixes = { reads: 'answer get', acts: 'answer post', others: 'answer' };
  return (['reads', 'acts', 'others'] as const).flatMap((kind) =>
    Object.entries(tables[kind]).flatMap(([path, schema]) => fieldsOf(schema, `${prefixes[kind]} ${path} `, schemas)),
  );
}

/** A field is known by its path, as jq writes it, because the types may be renamed. */
function fieldsOf(schema: Schema, path: string, named: Schemas): Entry[] {
  const { $ref, anyOf = [], oneOf = [], items, properties = {}, additionalProperties } = schema;
  if ($ref !== undefined) {
    // A type that contains itself is followed once.
    const { [$ref.slice($ref.lastIndexOf('/') + 1)]: target = {}, ...others } = named;
    return fieldsOf(target, path, others);
  }
  const element = items ?? additionalProperties;
  return [
    [path.trimEnd(), Object.keys(properties)],
    ...Object.entries(properties).flatMap(([name, each]) => fieldsOf(each, `${path}.${name}`, named)),
    ...[...anyOf, ...oneOf].flatMap((each) => fieldsOf(each, path, named)),
    ...(typeof element === 'object' ? fieldsOf(element, `${path}[]`, named) : []),
  ];
}

// ---- settings and monitoring ----

async function settings(built: string): Promise<Entry[]> {
  const { tables, formerKeys } = await loadPrivate<{ tables: Record<string, object>; formerKeys: object }>(
    built,
    'host/config.js',
    ['tables', 'formerKeys'],
  );
  const { optionNames } = await load<{ optionNames: readonly string[] }>(built, 'proxmox/formats/datacenter.js');
  return [
    ['cluster options', optionNames],
    ['keys of holdfast.conf []', Object.keys(formerKeys)],
    ...Object.entries(tables).map(([name, keys]): Entry => [`keys of holdfast.conf [${name}]`, Object.keys(keys)]),
  ];
}

/** An event is a literal in notify/, or comes from the table of warnings. */
async function events(built: string): Promise<Entry[]> {
  // The source, because the output of a deleted file may still be there.
  const folder = join(built, '../../src/notify');
  const text = readdirSync(folder).map((file) => readFileSync(join(folder, file), 'utf8'));
  const literals = text.join('').match(/(?<=\bevent: ')[a-z-]+/g) ?? [];
  const { rows } = await load<typeof import('../../../src/status/warnings/warnings.js')>(
    built,
    'status/warnings/warnings.js',
  );
  const ofWarnings = rows.flatMap(([code, { notify }]) => (typeof notify === 'string' ? [] : (notify.event ?? code)));
  return [['notification events', [...literals, ...ofWarnings]]];
}

async function metrics(built: string): Promise<Entry[]> {
  type Row = readonly [name: string, help: string, read: unknown, label?: string];
  const table = await loadPrivate<{ metrics: readonly Row[] }>(built, 'api/metrics.js', ['metrics']);
  return table.metrics.map(([name, , , label]) => [`metric ${name}`, [`{${label ?? ''}}`]]);
}
