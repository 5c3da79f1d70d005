/** Which replica of a guest on node1 a failover may use, and which one it prefers. */

import t from 'tap';
import { type DiskOwner, presumedOn } from '../../../src/core/state/disk-locations.js';
import { longestGapMs } from '../../../src/proxmox/formats/schedule.js';
import type { ReplicaJob } from '../../../src/proxmox/formats/storage.js';
import { Replicas } from '../../../src/proxmox/preconditions/replicas.js';
import { guest, replicaOn, snapshot } from '../../fixtures/proxmox/builders.js';

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];

/** @param ageMs of the replica on node2; null if no replication has left a snapshot */
function node2(ageMs: number | null, own: Partial<ReplicaJob> = {}, other: Partial<ReplicaJob> | null = null) {
  const world = { nowMs: 100 * day, asked: 0, online: ['node1', 'node2', 'node3'] };
  const answer = { replicatedS: ageMs === null ? null : (world.nowMs - ageMs) / 1_000 };
  const run = async () => {
    world.asked++;
    return { end: 'done', message: 'OK', answer } as const;
  };
  const replicas = new Replicas({ run, settle: async () => undefined }, () => world.nowMs);
  const jobs = [{ ...replicaOn('node2'), ...own }, ...(other === null ? [] : [{ ...replicaOn('node3'), ...other }])];
  const subject = guest({ replicas: jobs }, 'tank');
  const findings = (settings: Partial<DiskOwner> = {}) => {
    const files = snapshot([subject], { onlineNodes: new Set(world.online) });
    return replicas.findingsOn(subject, { sid: subject.sid, ...settings }, { nodeId: 2, name: 'node2' }, files);
  };
  const effect = async (settings: Partial<DiskOwner> = {}) => (await findings(settings))[0]?.effect ?? 'none';
  return { world, findings, effect };
}

t.test('the longest gap of a schedule', async (t) => {
  for (const [schedule, expected] of Object.entries({
    '*/1': minute,
    '*/15': 15 * minute,
    '0,10': 50 * minute,
    '*/2:00': 2 * hour,
    '2,22:30': 20 * hour,
    '21:00': day,
    hourly: hour,
    'sun 01:00': 7 * day,
    'sat,sun': 6 * day,
    'sun..tue 3:00': 5 * day,
    'mon..fri 7..18:00/15': 2 * day + 12 * hour + 15 * minute,
    '*-*-01 03:00': 31 * day,
    monthly: 31 * day,
  }))
    t.equal(longestGapMs(schedule), expected, schedule);
});

t.test('a replica that is far older than its schedule needs to be accepted', async (t) => {
  t.equal(await node2(80 * minute).effect(), 'none');
  t.equal(await node2(30 * hour, { gapMs: day }).effect(), 'none');
  t.equal(await node2(minute, { isDisabled: true }).effect(), 'none');
  t.equal(await node2(null).effect(), 'cannot-run');
  const old = node2(3 * hour);
  t.match(await old.findings(), [
    { text: /on node2 is 3 h.* old/, remedy: /data accept vm:100 node2/, effect: 'cannot-run', isAboutData: true },
  ]);
  t.equal(await old.effect({ diskLocations: [presumedOn(3, 'node3', 'a')] }), 'cannot-run');
  t.equal(await old.effect({ diskLocations: [presumedOn(2, 'node2', 'a')] }), 'none');
  t.equal(await old.effect({ unsharedDisks: 'replicated' }), 'none');
});

t.test('it ages only while its guest can write, and Proxmox VE is asked only once it may be late', async (t) => {
  const [up, down] = [node2(minute), node2(minute)];
  for (const { effect, world } of [up, down]) {
    await effect();
    world.nowMs += 20 * minute;
    await effect();
    t.equal(world.asked, 1);
    world.nowMs += day;
  }
  down.world.online = ['node2', 'node3'];
  t.strictSame([await up.effect(), await down.effect()], ['cannot-run', 'none']);
});

t.test('a node says so if another one should have a newer replica', async (t) => {
  const older = 'starts-incomplete';
  t.equal(await node2(minute, {}, {}).effect(), 'none');
  t.equal(await node2(minute, {}, { gapMs: minute }).effect(), older);
  t.equal(await node2(minute, { isDisabled: true }, { gapMs: day }).effect(), older);
  t.equal(await node2(50 * minute, {}, {}).effect(), 'last-resort', 'missed runs weigh more than a slower schedule');
  t.equal(await node2(50 * minute, {}, { gapMs: day }).effect(), 'none');
  t.equal(await node2(minute, {}, { gapMs: minute, isDisabled: true }).effect(), 'none');
});
