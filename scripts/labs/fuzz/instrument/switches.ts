/**
 * Plants many bugs in one source file, each behind a switch. The innermost function around a change gets a second body,
 * which runs while `plantedBugs[bug]` is set.
 */

import ts from 'typescript';
import { type Change, offsetOf } from '../../../../test/mutants/plant.js';

export interface SwitchedChange extends Change {
  /** The index in `plantedBugs`. */
  readonly bug: number;
}

interface Located extends SwitchedChange {
  readonly start: number;
  readonly end: number;
}

/** Throws if a change does not fit into the text, or is outside any function. */
export function withSwitches(text: string, changes: readonly SwitchedChange[]): string {
  const source = ts.createSourceFile('switched.ts', text, ts.ScriptTarget.Latest, true);
  const located = changes.map((change): Located => {
    const start = offsetOf(change, text);
    return { ...change, start, end: start + change.code.length };
  });
  const bugsOfBody = new Map<ts.Node, Set<number>>();
  for (const change of located) {
    const body = innermostBody(source, change);
    if (body === undefined) throw new Error(`${change.file} has this code outside any function: ${change.code.trim()}`);
    bugsOfBody.set(body, (bugsOfBody.get(body) ?? new Set<number>()).add(change.bug));
  }

  function withBug(body: ts.Node, bug: number): string {
    const inBody = located.filter((change) => change.bug === bug && contains(body, change));
    const start = body.getStart();
    return inBody
      .sort((a, b) => b.start - a.start)
      .reduce((all, it) => all.slice(0, it.start - start) + it.replacement + all.slice(it.end - start), body.getText());
  }

  function render(node: ts.Node): string {
    if (!located.some((change) => contains(node, change))) return node.getText();
    let original = '';
    let from = node.getStart();
    ts.forEachChild(node, (child) => {
      original += text.slice(from, child.getStart()) + render(child);
      from = child.end;
    });
    original += text.slice(from, node.end);
    return [...(bugsOfBody.get(node) ?? [])].reduce(
      (otherwise, bug) =>
        ts.isBlock(node)
          ? `{ if (plantedBugs[${bug}]) ${withBug(node, bug)} else ${otherwise} }`
          : `(plantedBugs[${bug}] ? (${withBug(node, bug)}) : (${otherwise}))`,
      original,
    );
  }

  return render(source);
}

function contains(node: ts.Node, { start, end }: Located): boolean {
  return node.getStart() <= start && end <= node.end;
}

function innermostBody(node: ts.Node, change: Located): ts.Node | undefined {
  const inner = ts.forEachChild(node, (child) => (contains(child, change) ? innermostBody(child, change) : undefined));
  if (inner !== undefined) return inner;
  const body = ts.isFunctionLike(node) && 'body' in node ? node.body : undefined;
  return body !== undefined && contains(body, change) ? body : undefined;
}
