/** Changes the names and addresses in corosync.conf, and finds a way between two files that corosync can reload. */

import { HoldfastError } from '../../core/errors.js';
import { type CorosyncConf, interfacesOf, linksOf, maxLinks, nodeSections, parseConf, transportOf } from './conf.js';
import { breakOf, indentOf, type Line, parseSections, type Section, sectionsIn, settingsIn, write } from './syntax.js';

/** The addresses of all nodes, in the order of the file, for each link number. */
export type Links = ReadonlyMap<number, readonly string[]>;

/** @throws HF_CONFLICT unless corosync can change its links while it runs */
export function linksIn({ text, nodes }: CorosyncConf): Links {
  const file = parseSections(text);
  const numbers = nodeSections(file).map(linksOf);
  if (transportOf(file) !== 'knet' || numbers.some((each) => each.join() !== numbers[0]?.join())) {
    const cause =
      'corosync.conf does not use knet with the same links on all nodes, so corosync cannot change them while it runs';
    throw new HoldfastError('HF_CONFLICT', `${cause}: run 'holdfast disarm', and edit it on all nodes`);
  }
  return new Map((numbers[0] ?? []).map((link, at) => [link, nodes.map(({ addresses }) => addresses[at] ?? '')]));
}

/** Sets keys of each node. Null removes one, and an absent one stays. */
export function withNodeKeys(
  { text }: CorosyncConf,
  keysOf: (at: number) => ReadonlyMap<string, string | null>,
): CorosyncConf {
  const file = parseSections(text);
  const changes = new Map<Section | Line, string>();
  for (const [at, sections] of nodeSections(file).entries()) {
    const all = (key: string) => sections.flatMap((section) => settingsIn(section, `nodelist.node.${key}`));
    const last = sections.at(-1);
    const example = last?.parts.find((part) => 'value' in part);
    for (const [key, value] of keysOf(at)) {
      const lineLike = (line: Line): string =>
        value === null ? '' : `${indentOf(line)}${key}: ${value}${breakOf(line)}`;
      for (const setting of all(key)) if (setting.value !== value) changes.set(setting, lineLike(setting));
      if (all(key).length > 0 || last === undefined || example === undefined) continue;
      const before = changes.get(last.closing)?.slice(0, -last.closing.text.length) ?? '';
      changes.set(last.closing, before + lineLike(example) + last.closing.text);
    }
  }
  return parseConf(write(file, changes));
}

export function withName(conf: CorosyncConf, nodeId: number, name: string): CorosyncConf {
  const renamed = withNodeKeys(conf, (at) => new Map(conf.nodes[at]?.nodeId === nodeId ? [['name', name]] : []));
  // The node ids may have come from a DNS lookup.
  return { ...renamed, nodes: conf.nodes.map((node) => (node.nodeId === nodeId ? { ...node, name } : node)) };
}

/** A node without a name is called by its first address, so it gets that name, which rules may refer to. */
export function withLinks(conf: CorosyncConf, links: Links): CorosyncConf {
  return withNodeKeys(conf, (at) => {
    const addresses = Array.from(
      { length: maxLinks },
      (_, link) => [`ring${link}_addr`, links.get(link)?.[at] ?? null] as const,
    );
    return new Map([['name', conf.nodes[at]?.name ?? null], ...addresses]);
  });
}

/**
 * Returns the file for a step from `start` to `target` that has these links. Corosync takes an `interface` section for a link
 * that all nodes lack, so the section goes and returns with its link.
 */
export function stepBetween(start: CorosyncConf, target: CorosyncConf, links: Links): CorosyncConf {
  const file = parseSections(withLinks(start, links).text);
  const present = linksIn(start);
  const changes = new Map<Section | Line, string>();
  for (const link of present.keys())
    if (!links.has(link)) for (const section of interfacesOf(file, link)) changes.set(section, '');
  const returning = [...links.keys()].filter((link) => !present.has(link));
  const sections = returning.flatMap((link) => interfacesOf(parseSections(target.text), link));
  const end = sectionsIn(file, 'totem').at(-1)?.closing;
  if (end !== undefined) changes.set(end, sections.map((section) => write(section, new Map())).join('') + end.text);
  return parseConf(write(file, changes));
}

const pacingNote = "# Only while the key changes. 'holdfast cluster sync' removes this and the next line.";
const pacingLines = new RegExp(`^[ \\t]*${pacingNote}\\r?\\n[ \\t]*window_size: 1\\r?\\n`, 'gm');

/**
 * Returns the file with which corosync can reload another key without splitting the ring.
 *
 * No node waits for the others: it uses the new key when its own first message after the reload is delivered, and forgets
 * the old key with its second (exec/cfg.c). A node that is still reloading cannot read the first, falls behind, and is no
 * longer understood. With one message per rotation of the token, the nodes take turns, so all have loaded the key before one
 * uses it, and all use it before one forgets the old key.
 */
export function withPacing(conf: CorosyncConf): CorosyncConf {
  const file = parseSections(withoutPacing(conf).text);
  // Corosync uses the last setting, so one of the operator's can stay.
  const totem = sectionsIn(file, 'totem').at(-1);
  if (totem === undefined) return conf;
  const { opening, closing } = totem;
  const lines = [pacingNote, 'window_size: 1'].map((line) => `${indentOf(opening)}  ${line}${breakOf(opening)}`);
  return { ...conf, text: write(file, new Map([[closing, lines.join('') + closing.text]])) };
}

export function withoutPacing(conf: CorosyncConf): CorosyncConf {
  return { ...conf, text: conf.text.replace(pacingLines, '') };
}

export function freeLink(...all: readonly Links[]): number {
  const free = Array.from({ length: maxLinks }, (_, link) => link).find((link) =>
    all.every((links) => !links.has(link)),
  );
  if (free !== undefined) return free;
  throw new HoldfastError('HF_CONFLICT', `corosync has no more than ${maxLinks} links: remove one from corosync.conf`);
}

export interface LinkStep {
  readonly links: Links;
  /** They have to connect all nodes before the next step. */
  readonly added: readonly number[];
}

/**
 * Corosync cannot change the addresses of a link, but it can add and remove links. So a link is removed and added again,
 * while another one carries the traffic. If there is none, a temporary link has the new addresses meanwhile.
 * @param working the present links that connect all nodes
 */
export function linkSteps(from: Links, to: Links, working: readonly number[]): LinkStep[] {
  const changed = [...to.keys()].filter((link) => from.has(link) && from.get(link)?.join() !== to.get(link)?.join());
  const fresh = new Map([...to].filter(([link]) => !from.has(link)));
  const [first] = changed;
  if (first !== undefined && fresh.size === 0 && working.every((link) => changed.includes(link)))
    fresh.set(freeLink(from, to), to.get(first) ?? []);
  const widest = new Map([...from, ...fresh]);
  const steps: LinkStep[] = fresh.size === 0 ? [] : [{ links: widest, added: [...fresh.keys()] }];
  if (first !== undefined) {
    steps.push({ links: new Map([...widest].filter(([link]) => !changed.includes(link))), added: [] });
    steps.push({ links: new Map([...widest, ...to]), added: changed });
  }
  return widest.size > to.size ? [...steps, { links: to, added: [] }] : steps;
}
