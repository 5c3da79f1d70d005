/**
 * The table of faults, and the courses that most of them take. To add a fault, add a row to `faults`: its course
 * injects the fault with a command of `scripts/lab` and says what must follow.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Lab } from '../cluster/lab.js';
import { until } from '../command.js';
import { nodeFaults } from '../runner/node-faults.js';
import { lateStorage } from './late-storage.js';
import type { Run } from './run.js';
import { backlog, diskFull, powerLoss } from './write-faults.js';

interface Fault {
  readonly name: string;
  /** Explains the fault in the table at the end. */
  readonly note: string;
  readonly course: (run: Run) => Promise<void>;
  /** The node that must run the resource, by the number of the run. Without it the resource stays where it is. */
  readonly place?: (number: number) => number;
  /** Runs this many times as often as the others, and at least once. */
  readonly timesFactor?: number;
}

/**
 * While corosync alone has failed on a node, its agent's pulses keep the lease until the others have a new view. That
 * takes at most token + consensus + 4 s (`holdfast timing`).
 */
const newViewMs = 6_200;

type Injection = (lab: Lab, node: number) => Promise<unknown>;

export const faults: readonly Fault[] = [
  ...(['link-cut', 'isolation'] as const).map((name) => ({
    name,
    note: `the node ${nodeFaults[name].text}`,
    course: resetAndTakeover(nodeFaults[name].strike),
  })),
  {
    name: 'cut-in',
    note: 'the node receives nothing',
    course: resetOrRideThrough((lab, node) => lab.run('cut', node, 'in')),
  },
  {
    name: 'cut-out',
    note: 'nothing that the node sends arrives',
    course: resetOrRideThrough((lab, node) => lab.run('cut', node, 'out')),
  },
  {
    name: 'corosync-killed',
    note: 'SIGKILL, not restarted',
    course: resetAndTakeover((lab, node) => lab.run('kill', node), newViewMs),
  },
  {
    name: 'corosync-stopped',
    note: 'SIGSTOP',
    course: resetAndTakeover((lab, node) => lab.run('pause', node), newViewMs),
  },
  {
    name: 'corosync-continued',
    note: 'corosync stops, and resumes after the failover because the watchdog failed to reset the node',
    course: continuedAfterTakeover,
  },
  {
    name: 'corosync-backlog',
    note: 'corosync stops for 110 s under large changes, on a node that runs nothing',
    place: (number) => (number % 3) + 1,
    course: backlog,
  },
  {
    name: 'agent-restarted',
    note: 'SIGKILL, restarted after 300 ms; no reset, and the resource keeps running',
    course: agentRestarted,
  },
  {
    name: 'agent-killed',
    note: 'SIGKILL, not restarted',
    course: resetAndTakeover(async (lab, node) => {
      await lab.run('agent-hold', node);
      await lab.run('agent-kill', node);
    }),
  },
  {
    name: 'agent-crashing',
    note: 'the node is isolated, and its agent is killed every 2 s and restarted after 300 ms',
    course: resetThoughCrashing,
  },
  {
    name: 'agent-stopped',
    note: 'SIGSTOP, which also stops the watchdog keeper',
    course: resetAndTakeover((lab, node) => lab.run('agent-pause', node)),
  },
  {
    name: 'javascript-blocked',
    note: 'an endless loop in JavaScript, while the watchdog keeper thread keeps running',
    course: resetAndTakeover(async (lab, node) => {
      process.kill(Number(await lab.run('agent-pid', node)), 'SIGUSR2');
    }),
  },
  {
    name: 'disk-full',
    note: 'in turn on node1 (the leader), node2 and node3; no reset',
    place: (number) => ((number - 1) % 3) + 1,
    course: diskFull,
  },
  {
    name: 'same-boot-id',
    note: 'a node that was declared fenced comes back with the same boot id, and is reset again',
    course: sameBootId,
  },
  {
    name: 'power-loss',
    note: 'all nodes lose power at once while clients write; every committed change is still there',
    timesFactor: 4,
    course: powerLoss,
  },
  {
    name: 'late-storage',
    note: 'all nodes lose power, and the storage of a resource is back ten minutes after them',
    timesFactor: 0.01,
    course: lateStorage,
  },
];

/** The node is reset within the bound, and another one takes over. The lease may live on for `heldMs` at first. */
function resetAndTakeover(injection: Injection, heldMs = 0): Fault['course'] {
  return async (run) => {
    await run.inject(() => injection(run.lab, run.node));
    await run.awaitReset(run.node);
    await run.awaitTakeover(heldMs);
    run.expectResets(run.node);
  };
}

/** Corosync may survive the fault, and then the resource must stay where it is. Otherwise the node is reset. */
function resetOrRideThrough(injection: Injection): Fault['course'] {
  return async (run) => {
    await run.inject(() => injection(run.lab, run.node));
    const watchMs = run.boundMs + 5_000;
    const isReset = () => run.watchdogs.of(run.node).resetAfter(run.injectedMs) !== null;
    const isOver = () => isReset() || run.nowMs() - run.injectedMs > watchMs;
    await until('a reset, or none within the bound', isOver, watchMs + 5_000);
    if (isReset()) {
      await run.awaitReset(run.node);
      await run.awaitTakeover();
      run.expectResets(run.node);
    } else {
      run.expectUndisturbed();
      run.expectResets();
      run.notes.push('kept its quorum');
    }
  };
}

/** The restarted agent pets the watchdog in time, and neither the node nor the resource notices anything. */
async function agentRestarted(run: Run): Promise<void> {
  await run.inject(() => run.lab.run('agent-kill', run.node));
  const petsAgain = async () => {
    const watchdog = (await run.lab.status(run.node))?.watchdog;
    return watchdog?.state === 'armed' && watchdog.pets > 0;
  };
  await until('the agent to pet the watchdog again', petsAgain, run.boundMs);
  run.figures.armedAgainMs = run.nowMs() - run.injectedMs;
  // Longer than any lease lasts.
  await sleep(Math.max(0, run.injectedMs + 0.7 * run.boundMs - run.nowMs()));
  run.expectUndisturbed();
  run.expectResets();
  run.figures.petGapMs = run.watchdogs.of(run.node).longestPetGapMs();
}

/** The death of an agent may pet the watchdog. However often it dies, that must not save a node that is isolated. */
async function resetThoughCrashing(run: Run): Promise<void> {
  await run.inject(() => run.lab.run('cut', run.node));
  const crashes = crashUntil(run, run.injectedMs + run.boundMs + 1_000);
  await run.awaitReset(run.node);
  run.notes.push(`${await crashes} deaths`);
  await run.awaitTakeover();
  run.expectResets(run.node);
}

/** Kills the agent every two seconds until `endMs`, or until the node is off. Returns how often. */
async function crashUntil(run: Run, endMs: number): Promise<number> {
  for (let deaths = 0; ; deaths++) {
    await sleep(2_000);
    if (run.nowMs() > endMs || (await run.lab.try('agent-kill', run.node)).code !== 0) return deaths;
  }
}

/**
 * A watchdog that fails to reset: the node stays up with its corosync stopped. The lab kills the resource when the
 * watchdog fires, as a reset would have done. When corosync resumes after the failover, the node has to find out that
 * it was declared fenced, and request its reset.
 */
async function continuedAfterTakeover(run: Run): Promise<void> {
  const { lab, node } = run;
  await lab.run('emulator', node, 'no-reboot', 'on');
  await run.inject(() => lab.run('pause', node));
  const withheld = () => run.watchdogs.of(node).resetWithheldAfter(run.injectedMs);
  const reset = await until('the watchdog to fire', withheld, run.boundMs + 5_000);
  await lab.run('in', node, 'kill', '-KILL', run.before.pid);
  run.recordReset(reset);
  await run.awaitTakeover(newViewMs);
  const continuedMs = run.nowMs();
  await lab.run('resume', node);
  const knows = () => run.agentSaid(node, 'this boot was declared fenced');
  await until('the node to learn that it was declared fenced', knows, 15_000);
  const asks = () => run.watchdogs.of(node).resetRequestedAfter(continuedMs);
  await until('the node to ask for its reset', asks, 10_000);
  await sleep(2_000);
  const pets = run.watchdogs.of(node).petsBetween(reset.atMs, Number.POSITIVE_INFINITY);
  run.expect(pets === 0, `the node petted ${pets} times after its lease had ended`);
  await lab.run('emulator', node, 'no-reboot', 'off');
  await until('the reset', () => run.watchdogs.of(node).resetAfter(continuedMs), run.boundMs);
  run.expect(run.instances().length === 2, 'the resource was started again after the takeover');
  run.expectResets(node);
}

/** A boot that was declared fenced but comes back was never really reset. Its agent must have it reset now. */
async function sameBootId(run: Run): Promise<void> {
  const { lab, node } = run;
  await run.inject(() => lab.run('cut', node));
  await run.awaitReset(node);
  await run.awaitTakeover();
  await lab.heal();
  const backMs = run.nowMs();
  await lab.run('boot', node, '--same-boot-id');
  await run.awaitReset(node, backMs);
  const knows = run.agentSaid(node, 'this boot was declared fenced');
  run.expect(knows, 'the node did not say that it was declared fenced');
  run.expect(run.instances().length === 2, 'the resource was started again after the takeover');
  run.expectResets(node, node);
}
