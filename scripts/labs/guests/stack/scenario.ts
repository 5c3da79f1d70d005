/**
 * A stack of Debian's Filesystem, IPaddr2 and pgsql agents, and a client that commits all the time, through a move, a
 * maintenance, a shutdown, an isolation and a power loss. No acknowledged transaction may be lost, and every stop but the
 * power loss has to be clean and in order.
 */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { LogTail, Watchdogs } from '../../cluster/records.js';
import { columns, messageOf, seconds, until } from '../../command.js';
import { print, type Step } from '../../steps.js';
import { patienceMs } from '../guests.js';
import { addHeartbeatDisk, removeHeartbeatDisk, untilHeartbeatDiskWorks } from '../heartbeat-disk.js';
import type { GuestLab } from '../lab.js';
import type { Commit } from './client.js';
import {
  addStack,
  createDatabase,
  delayNextStop,
  expectBootWarnings,
  hasOneVersion,
  mountPoint,
  serviceAddress,
  sids,
  slowStopS,
  storedRows,
} from './database.js';
import { cleanStop, deviation, Evidence, type Expected, start, timeline } from './evidence.js';

/** The client commits for this long after each event, so that a late restart shows, and the next event has rows to lose. */
const settleMs = 3_000;
const memberStates = ['online', 'maintenance'];
const unflushedFile = `${mountPoint}/unflushed`;

interface StackEvent {
  readonly name: string;
  readonly stop: 'slow' | 'quick' | 'crash';
  /** The stack is restarted on its node. */
  readonly isInPlace?: true;
  /** `node` runs the stack. */
  readonly begin: (node: number) => Promise<unknown>;
  /** Called when the stack runs on another node. */
  readonly end?: (node: number, successor: number) => Promise<unknown>;
}

function eventsOf(lab: GuestLab): StackEvent[] {
  const holdfast = (...args: readonly string[]) => lab.run(1, 'holdfast', ...args);
  let drained = '';
  return [
    {
      name: 'move',
      stop: 'slow',
      begin: (node) => holdfast('migrate', 'stack:db', `node${(node % lab.machines.length) + 1}`),
    },
    {
      name: 'maintenance',
      stop: 'slow',
      begin: (node) => {
        drained = `node${node}`;
        return holdfast('maintenance', 'enable', drained);
      },
    },
    { name: 'end of maintenance', stop: 'quick', begin: () => holdfast('maintenance', 'disable', drained) },
    { name: 'shutdown', stop: 'slow', begin: (node) => lab.shutDown(node, 'poweroff'), end: (node) => lab.boot(node) },
    { name: 'isolation', stop: 'quick', begin: (node) => lab.cut(node), end: () => lab.heal() },
    {
      name: 'power loss',
      stop: 'crash',
      begin: (node) => {
        writeFileSync(lab.inside(node, unflushedFile), 'never flushed');
        return lab.powerOffUnflushed(node, mountPoint);
      },
      end: (node, successor) => {
        const file = lab.inside(successor, unflushedFile);
        if (existsSync(file) && readFileSync(file).length > 0)
          throw new Error('the lab has not dropped unflushed data');
        return lab.boot(node);
      },
    },
  ];
}

function restartsOf(lab: GuestLab): StackEvent[] {
  return [
    {
      name: 'dead file system',
      stop: 'crash',
      isInPlace: true,
      begin: (node) => lab.abortFileSystem(node, mountPoint),
    },
    {
      name: 'new parameter',
      stop: 'quick',
      isInPlace: true,
      begin: async (node) => {
        await lab.run(1, 'holdfast', 'set', 'ocf:fs', 'options=noatime', '--wait');
        if (!(await lab.run(node, 'findmnt', mountPoint)).includes('noatime'))
          throw new Error('--wait has returned before the new parameter applied');
      },
    },
  ];
}

export function stack(lab: GuestLab, step: Step): Promise<void> {
  return playAll(lab, step, eventsOf(lab));
}

export async function stackRestarts(lab: GuestLab, step: Step): Promise<void> {
  await step("'add' names what would start at boot", () => expectBootWarnings(lab));
  await playAll(lab, step, restartsOf(lab));
}

async function playAll(lab: GuestLab, step: Step, events: readonly StackEvent[]): Promise<void> {
  if (!hasOneVersion(lab)) {
    print('skipped          the stack needs the same version of PostgreSQL on all nodes');
    return;
  }
  await step('the nodes get a heartbeat disk, and a database on their shared disk', async () => {
    await addHeartbeatDisk(lab);
    await createDatabase(lab);
  });
  const run = new StackRun(lab);
  const table = [['event', 'from', 'to', 'database stop', 'downtime', 'commits so far', 'lost']];
  const client = fileURLToPath(new URL('client.js', import.meta.url));
  writeFileSync(lab.shared('commits.log'), '');
  const endClient = await lab.client(client, serviceAddress, lab.shared('commits.log'));
  try {
    let node = await step('Filesystem, IPaddr2 and pgsql are added as a stack, and start in order', () => run.add());
    for (const event of events) {
      const stop = { slow: `a clean stop of ${slowStopS} s`, quick: 'a clean stop', crash: 'crash recovery' }[
        event.stop
      ];
      const { successor, row } = await step(`${event.name}: ${stop}, and no commit is lost`, () =>
        run.play(event, node),
      );
      table.push(row);
      node = successor;
    }
    await step('the stack is stopped in order, and removed', () => run.remove(node));
  } finally {
    endClient();
    run.end();
    if (table.length > 1) print(`\n${columns(table, 3)}\n`);
  }
  await removeHeartbeatDisk(lab);
}

class StackRun {
  readonly #lab: GuestLab;
  readonly #evidence: Evidence;
  readonly #commits: LogTail<Commit>;
  readonly #watchdogs: Watchdogs;

  constructor(lab: GuestLab) {
    this.#lab = lab;
    this.#evidence = new Evidence(lab);
    this.#commits = new LogTail(lab.shared('commits.log'));
    this.#watchdogs = new Watchdogs(lab);
  }

  end(): void {
    this.#evidence.end();
  }

  /** Returns the node on which the stack has started. */
  add(): Promise<number> {
    return this.#withTimeline(async (sinceMs) => {
      await addStack(this.#lab);
      const node = await this.#untilServing(sinceMs);
      await this.#settle(node);
      this.#expect(sinceMs, start(node, 'data found clean'));
      return node;
    });
  }

  /** Returns the node that runs the stack afterwards, and a row for the table. */
  async play(
    { name, stop, isInPlace, begin, end }: StackEvent,
    node: number,
  ): Promise<{ successor: number; row: string[] }> {
    if (stop === 'slow') await delayNextStop(this.#lab, node);
    return this.#withTimeline(async (sinceMs) => {
      await begin(node);
      const successor = await this.#untilServing(sinceMs);
      if ((successor === node) !== (isInPlace === true))
        throw new Error(`the database was started on node${successor}`);
      await end?.(node, successor);
      await this.#settle(successor);
      const acknowledged = await this.#expectAllCommits(successor);
      const cleanUp: Expected = isInPlace
        ? [
            [node, 'address removed'],
            [node, 'unmounted'],
          ]
        : [];
      if (stop === 'crash') this.#expect(sinceMs, [...cleanUp, ...start(successor, 'crash recovery')]);
      else this.#expect(sinceMs, [...cleanStop(node), ...start(successor, 'data found clean')]);
      const stopMs = this.#stopMs(sinceMs);
      if (stop === 'slow' && stopMs < slowStopS * 1_000) throw new Error(`the stop took only ${seconds(stopMs)}`);
      const times = [stop === 'crash' ? 'crash' : `clean, ${seconds(stopMs)}`, seconds(this.#downtimeMs(sinceMs))];
      return { successor, row: [name, `node${node}`, `node${successor}`, ...times, String(acknowledged), '0'] };
    });
  }

  remove(node: number): Promise<void> {
    return this.#withTimeline(async (sinceMs) => {
      const services = async () => (await this.#lab.status(1))?.services.filter(({ sid }) => sids.includes(sid));
      await this.#lab.run(1, 'holdfast', 'stop', 'stack:db');
      const isStopped = async () => (await services())?.every(({ state }) => state === 'stopped');
      await until('the stack to stop', isStopped, patienceMs);
      this.#expect(sinceMs, cleanStop(node));
      for (const sid of [...sids].reverse()) await this.#lab.run(1, 'holdfast', 'remove', sid);
      await until('the stack to be removed', async () => (await services())?.length === 0, patienceMs);
    });
  }

  /** Adds to a failure of `work` what has happened since it began. */
  async #withTimeline<T>(work: (sinceMs: number) => Promise<T>): Promise<T> {
    const sinceMs = Date.now();
    try {
      return await work(sinceMs);
    } catch (error) {
      const status = await this.#lab.run(1, 'holdfast', 'status').catch(messageOf);
      throw new Error([messageOf(error), timeline(this.#evidence.since(sinceMs), sinceMs), status.trim()].join('\n'));
    }
  }

  /** Waits for a commit on a database that has started after `sinceMs`, and returns its node. */
  async #untilServing(sinceMs: number): Promise<number> {
    const serving = () => {
      const ready = this.#evidence.since(sinceMs).find(({ what }) => what === 'database ready');
      return ready !== undefined && (this.#commits.records().at(-1)?.atMs ?? 0) > ready.toMs && ready.node;
    };
    return until('the client to commit on a newly started database', serving, patienceMs);
  }

  async #settle(node: number): Promise<void> {
    const isMember = async () =>
      (await this.#lab.status(node))?.nodes.every(({ state }) => memberStates.includes(state));
    await until('all nodes to be members', isMember, patienceMs);
    await untilHeartbeatDiskWorks(this.#lab);
    for (const sid of sids) {
      await until(
        `the status to show ${sid} on node${node}`,
        async () => (await this.#lab.runsOn(sid)) === node,
        patienceMs,
      );
    }
    await sleep(settleMs);
  }

  #expect(sinceMs: number, expected: Expected): void {
    const found = deviation(this.#evidence.since(sinceMs), expected);
    if (found !== null) throw new Error(found);
    if (this.#watchdogs.resets().length > 0) throw new Error('a watchdog has reset its node');
  }

  /** Returns the number of acknowledged commits. Throws unless the database has all of them. */
  async #expectAllCommits(node: number): Promise<number> {
    const acknowledged = [...this.#commits.records()];
    const stored = await storedRows(this.#lab, node);
    const lost = acknowledged.filter(({ row }) => !stored.has(row));
    if (lost.length > 0) throw new Error(`${lost.length} acknowledged commits are lost, from row ${lost[0]?.row} on`);
    return acknowledged.length;
  }

  #stopMs(sinceMs: number): number {
    const facts = this.#evidence.since(sinceMs);
    const timeOf = (wanted: string) => facts.find(({ what }) => what === wanted)?.toMs ?? 0;
    return timeOf('database stopped') - timeOf('database stopping');
  }

  /** The longest time between two commits. */
  #downtimeMs(sinceMs: number): number {
    const gaps = this.#commits
      .records()
      .map(({ atMs }, i, all) => (atMs > sinceMs ? atMs - (all[i - 1]?.atMs ?? atMs) : 0));
    return gaps.reduce((longest, gap) => Math.max(longest, gap), 0);
  }
}
