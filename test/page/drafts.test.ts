/** A form keeps the user's edits, and follows everyone else's. */

import t from 'tap';
import { draftOf, mergedList, withEdits } from '../../src/page/drafts.js';

interface Fields {
  readonly comment: string;
  readonly priority: number;
  readonly requires: readonly string[];
}

const opened: Fields = { comment: 'old', priority: 0, requires: ['a', 'b'] };
const mergers = { requires: mergedList<string>((name) => name) };
const draft = (mine: Partial<Fields>, theirs: Partial<Fields>) =>
  draftOf({ ...opened, ...theirs }, withEdits({}, opened, mine, mergers), mergers);

t.test('a field that was not edited follows the cluster, and is not sent', async (t) => {
  const values = { ...opened, comment: 'mine', priority: 5 };
  t.strictSame(draft({ comment: 'mine' }, { priority: 5 }), { values, changes: { comment: 'mine' }, conflicts: [] });
  t.strictSame(draft({ priority: 0 }, { priority: 5 }).changes, {}, 'nor is one that was set to what it was');
});

t.test('two values for one field are a conflict', async (t) => {
  t.strictSame(draft({ comment: 'mine' }, { comment: 'theirs' }).conflicts, ['comment']);
  t.strictSame(draft({ comment: 'same' }, { comment: 'same' }).conflicts, []);
});

t.test('a conflict stays while the user types on', async (t) => {
  const present = { ...opened, comment: 'theirs' };
  const edits = withEdits(withEdits({}, opened, { comment: 'm' }, mergers), present, { comment: 'mi' }, mergers);
  t.strictSame(draftOf(present, edits, mergers).conflicts, ['comment']);
});

t.test('a list keeps the additions and removals of both', async (t) => {
  const merged = (mine: string[], theirs: string[]) => draft({ requires: mine }, { requires: theirs }).values.requires;
  t.strictSame(merged(['a', 'b', 'c'], ['a', 'b', 'd']), ['a', 'b', 'd', 'c']);
  t.strictSame(merged(['b'], ['a', 'b', 'd']), ['b', 'd']);
  t.strictSame(merged(['a', 'b', 'c'], ['b']), ['b', 'c']);
});
