/** Writes a configuration as TOML for people and for diffs: one key per line, and XML as it is. */

import { stringify } from 'smol-toml';
import {
  type ConfigurationDocument,
  type Path,
  pathText,
  type Table,
  type Value,
} from '../../control/configuration/document.js';
import { withEscapedControls } from '../kit/output.js';
import { announcement, heading, lastLine } from './truncation.js';

/** @param marksEnd false for a store from before cluster version 4, which is exported as its release did */
export function configurationText(document: ConfigurationDocument, marksEnd = true): string {
  const { format, options, notify, ...sections } = document;
  const tables = Object.entries(sections).flatMap(([section, items]) =>
    Object.entries(items).map(([name, table]) => tableText([section, name], table)),
  );
  return [
    [heading, ...(marksEnd ? [announcement] : []), `format = ${format}`].join('\n'),
    tableText(['options'], options),
    ...(Object.keys(notify).length === 0 ? [] : [tableText(['notify'], notify)]),
    ...tables,
    ...(marksEnd ? [lastLine] : []),
  ].join('\n\n');
}

export function secretsText(secrets: Readonly<Record<string, string>>): string {
  const heading = "# Secrets of a Holdfast cluster, for 'holdfast apply --secrets'. Do not commit this file.";
  return `${[heading, ...linesOf([], secrets)].join('\n')}\n`;
}

function tableText(path: Path, table: Table): string {
  return [`[${pathText(path)}]`, ...linesOf([], table)].join('\n');
}

function linesOf(prefix: Path, table: Table): string[] {
  return Object.entries(table).flatMap(([key, value]) =>
    isNested(value) ? linesOf([...prefix, key], value) : `${pathText([...prefix, key])} = ${valueText(value)}`,
  );
}

function isNested(value: Value): value is Readonly<Record<string, string>> {
  return typeof value === 'object' && !Array.isArray(value);
}

export function valueText(value: Value): string {
  if (Array.isArray(value)) return `[${value.map(scalarText).join(', ')}]`;
  const isBlock = typeof value === 'string' && value.endsWith('\n') && !/'''|[^\P{C}\n\t]|[\p{Zl}\p{Zp}]/u.test(value);
  return isBlock ? `'''\n${value}'''` : scalarText(value);
}

function scalarText(value: Value): string {
  return withEscapedControls(stringify({ v: value }).slice('v = '.length).trimEnd());
}
