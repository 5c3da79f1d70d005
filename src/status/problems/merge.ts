/** Makes one problem of all parts that have the same cause. */

import { capitalized } from '../../core/text.js';
import type { Row } from '../warnings/row.js';
import type { ClusterProblem, ProblemPart } from './cluster-problem.js';
import { titleOf } from './title.js';

export type KnownRows = Readonly<Record<string, Pick<Row, 'title' | 'explains'> | undefined>>;

const levels = ['problem', 'warning', 'note'] as const;
/** Of each kind of sentence. More would hide the next problem. */
const maxSentences = 5;

export function merged(parts: readonly ProblemPart[], rows: KnownRows): ClusterProblem[] {
  const templateOf = (part: ProblemPart): string => (!part.hasOwnTitle && rows[part.code]?.title) || part.title;
  const explainers = parts.flatMap((part) => {
    const codes = part.explainsNothing ? undefined : rows[part.code]?.explains;
    return codes === undefined ? [] : { part, codes, sids: new Set(part.resources) };
  });
  const rootOf = (part: ProblemPart): ProblemPart => {
    const cause = part.isCause
      ? undefined
      : explainers.find((each) => each.codes.includes(part.code) && overlap(each, part));
    return cause === undefined ? part : rootOf(cause.part);
  };
  const groups = new Map<string, { readonly root: ProblemPart; readonly parts: ProblemPart[] }>();
  for (const part of parts) {
    const root = rootOf(part);
    const template = templateOf(root);
    const id = [root.code, (root.hasOwnTitle || !root.code) && template, template.includes('{node}') && root.node]
      .filter(Boolean)
      .join(' ');
    const group = groups.get(id) ?? { root, parts: [] };
    groups.set(id, group);
    group.parts.push(part);
  }
  const all = [...groups].map(([id, group]) => problemOf(id, templateOf(group.root), group.root, group.parts));
  return levels.flatMap((wanted) => all.filter(({ level }) => level === wanted));
}

/** A part that names nothing is about the whole cluster. */
function overlap(
  cause: { readonly part: ProblemPart; readonly sids: ReadonlySet<string> },
  other: ProblemPart,
): boolean {
  const { part, sids } = cause;
  if (sids.size > 0 && other.resources.length > 0) return other.resources.every((sid) => sids.has(sid));
  return part.node === null || other.node === null || part.node === other.node;
}

function problemOf(id: string, template: string, root: ProblemPart, parts: readonly ProblemPart[]): ClusterProblem {
  const causes = parts.filter(({ code }) => code === root.code);
  const ordered = [...causes, ...parts.filter(({ code }) => code !== root.code)];
  const node = causes.every((each) => each.node === root.node) ? root.node : null;
  const resourcesOf = (some: readonly ProblemPart[]): string[] => distinct(some.flatMap(({ resources }) => resources));
  const texts = (field: 'detail' | 'next' | 'remedy' | 'error', some = ordered): string[] =>
    distinct(some.flatMap((part) => part[field] || []));
  const names = [...resourcesOf(parts), ...parts.flatMap((part) => part.node ?? [])];
  const sentences = (all: readonly string[]): string[] =>
    all.slice(0, maxSentences).map((each) => sentence(each, names));
  const details = texts('detail');
  const more = details.length - maxSentences;
  return {
    id,
    level: levels.find((level) => parts.some((part) => part.level === level)) ?? root.level,
    title: titleOf(template, { node, resources: resourcesOf(causes) }),
    details: [...sentences(details), ...(more > 0 ? [`There are ${more} more of this kind.`] : [])],
    next: sentences(texts('next')),
    remedies: sentences(texts('remedy')),
    // A consequence has the error of its cause, in other words.
    errors: texts('error', causes.some(({ error }) => error) ? causes : ordered).slice(0, maxSentences),
    codes: distinct(ordered.flatMap(({ code }) => code || [])),
    node,
    resources: resourcesOf(ordered),
  };
}

function distinct(all: readonly string[]): string[] {
  return [...new Set(all)];
}

/** A name keeps its spelling, and so does a word that is not plain English, such as `holdfast.conf`. */
function sentence(text: string, names: readonly string[]): string {
  const [first = ''] = text.split(/[ ,]/, 1);
  const isWord = /^[a-z]+$/.test(first) && !names.includes(first);
  return `${isWord ? capitalized(text) : text}${/[.?]$/.test(text) ? '' : '.'}`;
}
