/** When a new node gets its vote. */

import t from 'tap';
import { type CorosyncConf, newConf, parseConf } from '../../../src/host/corosync/conf.js';
import { withAllVotes, withMember, withoutMember } from '../../../src/host/corosync/new-votes.js';

const node = (id: number) => ({ name: `node${id}`, addresses: [`192.0.2.${id}`] });
const confOf = (count: number) =>
  newConf(
    'lab',
    Array.from({ length: count }, (_, at) => node(at + 1)),
  );
const waiting = ({ text }: CorosyncConf) => parseConf(text).nodes.flatMap((each) => (each.awaitsVote ? each.name : []));

t.test('only a vote that would raise the quorum waits', async (t) => {
  for (const count of [2, 3, 4, 5])
    t.strictSame(waiting(withMember(confOf(count), node(9), count, false)), count % 2 === 1 ? ['node9'] : []);
  t.strictSame(waiting(withMember(confOf(1), node(2), 1, true)), ['node2']);
  t.strictSame(waiting(withMember(confOf(1), node(2), 1, false)), []);
  const device = (votes: string) =>
    parseConf(confOf(2).text.replace('quorum {', `$&\ndevice {\nmodel: net\n${votes}}`));
  t.strictSame(waiting(withMember(device('votes: 1\n'), node(3), 3, false)), ['node3']);
  t.strictSame(waiting(withMember(device(''), node(3), 3, false)), [], 'corosync would stop using the device');
});

t.test('the next change gives the vote, but none that the operator has withheld', async (t) => {
  const four = withMember(confOf(3), node(4), 3, false);
  for (const next of [withAllVotes(four), withMember(four, node(5), 3, false), withoutMember(four, 'node3')])
    t.notMatch(next.text, /quorum_votes|holdfast_vote/);
  const withheld = parseConf(four.text.replace(/.*holdfast_vote.*\n/, ''));
  t.equal(withAllVotes(withheld).text, withheld.text);
});
