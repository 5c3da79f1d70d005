import t from 'tap';
import {
  loggedNodeName,
  loggedNodeNamePattern,
  nearestName,
  nodeNameInLog,
  nodeNamePattern,
} from '../../src/core/names.js';
import fc from '../fixtures/seeded-fast-check.js';

const known = ['fenceBoundMs', 'stateDir', 'socket', 'ip', 'IPaddr', 'IPaddr2'];

t.test('the nearest name is the one that the user most likely meant', async (t) => {
  const cases: [string, string | undefined][] = [
    ['fenceBound', 'fenceBoundMs'],
    ['fencebound_ms', 'fenceBoundMs'],
    ['SOCKET', 'socket'],
    ['sokcet', 'socket'],
    ['statedri', 'stateDir'],
    ['pi', 'ip'],
    ['nic', undefined],
    ['iip', 'ip'],
    ['IPaddr3', 'IPaddr2'],
    ['x', undefined],
    ['xy', undefined],
    ['', undefined],
    ['something else', undefined],
    ['s'.repeat(1000), undefined],
  ];
  for (const [name, expected] of cases) t.equal(nearestName(name, known), expected, name);
});

t.test('a single mistake in a name of three or more characters is always recognized', async (t) => {
  const mistakes = [
    (word: string, at: number) => `${word.slice(0, at)}#${word.slice(at + 1)}`,
    (word: string, at: number) => `${word.slice(0, at)}#${word.slice(at)}`,
    (word: string, at: number) => word.slice(0, at) + word.slice(at + 1),
    (word: string, at: number) => word.slice(0, at) + (word[at + 1] ?? '') + (word[at] ?? '') + word.slice(at + 2),
  ];
  fc.assert(
    fc.property(
      fc.stringMatching(/^[a-z]{3,20}$/),
      fc.nat(),
      fc.constantFrom(...mistakes),
      (word, at, mistake) => nearestName(mistake(word, at % word.length), [word]) === word,
    ),
    { numRuns: 1000 },
  );
  t.pass();
});

t.test('a long name with more than four mistakes is not recognized', async (t) => {
  const long = 'a-name-of-more-than-thirty-characters';
  t.equal(nearestName(`####${long.slice(4)}`, [long]), long);
  t.equal(nearestName(`${long}####`, [long]), long);
  t.equal(nearestName(`#####${long.slice(5)}`, [long]), undefined, 'comparing it in full would take too long');
});

t.test('the log can name every node, in a form that every agent can read', async (t) => {
  const names = ['node1', 'a.b-c_d', 'fd77::2', 'fe80::1%eth0', 'db2_', '_', 'Köln', "it's", 'x_fd77_x', 'x__x'];
  for (const name of names) {
    t.match(name, nodeNamePattern);
    t.match(loggedNodeName(name), loggedNodeNamePattern);
    t.equal(nodeNameInLog(loggedNodeName(name)), name);
  }
  t.equal(loggedNodeName('db2-x'), 'db2-x', 'a name is changed only if it has to be');
  t.equal(nodeNameInLog('x_%_x'), 'x_%_x');
  t.equal(nodeNameInLog('x_E4_x'), 'x_E4_x', 'half a character');
  for (const name of ['', 'a b', ' a', 'a\n', 'a/b', 'a{', '\ud800']) t.notMatch(name, nodeNamePattern);
  t.match('node id 3', nodeNamePattern, 'the name of a node that has left the cluster');
});
