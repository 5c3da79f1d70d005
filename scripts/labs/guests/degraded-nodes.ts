/**
 * Degraded nodes: a VM's storage fails, hangs or is full, or its network is gone, on its node or on all. The VM writes
 * every second and answers a client, which shows how long it is unavailable.
 */

import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterOptions } from '../../../src/core/state/settings.js';
import { LogTail, type Visit } from '../cluster/records.js';
import { until } from '../command.js';
import type { StorageMode } from '../fuse-storage.js';
import { print, type Step } from '../steps.js';
import { patienceMs } from './guests.js';
import { type GuestLab, serialFile } from './lab.js';
import { bridge, disk, GuestNeeds, guestAddress, type Uplink } from './supplies.js';

interface Fault {
  readonly sentence: string;
  readonly storage?: StorageMode;
  /** The VM has a write that is not flushed, as a busy one nearly always does. The small VM flushes each of its own at once. */
  readonly isUnflushed?: true;
  readonly uplink?: Uplink;
  /** All nodes have the fault, not only the VM's. */
  readonly isEverywhere?: true;
  readonly uselessNodes: ClusterOptions['uselessNodes'];
  /** The VM is live-migrated, restarted elsewhere, or stays for as long as the fault lasts. */
  readonly end: 'moves' | 'restarts' | { readonly staysMs: number };
  /** Its node has to be reset, because the VM cannot be killed. */
  readonly resets?: true;
}

/** Longer than Holdfast waits before it moves a VM. */
const stays = { staysMs: 100_000 } as const;
/** Longer than it waits before it kills one. */
const staysLong = { staysMs: 190_000 } as const;

const faults: readonly Fault[] = [
  { sentence: 'the storage fails on one node', storage: 'fails', uselessNodes: 'move', end: 'moves' },
  {
    sentence: 'the same with an unflushed write, and on-degraded=restart',
    storage: 'fails',
    isUnflushed: true,
    uselessNodes: 'all',
    end: 'restarts',
  },
  {
    sentence: 'the same with on-degraded=migrate',
    storage: 'fails',
    isUnflushed: true,
    uselessNodes: 'move',
    end: staysLong,
  },
  { sentence: 'the storage fails on all', storage: 'fails', isEverywhere: true, uselessNodes: 'all', end: stays },
  { sentence: 'the storage is full on one node', storage: 'full', uselessNodes: 'all', end: stays },
  { sentence: 'the storage is full on all', storage: 'full', isEverywhere: true, uselessNodes: 'all', end: stays },
  { sentence: 'the storage hangs on one node', storage: 'hangs', uselessNodes: 'move', end: staysLong },
  { sentence: 'the same with on-degraded=restart', storage: 'hangs', uselessNodes: 'all', end: 'restarts' },
  {
    sentence: 'the same, and nothing ends its process',
    storage: 'sticks',
    uselessNodes: 'all',
    end: 'restarts',
    resets: true,
  },
  { sentence: 'the storage hangs on all', storage: 'hangs', isEverywhere: true, uselessNodes: 'all', end: staysLong },
  { sentence: 'the uplink of one node is pulled', uplink: 'unplugged', uselessNodes: 'move', end: 'moves' },
  { sentence: 'the switch forwards nothing for one node', uplink: 'mute', uselessNodes: 'move', end: 'moves' },
  { sentence: 'the switch forwards nothing', uplink: 'mute', isEverywhere: true, uselessNodes: 'all', end: stays },
];

const sid = 'vm:nas';
const host = 1;
const visits = 'guest-visits.log';
/** QEMU has to flush after a write even if that has failed. */
const unflushedWrite = 'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write 8192 4096"';
/** It takes two minutes until a VM is killed, and two more until none of its writes can arrive. */
const leaveMs = 600_000;

export async function degradedNodes(lab: GuestLab, step: Step): Promise<void> {
  const supplies = new GuestNeeds(lab);
  const guest = new Guest(lab, supplies);
  try {
    await step('a VM starts, with its disk on shared storage and its NIC on a bridge', () =>
      start(lab, supplies, guest),
    );
    for (const fault of faults) {
      const result = await step(fault.sentence, () => suffer(lab, supplies, guest, fault));
      print(`${' '.repeat(18)}${result}`);
    }
    await step('it is removed', () => remove(lab));
  } finally {
    supplies.end();
  }
}

/**
 * Every read and write takes two seconds, and the CPUs are overloaded threefold. That does not make a node degraded, so
 * nothing may move.
 */
export async function falseAlarms(lab: GuestLab, step: Step, minutes: number): Promise<void> {
  const supplies = new GuestNeeds(lab);
  const guest = new Guest(lab, supplies);
  const load = Array.from({ length: 3 * availableParallelism() }, () =>
    spawn('setpriv', ['--pdeathsig', 'KILL', 'sh', '-c', 'while :; do :; done'], { stdio: 'ignore' }),
  );
  try {
    await start(lab, supplies, guest);
    await lab.change(1, '/v1/options', { uselessNodes: 'all' }, patienceMs);
    supplies.storage('slow', lab.machines);
    const before = guest.last();
    await step(`for ${minutes} min, the storage is slow and the host is busy, and nothing moves`, async () => {
      for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs; await sleep(5_000)) {
        const { boot, node } = guest.last();
        if (boot !== before.boot || node !== before.node) throw new Error(`the VM went to node${node}`);
        const lost = (await lab.status(1))?.lostSupplies ?? [];
        if (lost[0] !== undefined) throw new Error(`a false alarm: ${lost[0].text}`);
      }
    });
    supplies.storage('works', lab.machines);
    await remove(lab);
  } finally {
    for (const program of load) program.kill('SIGKILL');
    supplies.end();
  }
}

async function start(lab: GuestLab, supplies: GuestNeeds, guest: Guest): Promise<void> {
  await supplies.begin(lab.shared(visits));
  await lab.addVm('nas', { ip: guestAddress, bridge, disk });
  await lab.change(1, '/v1/resources', { sid }, patienceMs);
  await until('it to write and to answer', () => guest.isWell(), patienceMs);
}

async function remove(lab: GuestLab): Promise<void> {
  await lab.change(1, `/v1/resources/${sid}/remove`, {}, patienceMs);
  await until('it to be gone', async () => (await lab.status(1))?.services.length === 0, patienceMs);
}

async function suffer(lab: GuestLab, supplies: GuestNeeds, guest: Guest, fault: Fault): Promise<string> {
  const { storage, uplink, isEverywhere, end, resets } = fault;
  await lab.change(1, '/v1/options', { uselessNodes: fault.uselessNodes });
  // Otherwise, its host would still seem to be of no use.
  const isOver = async () => (await lab.status(1))?.lostSupplies.length === 0;
  await until('the last fault to be over', isOver, patienceMs);
  if (guest.last().node !== host) await lab.change(1, `/v1/resources/${sid}/migrate`, { node: `node${host}` });
  const isAtHome = async () => (await lab.runsOn(sid)) === host && guest.last().node === host && guest.isWell();
  await until(`it to run on node${host}`, isAtHome, patienceMs);
  const nodes = isEverywhere ? lab.machines : [host];
  await guest.untilFlushed();
  const before = guest.begin();
  if (storage !== undefined) supplies.storage(storage, nodes);
  if (fault.isUnflushed) await lab.run(host, 'virsh', 'qemu-monitor-command', '--hmp', 'nas', unflushedWrite);
  if (uplink !== undefined) await supplies.uplink(uplink, nodes);
  if (resets) await until('its node to be reset', () => supplies.hasEnded(host), leaveMs);
  if (typeof end === 'object') await sleep(end.staysMs);
  else await until('it to run elsewhere', () => guest.isElsewhere(host), leaveMs);
  if (resets) {
    await lab.boot(host);
    await lab.untilWhole(patienceMs);
    await supplies.connect(host);
  }
  supplies.storage('works', lab.machines);
  await supplies.uplink('works', lab.machines);
  await until('it to be well again', () => guest.isWell(), patienceMs);
  const { boot, node } = guest.last();
  const isSame = boot === before.boot;
  const result = node === host ? 'stays' : isSame ? 'moves' : 'restarts';
  const expected = typeof end === 'object' ? 'stays' : end;
  if (result !== expected || (result === 'stays' && !isSame)) throw new Error(`it ${result}, and should not`);
  const late = supplies.lateWrite();
  if (late !== null) throw new Error(late);
  const where = result === 'stays' ? 'stays' : `${result}${resets ? ', and its node is reset' : ''}`;
  const [writeS, answerS] = guest.gaps().map((ms) => (ms / 1_000).toFixed(0));
  return `it ${where}; no write for ${writeS} s, no answer for ${answerS} s, ${guest.errors()} failed writes`;
}

/** The VM, as the disk and the visitor see it. */
class Guest {
  readonly #lab: GuestLab;
  readonly #supplies: GuestNeeds;
  readonly #visits: LogTail<Visit>;
  #writesBefore = 0;
  #visitsBefore = 0;
  #errorsBefore = 0;

  constructor(lab: GuestLab, supplies: GuestNeeds) {
    this.#lab = lab;
    this.#supplies = supplies;
    this.#visits = new LogTail(lab.shared(visits));
  }

  /** Counts and measures from now on. */
  begin() {
    this.#writesBefore = this.#supplies.writes.length - 1;
    this.#visitsBefore = this.#answers().length - 1;
    this.#errorsBefore = 0;
    this.#errorsBefore = this.errors();
    return this.last();
  }

  last() {
    const last = this.#supplies.writes.at(-1);
    if (last === undefined) throw new Error('it has written nothing');
    return last;
  }

  /** Resolves between a flush and the next write, so that chance does not decide whether the VM can migrate. */
  async untilFlushed(): Promise<void> {
    for (const endMs = performance.now() + patienceMs; !this.#supplies.isFlushed(); await sleep(20)) {
      if (performance.now() > endMs) throw new Error('it does not flush its writes');
    }
  }

  isElsewhere(host: number): boolean {
    return this.last().node !== host && this.isWell();
  }

  /** True if it has written and answered several times within the last seconds. */
  isWell(): boolean {
    const nowMs = performance.now();
    const writes = this.#supplies.writes.filter(({ atMs }) => nowMs - atMs < 6_000).length;
    const newest = this.#visits.records().slice(-4);
    return writes >= 2 && newest.length === 4 && newest.every((visit) => 'node' in visit);
  }

  /** The longest times without a write, and without an answer. */
  gaps(): number[] {
    const writes = this.#supplies.writes.slice(this.#writesBefore).map(({ atMs }) => atMs);
    return [longestGap(writes), longestGap(this.#answers().slice(this.#visitsBefore))];
  }

  #answers(): number[] {
    return this.#visits.records().flatMap((visit) => ('node' in visit ? visit.doneMs : []));
  }

  /** The number of writes that have failed. */
  errors(): number {
    const texts = this.#lab.machines.map((node) => {
      const file = this.#lab.path(node, `disk${serialFile('nas')}`);
      return existsSync(file) ? readFileSync(file, 'latin1') : '';
    });
    return (texts.join('').match(/not written/g) ?? []).length - this.#errorsBefore;
  }
}

function longestGap(timesMs: readonly number[]): number {
  return timesMs.slice(1).reduce((longest, atMs, i) => Math.max(longest, atMs - (timesMs[i] ?? atMs)), 0);
}
