/** A stop or shutdown that waits says so, and the way out that it names works. */

import t from 'tap';
import { announceWait } from '../../src/daemon/exit-wait.js';
import { broadcast } from '../../src/host/os/journal.js';
import { showStatus } from '../../src/host/os/systemd-notify.js';
import { stopService } from '../../src/sim/operator.js';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';

const disarm = { type: 'disarm', mode: 'freeze' } as const;

/** node1 runs a resource and node3 is off, so node2 has to wait. A stop is cancelled after `startMs`. */
async function waiting(kind: 'stop' | 'poweroff', { isDiskHung = false, startMs = 1e9 } = {}) {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 1);
  world.node(3).powerOff();
  await world.runFor(10_000);
  if (isDiskHung) world.node(1).disk.hangsUntilMs = Number.MAX_SAFE_INTEGER;
  const node = world.node(2);
  const { agent } = node;
  if (agent === null) throw new Error('node2 has no agent');
  const statuses: string[] = [];
  const broadcasts: string[] = [];
  const after = (delayMs: number, run: () => void) => {
    let isCancelled = false;
    world.after(delayMs, () => isCancelled || run());
    return () => {
      isCancelled = true;
    };
  };
  const outlets = { status: (text: string) => statuses.push(text), broadcast: (text: string) => broadcasts.push(text) };
  const end = announceWait(agent, { after }, outlets);
  if (kind === 'stop') stopService(world, node, startMs);
  else node.shutDown(kind);
  return { world, statuses, broadcasts, end, hasExited: () => node.agent !== agent };
}

for (const [kind, wayOut] of [
  ['stop', /node1 would lose quorum .*\. Way out: holdfast disarm$/],
  ['poweroff', /node1 would lose quorum .*\. On another node: holdfast disarm$/],
] as const)
  t.test(`a ${kind} that waits for a vote names disarm, which ends it`, async (t) => {
    const { world, statuses, broadcasts, end, hasExited } = await waiting(kind);
    await world.runFor(4_000);
    t.match(statuses.at(-1), wayOut);
    t.strictSame(broadcasts, [], 'a short wait is not broadcast');
    await world.runFor(60_000);
    t.strictSame([broadcasts, hasExited()], [[statuses.at(-1)], false]);
    end();
    t.equal(statuses.at(-1), '');
    await Promise.all([world.request('node1', disarm), world.runFor(20_000)]);
    t.strictSame([hasExited(), world.resets], [true, []]);
  });

t.test('a stop in a cluster that cannot commit names a start, which ends it', async (t) => {
  const { world, broadcasts, hasExited } = await waiting('stop', { isDiskHung: true, startMs: 70_000 });
  await world.runFor(60_000);
  t.match(broadcasts.at(-1), /cannot commit\. To cancel: systemctl start holdfast$/);
  t.notMatch(broadcasts.at(-1), /disarm|other agents too/);
  await t.rejects(world.request('node1', disarm), { code: 'HF_NO_QUORUM' });
  await world.runFor(40_000);
  t.strictSame([hasExited(), world.resets], [true, []]);
});

t.test('a poweroff in a cluster that cannot commit names the missing vote, which ends it', async (t) => {
  const { world, broadcasts, hasExited } = await waiting('poweroff', { isDiskHung: true });
  await world.runFor(60_000);
  t.match(broadcasts.at(-1), /bring back node3.*cannot commit\. Bring back the missing vote$/);
  world.node(3).powerOn();
  await world.runFor(60_000);
  t.strictSame([hasExited(), world.resets], [true, []]);
});

t.test('systemd gets one line, and journald the priority that it broadcasts', async (t) => {
  const sent: string[] = [];
  process.env.NOTIFY_SOCKET = '/notify';
  t.teardown(() => delete process.env.NOTIFY_SOCKET);
  showStatus({ notify: (socket, message) => sent.push(`${socket} ${message}`) }, 'a\nb');
  broadcast((datagram) => sent.push(datagram), 'c');
  t.match(sent, [/^\/notify STATUS=a b$/, /^MESSAGE=c\nPRIORITY=0\n/]);
});
