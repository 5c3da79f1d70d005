/** `holdfast cluster` on lab nodes with real corosync. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { needsDeviceVote } from '../../../src/cli/cluster/setup.js';
import { debianDefault, SetupNodes } from '../../fixtures/corosync/setup-machines.js';
import { needsRoot } from '../../fixtures/needs-root.js';

t.test('a node is removed only if the others keep every vote that they need', async (t) => {
  const needs = (nodes: number, present: number, expectedVotes: number): boolean => {
    const versions = new Map(Array.from({ length: present }, (_, i) => [i + 1, 1]));
    const ring = { versions, expectedVotes, quorumVotes: Math.floor(expectedVotes / 2) + 1 };
    return needsDeviceVote({ nodes: Array.from({ length: nodes }, (_, i) => ({ nodeId: i + 1 })) }, ring);
  };
  t.equal(needs(2, 1, 3), true, 'two nodes and a device');
  t.equal(needs(4, 3, 5), false);
  t.equal(needs(4, 2, 5), true);
  t.equal(needs(3, 2, 3), false, 'there is no device');
});

// Each test has its own lab, and mostly waits for corosync.
t.jobs = 3;

t.test(
  'a cluster grows from one node to three, and keeps its quorum from the second on',
  { ...needsRoot },
  async (t) => {
    const machines = await SetupNodes.up(t, 3);
    t.match(await machines.cluster(1, 'status'), {
      code: 1,
      err: /is not in a cluster: run 'holdfast cluster create'/,
    });
    t.match(await machines.cluster(1, 'create lab node1=10.77.0.1'), { code: 0, out: '' });
    const first = await machines.recordQuorum(1);

    const second = await machines.cluster(1, 'add node2=10.77.0.2');
    t.match(second, { code: 0, out: /^holdfast-\S+$/, err: /join' on node2, and paste.*warning: with two nodes/s });
    t.match(await machines.cluster(2, 'join', second.out), {
      code: 0,
      out: /^node2 is in the cluster lab \(quorum OK, 2 of 2/,
    });
    t.ok(first().includes('No'), 'one node of two has no quorum, and the record shows it');

    const records = [await machines.recordQuorum(1), await machines.recordQuorum(2)];
    const third = await machines.cluster(1, 'add node3=10.77.0.3');
    t.match(third.err, /join' on node2, node3, in this order/);
    const early = machines.cluster(3, 'join', third.out);
    // Node2 would not answer node3 yet, so the ring of the three could not form.
    t.equal(await Promise.race([early, sleep(5_000, 'waiting')]), 'waiting', 'node3 waits for node2');
    t.equal(machines.file(3, 'corosync.conf'), debianDefault);
    t.match(await machines.cluster(2, 'join', third.out), { code: 0, out: /quorum OK, 2 of 3/ });
    t.match(await early, { code: 0, out: /quorum OK, 3 of 3/ });
    for (const record of records) t.strictSame([...new Set(record())], ['Yes']);

    for (const node of [1, 2, 3]) {
      t.match(await machines.cluster(node, 'status'), { code: 0, out: /configuration 3.*quorum OK/s, err: '' });
      t.equal(machines.file(node, 'corosync.conf'), machines.file(1, 'corosync.conf'));
      t.equal(machines.file(node, 'authkey'), machines.file(1, 'authkey'));
    }
  },
);

t.test('a fourth node costs no quorum before it has joined', { ...needsRoot }, async (t) => {
  const machines = await SetupNodes.up(t, 4);
  t.match(await machines.cluster(1, 'create lab node1=10.77.0.1 node2=10.77.0.2 node3=10.77.0.3 --ssh'), { code: 0 });
  const record = await machines.recordQuorum(1);
  const add = 'add node4=10.77.0.4';
  const { out: token } = await machines.cluster(1, add);
  for (const node of [2, 3]) await machines.cluster(node, 'join', token);
  await machines.sh(3, 'systemctl stop corosync');
  t.match(await machines.cluster(1, 'status'), { out: /quorum OK \(. of 3 votes, 2 needed.*no vote yet/s });
  await machines.sh(3, 'systemctl restart corosync');
  t.match(await machines.cluster(4, 'join', token), { code: 0, out: /3 of 3/, err: /node4 has no vote yet/ });
  const vote = await machines.cluster(4, add);
  t.match(vote, { code: 0, err: /gave node4 its vote/ });
  t.match(await machines.cluster(1, 'status'), { out: /4 of 4 votes/ }, 'it is cast as soon as it is expected');
  for (const node of [1, 2, 3]) await machines.cluster(node, 'join', vote.out);
  t.match(await machines.cluster(2, 'status'), { code: 0, out: /4 of 4 votes/ });
  t.strictSame([...new Set(record())], ['Yes']);
});

t.test('over ssh, a second node costs no quorum, and gets its vote', { ...needsRoot }, async (t) => {
  const machines = await SetupNodes.up(t, 2);
  await machines.cluster(1, 'create lab node1=10.77.0.1');
  const record = await machines.recordQuorum(1);
  await machines.sh(2, 'touch /run/broken');
  t.match(await machines.cluster(1, 'add node2=10.77.0.2 --ssh'), { code: 3, err: /node2 has not installed/ });
  t.strictSame([...new Set(record())], ['Yes']);
  await machines.sh(2, 'rm /run/broken');
  t.match(await machines.cluster(1, 'add node2=10.77.0.2 --ssh'), { code: 0, out: '' });
  for (const node of [1, 2]) t.match(await machines.cluster(node, 'status'), { out: /quorum OK \(2 of 2 votes/ });
});

t.test('over ssh, a failure rolls back all nodes', { ...needsRoot }, async (t) => {
  const machines = await SetupNodes.up(t, 3);
  const created = await machines.cluster(1, 'create lab node1=10.77.0.1 node2=10.77.0.2 --ssh');
  t.match(created, { code: 0, out: '', err: /created the cluster lab\nwarning: with two nodes/ });
  for (const node of [1, 2])
    t.match((await machines.sh(node, 'cat /run/systemctl.log')).out, /^enable --now holdfast$/m, 'its agent runs');
  const records = [await machines.recordQuorum(1), await machines.recordQuorum(2)];

  t.match(await machines.cluster(3, 'create other node3=10.77.0.3'), { code: 0 });
  const other = machines.file(3, 'corosync.conf');
  const refused = await machines.cluster(1, 'add node3=10.77.0.3 --ssh');
  t.match(refused, { code: 3, err: /node3 has not installed the configuration .*exited with 1/ });
  t.equal(machines.file(3, 'corosync.conf'), other, 'a foreign cluster stays as it is');
  for (const node of [1, 2]) {
    t.match(await machines.cluster(node, 'status'), {
      out: /configuration 3\)\nquorum OK \(2 of 2 .*\n.*\n.*node2 [^\n]*$/,
    });
  }

  await machines.sh(3, 'systemctl stop corosync; rm /etc/corosync/corosync.conf /etc/corosync/authkey');
  t.match(await machines.cluster(1, 'add node3=10.77.0.3 --ssh'), { code: 0, err: 'added node3 to the cluster lab' });
  t.match(await machines.cluster(3, 'status'), { code: 0, out: /quorum OK \(3 of 3/ });

  t.match(await machines.cluster(1, 'remove node3 --ssh'), {
    code: 3,
    err: /node3 is running: .*systemctl disable --now/,
  });
  await machines.sh(3, 'systemctl stop corosync');
  const fourth = await machines.cluster(1, 'add node4=10.77.0.4');
  t.match(fourth, { code: 3, out: '', err: /node3 would miss the change, and disrupt the cluster on its return/ });
  t.match(await machines.cluster(1, 'remove node3 --ssh'), { code: 0, err: /Before you reuse node3, delete/ });
  t.match(await machines.cluster(2, 'status'), { out: /configuration 5\)\nquorum OK \(2 of 2/ });
  for (const record of records) t.strictSame([...new Set(record())], ['Yes']);

  await machines.sh(2, 'systemctl stop corosync');
  t.match(await machines.cluster(1, 'remove node2'), {
    code: 3,
    err: /this node has no quorum \(1 of 2 votes, 2 needed\)/,
  });
  t.match(await machines.cluster(1, 'add node3=10.77.0.3'), { code: 3, err: /this node has no quorum/ });
});

t.test('two links, and a host that cannot join keeps its old configuration', { ...needsRoot }, async (t) => {
  const machines = await SetupNodes.up(t, 2);
  for (const node of [1, 2]) await machines.sh(node, `ip address add 10.78.0.${node}/24 dev eth0`);
  const create = 'create lab node1=10.77.0.1,10.78.0.1 node2=10.77.0.2,10.78.0.2';
  const { out: token } = await machines.cluster(1, create);
  t.equal((await machines.cluster(1, create)).out, token, 'a repeated command prints the token again');
  t.match(await machines.cluster(2, 'join', token.slice(0, -20)), { code: 2, err: /the token is incomplete/ });

  await machines.sh(2, 'touch /run/broken');
  const failed = await machines.cluster(2, 'join', token);
  t.match(failed, { code: 3, err: /'systemctl restart corosync' failed/ });
  t.equal(machines.file(2, 'corosync.conf'), debianDefault);
  t.equal(machines.file(2, 'authkey'), null);

  await machines.sh(2, 'rm /run/broken');
  t.match(await machines.cluster(2, 'join', token), { code: 0 }, 'the same token works later');
  t.match(await machines.cluster(2, 'join', token), { code: 0 }, 'and again');
  const { nodes } = JSON.parse((await machines.cluster(1, 'status --json')).out);
  t.match(nodes[1], { name: 'node2', inRing: true, version: 1, links: [true, true] });
});
