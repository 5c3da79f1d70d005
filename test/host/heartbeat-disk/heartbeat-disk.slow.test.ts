import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import type { DiskPulse } from '../../../src/core/links/heartbeat-disk.js';
import { HostHeartbeatDisk } from '../../../src/host/heartbeat-disk/heartbeat-disk.js';
import { createHostClock } from '../../../src/host/os/machine.js';
import { loadNative } from '../../../src/host/os/native.js';
import type { ClusterConfiguration } from '../../../src/ports/cluster.js';
import { encodeDiskPulse, slotBytes } from '../../../src/wire/disk-pulse.js';
import { pulseKey } from '../../../src/wire/pulse.js';
import {
  DiskProgram,
  diskDirectory,
  freezableDirectory,
  needsLoop,
  prepare,
  until,
} from '../../fixtures/host/heartbeat-disks.js';

const clock = createHostClock(loadNative());

function configurationOf(localNodeId: number, changes: Partial<ClusterConfiguration> = {}): ClusterConfiguration {
  return {
    localNodeId,
    clusterName: 'c',
    nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 })),
    expectedVotes: 3,
    deviceVotes: 0,
    tokenMs: 1_000,
    consensusMs: 1_200,
    quorumOptions: [],
    network: { nodes: [], keyFile: '', key: 'secret' },
    ...changes,
  };
}

function pulseOf(number: number): DiskPulse {
  const common = { incarnation: 'i', bootId: 'b', electorate: '', echoes: [], leads: null, withdrawn: null };
  return { ...common, number, seq: number };
}

/** A node with its agent's side of the disk. `heard` has what it has received, as `NODE NUMBER`. */
class DiskNode {
  readonly heard: string[] = [];
  readonly disk: HostHeartbeatDisk;

  constructor(t: Test, path: string | null, socket: string) {
    this.disk = new HostHeartbeatDisk({ path, socket, clock });
    this.disk.start((fromId, { number }) => this.heard.push(`${fromId} ${number}`));
    t.teardown(() => this.disk.close());
  }

  /** Returns whether the problem is this one before long. */
  has(problem: RegExp | null): Promise<boolean> {
    const { disk } = this;
    return until(() =>
      problem === null ? disk.condition?.problem === null : problem.test(`${disk.condition?.problem}`),
    );
  }
}

/** Two nodes with a program each, and the path of the directory that they share. */
async function pair(t: Test) {
  const path = diskDirectory(t);
  t.equal(prepare(path), 'prepared');
  const programs = [new DiskProgram(t), new DiskProgram(t)] as const;
  const nodes = [new DiskNode(t, path, programs[0].socket), new DiskNode(t, path, programs[1].socket)] as const;
  nodes[0].disk.configure(configurationOf(1));
  nodes[1].disk.configure(configurationOf(2));
  t.ok(await until(() => nodes.every(({ disk }) => disk.condition?.id !== null)));
  return { path, file: join(path, readdirSync(path)[0] ?? ''), programs, nodes };
}

t.test('two nodes exchange pulses, through the death of a program and of an agent', async (t) => {
  const { path, programs, nodes } = await pair(t);
  const [one, two] = nodes;
  one.disk.write(pulseOf(1));
  two.disk.write(pulseOf(7));
  t.ok(await until(() => one.heard.includes('2 7') && two.heard.includes('1 1')));
  t.match(one.disk.condition, { path, id: /^[0-9a-f]{32}$/, tookMs: Number, answeredMs: Number, problem: null });
  t.equal(one.disk.condition?.id, two.disk.condition?.id);

  await programs[0].kill();
  t.ok(await one.has(/holdfast-disk is not running: run 'systemctl/));
  programs[0].restart();
  one.disk.write(pulseOf(2));
  t.ok(await until(() => two.heard.includes('1 2')));
  t.ok(await one.has(null));
  t.strictSame(one.heard, ['2 7'], 'what was received before is not delivered again');

  const next = new DiskNode(t, path, programs[0].socket);
  next.disk.configure(configurationOf(1));
  t.ok(await until(() => next.heard.includes('2 7')), 'the next agent gets what is there');
});

t.test('of many pulses, the newest one is written', async (t) => {
  const { nodes } = await pair(t);
  for (let number = 1; number <= 500; number++) nodes[0].disk.write(pulseOf(number));
  t.ok(await until(() => nodes[1].heard.includes('1 500')));
  t.ok(nodes[1].heard.length <= 3, `${nodes[1].heard}`);
});

t.test('a hung disk blocks nothing, and is reported', async (t) => {
  const { programs, nodes } = await pair(t);
  const [one, two] = nodes;
  one.disk.write(pulseOf(1));
  t.ok(await until(() => two.heard.includes('1 1')));
  programs[0].signal('SIGSTOP');
  const delays = monitorEventLoopDelay({ resolution: 10 });
  delays.enable();
  // Far more than the buffers of a socket hold.
  const echoes = Array.from({ length: 80 }, (_, i) => ({ nodeId: i, incarnation: '0123456789abcdef/0.1.0', seq: i }));
  for (let number = 2; number <= 3_000; number++) {
    one.disk.write({ ...pulseOf(number), echoes });
    if (number % 50 === 0) await sleep(5);
  }
  delays.disable();
  // 50 writes take a few milliseconds. A write that waited for the disk would never end.
  t.ok(delays.max / 1e6 < 1_000, `${delays.max / 1e6} ms`);
  t.ok(await one.has(/^has not answered for \d+ s: check the storage/));
  programs[0].signal('SIGCONT');
  t.ok(await until(() => two.heard.includes('1 3000')), 'then it gets the newest pulse');
  t.ok(await one.has(null));
});

t.test('if a program hangs so that it cannot be killed, the next one takes over', needsLoop, async (t) => {
  const storage = freezableDirectory(t);
  t.equal(prepare(storage.path), 'prepared');
  const stuck = new DiskProgram(t);
  const node = new DiskNode(t, storage.path, stuck.socket);
  node.disk.configure(configurationOf(1));
  t.ok(await until(() => node.disk.condition?.id !== null));
  storage.freeze();
  node.disk.write(pulseOf(1));
  t.ok(await node.has(/^has not answered for/));
  stuck.signal('SIGKILL');
  await sleep(500);
  t.equal(stuck.hasEnded, false);
  new DiskProgram(t, stuck.socket);
  // A frozen file system can be read. The agent reconnects after 10 s of silence.
  t.ok(await node.has(null), `${node.disk.condition?.problem}`);
  t.equal(stuck.hasEnded, false);
  storage.thaw();
  t.ok(await until(() => stuck.hasEnded));
  node.disk.write(pulseOf(1));
  t.ok(await until(() => node.disk.condition?.tookMs !== null));
});

t.test('a new agent is served at once, although the old one is still connected', async (t) => {
  const { path, programs } = await pair(t);
  const next = new DiskNode(t, path, programs[0].socket);
  next.disk.configure(configurationOf(1));
  t.ok(await until(() => next.disk.condition?.id !== null));
});

t.test('a slot counts only if it is signed and has the id of its node', async (t) => {
  const { file, nodes } = await pair(t);
  const key = pulseKey('c', Buffer.from('secret'));
  const content = readFileSync(file);
  encodeDiskPulse(2, pulseOf(1), key).copy(content, 3 * slotBytes);
  encodeDiskPulse(2, pulseOf(2), pulseKey('c', Buffer.from('guess'))).copy(content, 2 * slotBytes);
  writeFileSync(file, content, { flag: 'r+', flush: true });
  nodes[1].disk.write(pulseOf(3));
  t.ok(await until(() => nodes[0].heard.includes('2 3')));
  t.strictSame(nodes[0].heard, ['2 3']);
});

t.test('each problem has a remedy, and the disk works as soon as it is solved', async (t) => {
  const program = new DiskProgram(t);
  const path = diskDirectory(t);
  const node = new DiskNode(t, path, program.socket);
  const { disk } = node;
  disk.configure(configurationOf(1));
  t.ok(
    await node.has(
      /^is missing on this node: .* 'holdfast disk prepare \/var\/tmp\/\S+' if that has not been done on any node$/,
    ),
  );
  const file = join(path, 'holdfast-c.pulses');
  writeFileSync(file, Buffer.alloc(4 * 1_024 * 1_024));
  t.ok(await node.has(/^is not prepared: run 'holdfast disk prepare/));
  t.equal(prepare(path), 'prepared');
  t.ok(await node.has(null));
  t.ok(await until(() => disk.condition?.id !== null));

  const header = readFileSync(file);
  disk.write(pulseOf(1));
  writeFileSync(file, 'other data', { flag: 'r+' });
  t.ok(await node.has(/^contains other data, such as /), 'the header is read again and again');
  const before = readFileSync(file);
  disk.write(pulseOf(2));
  await sleep(2_500); // two rounds
  t.ok(readFileSync(file).equals(before), 'nothing is written to a foreign disk');
  writeFileSync(file, header, { flag: 'r+' });
  t.ok(await node.has(null));

  disk.configure(configurationOf(1, { clusterName: 'other', nodes: [] }));
  t.ok(await node.has(/^is missing/), 'each cluster has its own file in a directory');
  disk.configure(configurationOf(1_024));
  t.ok(await node.has(/^has slots for node ids up to 1023, but this node has 1024: .*nodeid/));
  disk.configure(configurationOf(1, { network: { nodes: [], keyFile: '/missing', key: '' } }));
  t.ok(await node.has(/^cannot be used, because the corosync key \/missing cannot be read \(ENOENT\): /));
});

/** Keeps the nodes writing until the test ends. */
function keepWriting(t: Test, ...nodes: readonly DiskNode[]): void {
  let number = 0;
  const timer = setInterval(() => {
    for (const { disk } of nodes) disk.write(pulseOf(++number));
  }, 50);
  t.teardown(() => clearInterval(timer));
}

t.test('a second cluster on the disk is detected, whatever its key', async (t) => {
  const keys = { 'different keys': ['a', 'b'], 'the same key': ['a', 'a'], 'no key': ['', ''] };
  for (const [name, both] of Object.entries(keys)) {
    await t.test(name, async (t) => {
      const path = diskDirectory(t);
      prepare(path);
      const twins = both.map((key) => {
        const node = new DiskNode(t, path, new DiskProgram(t).socket);
        node.disk.configure(configurationOf(1, { network: { nodes: [], keyFile: '', key } }));
        return node;
      });
      keepWriting(t, ...twins);
      for (const twin of twins) t.ok(await twin.has(/^is also used by another cluster .*: give each cluster its own/));
    });
  }
});

t.test('a node does not mistake its own writes, or those of its last agent, for another cluster', async (t) => {
  const { programs, nodes } = await pair(t);
  const [one, two] = nodes;
  keepWriting(t, one, two);
  for (let restarts = 0; restarts < 4; restarts++) {
    await programs[0].kill();
    programs[0].restart();
    const answeredMs = one.disk.condition?.answeredMs;
    t.ok(await until(() => one.disk.condition?.answeredMs !== answeredMs));
    const heard = two.heard.length;
    t.ok(await until(() => two.heard.length > heard + 3));
  }
  t.strictSame([one.disk.condition?.problem, two.disk.condition?.problem], [null, null]);
});

t.test('writing stops when the disk is put to another use, even if the header survives that', async (t) => {
  const at = (offset: number, text: string) => (file: string) => {
    const args = [`of=${file}`, `seek=${offset}`, 'oflag=seek_bytes', 'conv=notrunc,fsync', 'status=none'];
    execFileSync('dd', args, { input: Buffer.from(text, 'latin1') });
  };
  const uses = {
    'a DOS partition table': at(510, '\x55\xaa'),
    'a GPT': at(512, 'EFI PART'),
    LVM: at(512, 'LABELONE'),
    'md RAID, in the slot of node 1': at(4_096, '\xfc\x4e\x2b\xa9'),
    'GFS2, beyond the last slot': at(65_536, '\x01\x16\x19\x70'),
    ext4: (file: string) => execFileSync('mkfs.ext4', ['-qF', '-E', 'nodiscard', file]),
  };
  for (const [name, use] of Object.entries(uses)) {
    await t.test(name, async (t) => {
      const { file, programs, nodes } = await pair(t);
      nodes[0].disk.write(pulseOf(1));
      t.ok(await until(() => nodes[1].heard.includes('1 1')));
      await programs[1].kill();
      use(file);
      const before = readFileSync(file);
      keepWriting(t, nodes[0]);
      t.ok(await nodes[0].has(/^contains other data, such as a partition table, .*: choose another disk/));
      await sleep(300);
      t.ok(readFileSync(file).equals(before), 'not a byte has changed');
      t.equal(prepare(file), 'foreign');
    });
  }
});

t.test('a file of another cluster, and anything that is not a disk, is refused', async (t) => {
  const program = new DiskProgram(t);
  const path = diskDirectory(t);
  t.equal(prepare(path), 'prepared');
  const cases: [string, RegExp][] = [
    [join(path, 'holdfast-c.pulses'), /^belongs to the cluster c: /],
    ['/dev/null', /^is not a block device, a file or a directory: /],
  ];
  for (const [file, problem] of cases) {
    const node = new DiskNode(t, file, program.socket);
    node.disk.configure(configurationOf(1, { clusterName: 'other' }));
    t.ok(await node.has(problem), `${node.disk.condition?.problem}`);
    node.disk.close();
  }
});

t.test("a node without a disk of its own follows the cluster's, and one with its own does not", async (t) => {
  const { path, nodes } = await pair(t);
  const other = diskDirectory(t);
  t.equal(prepare(other), 'prepared');
  const third = new DiskNode(t, null, new DiskProgram(t).socket);
  third.disk.configure(configurationOf(3));
  t.equal(third.disk.condition, null);
  nodes[0].disk.follow(other);
  nodes[0].disk.write(pulseOf(1));
  third.disk.follow(path);
  t.ok(await until(() => third.heard.includes('1 1')));
  const id = third.disk.condition?.id;
  third.disk.follow(other);
  nodes[0].disk.write(pulseOf(2));
  t.ok(await until(() => nodes[1].heard.includes('1 2') && typeof third.disk.condition?.id === 'string'));
  t.not(third.disk.condition?.id, id);
  t.strictSame(third.heard, ['1 1']);
  third.disk.follow('');
  t.equal(third.disk.condition, null);
});
