/** The simulated cluster of the manual's samples, on which real commands run. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createStatusServer } from '../../src/api/status-server.js';
import { output } from '../../src/cli/kit/output.js';
import { runProgram } from '../../src/cli/program.js';
import { type HostAccess, noHosts } from '../../src/control/changes/planned-change.js';
import { LocalControl } from '../../src/control/local-control.js';
import type { Command } from '../../src/core/state/cluster-state.js';
import type { OwnReset } from '../../src/incidents/book.js';
import { causeOf, sentencesOf } from '../../src/resets/cause.js';
import { type BootNotes, NotesWriter } from '../../src/resets/notes.js';
import type { ResetReport } from '../../src/resets/report.js';
import { FaultInjection } from '../../src/sim/fault-injection.js';
import type { Fault } from '../../src/sim/faults.js';
import { SimIncidents } from '../../src/sim/world/incidents.js';
import type { SimNode } from '../../src/sim/world/node.js';
import { reportInputOf, reportsOf } from '../../src/sim/world/reports.js';
import type { SimOperation } from '../../src/sim/world/resource-faults.js';
import { World } from '../../src/sim/world/world.js';
import type { StatusReport } from '../../src/status/report.js';
import { statusReport } from '../../src/status/status.js';
import { withOutput } from '../fixtures/agent/run-holdfast.js';
import { add } from '../fixtures/core/add-resource.js';
import { request } from '../fixtures/sim/workloads.js';

const usualSocket = '/run/holdfast/holdfast.sock';
const terminal = { isTTY: true, rows: 60, columns: 80 };

/** Returns the command with its output, as a terminal shows them. */
export async function transcript(node: string, line: string, listen: (socket: string) => Promise<() => Promise<void>>) {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-samples-'));
  const socket = join(directory, 'socket');
  const close = await listen(socket);
  try {
    const { stdout, stderr } = await withOutput(() => {
      Object.assign(output.stdout, terminal);
      return runProgram('holdfast', ['--socket', socket, ...line.split(' ')]);
    });
    return `${node}# holdfast ${line}\n${stderr}${stdout}`.replaceAll(socket, usualSocket);
  } finally {
    await close();
    rmSync(directory, { recursive: true });
  }
}

function forIncidents({ endedBootId, reason, summary, lastSeenMs }: ResetReport): OwnReset {
  return { bootId: endedBootId ?? '', cause: reason ?? summary, aliveMs: lastSeenMs };
}

/** Three nodes with default times. vm:web runs on node1, vm:db on node2, and vm:mail on node3. */
export class Office {
  readonly #incidents = new Map(
    [1, 2, 3].map((nodeId) => [
      nodeId,
      new SimIncidents(() => (this.resets.get(`node${nodeId}`) ?? []).map(forIncidents)),
    ]),
  );
  readonly resets = new Map<string, ResetReport[]>();
  readonly world = new World({
    seed: 1,
    nodes: [...this.#incidents].map(([nodeId, { open }]) => ({ nodeId, name: `node${nodeId}`, incidents: open })),
  });
  readonly #faults = new FaultInjection(this.world, () => undefined);

  static async start(sids: readonly string[] = ['vm:web', 'vm:db', 'vm:mail']): Promise<Office> {
    const office = new Office();
    await office.world.run(15_000);
    await office.change(...sids.map((sid, at) => ({ ...add(sid, { agent: '' }), nodeId: at + 1 })));
    await office.world.runFor(60_000);
    return office;
  }

  change(...commands: readonly Command[]): Promise<void> {
    return request(this.world, ...commands);
  }

  inject(fault: Fault): void {
    this.#faults.inject(fault);
  }

  /** @param detail stands for the words of libvirt */
  fail(sid: string, failing: SimOperation, detail: string): void {
    this.world.setBehaviour(sid, {
      fault: ({ operation }) => (operation === failing ? { kind: 'fail', detail } : null),
    });
  }

  /** Time stands still meanwhile. */
  run(node: string, line: string): Promise<string> {
    return transcript(node, line, async (socketPath) => {
      const server = createStatusServer({
        socketPath,
        control: this.#controlOf(this.world.node(node)),
        clientCredentials: () => ({ pid: process.pid, uid: 0, gid: 0 }),
        log: { warn: () => undefined, error: () => undefined },
      });
      await server.listen();
      return () => server.close();
    });
  }

  status(node: string): StatusReport {
    return this.#controlOf(this.world.node(node)).reports.status();
  }

  #controlOf(node: SimNode): LocalControl {
    const { agent } = node;
    const incidents = this.#incidents.get(node.nodeId)?.lastBook;
    if (agent === null || !incidents) throw new Error(`no agent runs on ${node.name}`);
    const reports = {
      ...reportsOf(node, agent),
      status: () => statusReport({ ...reportInputOf(node, agent), losses: agent.losses(), incidents }),
      resets: () => ({ resets: this.resets.get(node.name) ?? [], problem: null, examining: false }),
      incidents,
    };
    const forward: HostAccess['forward'] = (asked) =>
      Promise.all(
        this.world.nodes
          .filter(({ name }) => !('node' in asked) || asked.node === null || asked.node === name)
          .map(async (each) => ({ node: each.name, answer: await this.#controlOf(each).serve(asked) })),
      );
    return new LocalControl(agent, node.drivers, reports, null, { ...noHosts, forward });
  }
}

/** Returns the last notes that the agent writes before its node is reset. */
export async function notesUntilReset(world: World, node: SimNode): Promise<BootNotes> {
  const { agent, clock } = node;
  if (agent === null) throw new Error(`no agent runs on ${node.name}`);
  const saved: BootNotes[] = [];
  const writer = new NotesWriter({
    agent,
    clock,
    keeper: () => ({ state: 'armed', petError: null }),
    earlierTrouble: null,
    save: async (notes) => void saved.push(notes),
    log: { warn: () => undefined },
  });
  for (let second = 0; node.up && second < 120; second++) {
    writer.look();
    await world.runFor(1_000);
  }
  const last = saved.at(-1);
  if (node.up || last === undefined) throw new Error(`${node.name} was not reset`);
  return last;
}

/** A simulated node has no journal and no device file, so those two parts of the evidence are given here. */
export function resetAfter(notes: BootNotes, bootedMs: number): ResetReport {
  const { bootId, aliveMs } = notes;
  const log = { bootId, lines: [], lastMs: aliveMs, orderly: false, panic: null };
  const evidence = {
    notes,
    log,
    watchdogs: [{ device: '/dev/watchdog0', bootStatus: 0 }],
    validation: null,
    panic: null,
  };
  const times = { lastSeenMs: aliveMs, bootedMs, acknowledgedMs: null };
  return {
    endedBootId: bootId,
    bootId: '',
    ...causeOf(evidence),
    ...times,
    evidence: sentencesOf(evidence),
    lastLines: [],
  };
}
