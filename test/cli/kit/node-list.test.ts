import t from 'tap';
import { parseNodes } from '../../../src/cli/kit/node-list.js';

t.test('a list of nodes is unambiguous, whatever their names are', async (t) => {
  const cases: readonly [string, readonly (readonly [string, number])[]][] = [
    [
      'node1:2,node2',
      [
        ['node1', 2],
        ['node2', 0],
      ],
    ],
    ['fd77::2', [['fd77::2', 0]]],
    ['fd77::2:5', [['fd77::2:5', 0]]],
    [
      '[fd77::2]:5, [fd77::3]',
      [
        ['fd77::2', 5],
        ['fd77::3', 0],
      ],
    ],
    [
      'fe80::1%eth0;db2_:1',
      [
        ['fe80::1%eth0', 0],
        ['db2_', 1],
      ],
    ],
    [
      '[a,b;c]:7,[rack:4]',
      [
        ['a,b;c', 7],
        ['rack:4', 0],
      ],
    ],
  ];
  for (const [text, nodes] of cases) {
    t.strictSame(
      parseNodes(text),
      nodes.map(([name, priority]) => ({ name, priority })),
      text,
    );
  }
  for (const text of ['n1:x', 'a:b:1', '[fd77::2', '[fd77::2]x', '[]:1', 'n1:']) {
    t.throws(() => parseNodes(text), { code: 'HF_ARGUMENT', message: /must be written NODE or NODE:PRIORITY/ }, text);
  }
});
