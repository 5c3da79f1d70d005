/**
 * Derives a plan from one that has reached something rare. A run is deterministic, so it still gets there if the plan only
 * changes from that moment on. New faults are taken from freshly drawn plans, so every new kind of fault is mutated in
 * without a change here.
 */

import { isMark } from '../../../../src/core/marks.js';
import type { Fault, TimedFault } from '../../../../src/sim/faults.js';
import { type FuzzPlan, withFaults } from '../../../../src/sim/fuzz/plan.js';
import { swarmPlan } from '../../../../src/sim/fuzz/swarm.js';
import type { Random } from '../../../../src/sim/world/time.js';
import { faultsAfterSetUp, fits, isClosed, setUpMs } from './fitting.js';
import type { Parent } from './population.js';

interface Scene {
  readonly random: Random;
  readonly parent: Parent;
  /** The moment around which the plan changes. */
  readonly atMs: number;
  /** Another plan that has reached something rare. */
  readonly other: Parent;
}

type Mutation = (plan: FuzzPlan, scene: Scene) => FuzzPlan;

/** Drawn uniformly, so one that is listed twice is twice as frequent. */
const additions: readonly Mutation[] = [splice, splice, cross, strike, strike, commands, commands, repeat, fill];
const variations: readonly Mutation[] = [reseed, shift, drop];
/** A plan may grow to this length. */
const longestMs = 300_000;
/** `fill` adds a command for each such time. */
const busyPauseMs = 10_000;
/** Most resources are running this long after the set-up. */
const startsMs = 3_000;

export function mutate(parent: Parent, other: Parent, random: Random): FuzzPlan {
  const { plan } = parent;
  const fromMs = setUpMs(plan) + startsMs;
  const isInPlan = parent.rareMs >= fromMs && parent.rareMs < plan.faultsEndMs;
  const atMs = isInPlan && random.chance(0.8) ? parent.rareMs : random.int(fromMs, Math.max(fromMs, plan.faultsEndMs));
  const scene = { random, parent, atMs, other };
  if (isClosed(plan)) return reseed(plan, scene);
  if (random.chance(0.15)) return prolong(plan, scene);
  let child = random.chance(0.5) ? cutAt(plan, atMs + random.int(2_000, 20_000)) : plan;
  for (let count = random.pick([1, 1, 2, 2, 3, 4]) ?? 1; count > 0; count--)
    child = random.pick(random.chance(0.8) ? additions : variations)?.(child, scene) ?? child;
  return withEnd(child, scene);
}

/** Nothing is repaired from this moment on, until every promise has become due. */
function prolong(plan: FuzzPlan, { random, atMs }: Scene): FuzzPlan {
  const cut = cutAt(plan, atMs + random.int(1, 5_000));
  return { ...cut, faultsEndMs: cut.faultsEndMs + plan.fenceBoundMs + random.int(40_000, 120_000) };
}

/** Some consecutive faults of a fresh plan. */
function splice(plan: FuzzPlan, { random, atMs }: Scene): FuzzPlan {
  return withAdded(plan, excerpt(freshFaults(plan, random), random), atMs + random.int(-4_000, 4_000), random);
}

/** The faults that led another plan to something rare. */
function cross(plan: FuzzPlan, { random, atMs, other }: Scene): FuzzPlan {
  const faults = faultsAfterSetUp(other.plan).filter((each) => each.atMs <= other.rareMs + 2_000);
  return withAdded(plan, faults.slice(-random.int(1, 6)), atMs + random.int(-4_000, 10_000), random);
}

/** The same faults once more, against the state that they have left behind. */
function repeat(plan: FuzzPlan, { random, atMs }: Scene): FuzzPlan {
  const earlier = faultsAfterSetUp(plan).filter((each) => each.atMs <= atMs);
  return withAdded(plan, excerpt(earlier, random), atMs + random.int(0, 20_000), random);
}

/** A fault within milliseconds of one of the marks that the parent reaches next. */
function strike(plan: FuzzPlan, { random, parent, atMs }: Scene): FuzzPlan {
  const marks = [...parent.reached.firstMs].flatMap(([goal, firstMs]) => {
    const step = typeof goal === 'string' && goal.startsWith('mark ') ? goal.slice('mark '.length) : '';
    return isMark(step) && firstMs >= atMs - 2_000 && firstMs < plan.faultsEndMs ? { step, firstMs } : [];
  });
  const mark = random.pick(marks.sort((a, b) => a.firstMs - b.firstMs).slice(0, 5));
  const [first, ...rest] = excerpt(freshFaults(plan, random), random).slice(0, 2);
  if (mark === undefined || first === undefined) return plan;
  const trigger = { step: mark.step, delayMs: random.int(0, random.pick([2, 20, 200]) ?? 0) };
  return withAdded(plan, [{ ...first, trigger }, ...rest], Math.floor(mark.firstMs) - 1, random);
}

/** Several commands and faults in quick succession, all about one resource. */
function commands(plan: FuzzPlan, { random, atMs }: Scene): FuzzPlan {
  const sid = random.pick(plan.sids) ?? '';
  const drawn = [1, 2, 3].flatMap(() => freshFaults(plan, random)).filter(({ fault }) => sidOf(fault) !== undefined);
  let afterMs = 0;
  const added = Array.from({ length: random.int(1, 5) }, () => random.pick(drawn) ?? [])
    .flat()
    .map(({ fault }) => {
      afterMs += random.int(0, random.pick([50, 1_000, 8_000]) ?? 0);
      const about = JSON.stringify(fault).replaceAll(`"${sidOf(fault)}`, `"${sid}`);
      return { atMs: afterMs, fault: JSON.parse(about) };
    });
  return withAdded(plan, added, atMs + random.int(-2_000, 2_000), random);
}

/** Commands in the pauses, in which the cluster would only wait for timers. Unlike faults, they suspend no promise. */
export function fill(plan: FuzzPlan, { random }: Pick<Scene, 'random'>): FuzzPlan {
  const isCommand = ({ fault }: TimedFault): boolean => ['ask', 'request', 'apply'].includes(fault.kind);
  const drawn = isClosed(plan) ? [] : [1, 2, 3].flatMap(() => freshFaults(plan, random)).filter(isCommand);
  const added = plan.faults.flatMap(({ atMs }, i) => {
    const untilMs = plan.faults[i + 1]?.atMs ?? plan.faultsEndMs;
    return Array.from({ length: Math.floor((untilMs - atMs) / busyPauseMs) }, () => random.pick(drawn)?.fault ?? [])
      .flat()
      .map((fault) => ({ atMs: random.int(atMs + 1, untilMs), fault }));
  });
  return withFaults(plan, added);
}

/** The same plan with other delays in the world. */
function reseed(plan: FuzzPlan, { random }: Pick<Scene, 'random'>): FuzzPlan {
  return { ...plan, seed: random.int(1, 999_999_999) };
}

/** Stretches or shortens the pause before one fault. */
function shift(plan: FuzzPlan, { random }: Scene): FuzzPlan {
  const index = plan.faults.indexOf(random.pick(faultsAfterSetUp(plan)) ?? { atMs: 0, fault: { kind: 'heal' } });
  const pauseMs = (plan.faults[index]?.atMs ?? 0) - (plan.faults[index - 1]?.atMs ?? 0);
  const byMs = random.chance(0.6) ? -random.int(0, Math.max(0, pauseMs - 1)) : random.int(1, plan.fenceBoundMs);
  if (index < 1) return plan;
  const faults = plan.faults.map((each, i) => (i < index ? each : { ...each, atMs: each.atMs + byMs }));
  return { ...plan, faults, faultsEndMs: plan.faultsEndMs + byMs };
}

/** Dropping a repair makes a fault last. */
function drop(plan: FuzzPlan, { random }: Scene): FuzzPlan {
  const dropped = random.pick(faultsAfterSetUp(plan));
  return { ...plan, faults: plan.faults.filter((each) => each !== dropped) };
}

function cutAt(plan: FuzzPlan, faultsEndMs: number): FuzzPlan {
  return { ...plan, faults: plan.faults.filter(({ atMs }) => atMs < faultsEndMs), faultsEndMs };
}

/** The repair follows the last fault at once, or only when the cluster has had the time to fail over. */
function withEnd(plan: FuzzPlan, { random, parent }: Scene): FuzzPlan {
  const lastMs = plan.faults.at(-1)?.atMs ?? 0;
  const waitMs = random.chance(0.5) ? random.int(1, 10_000) : plan.fenceBoundMs + random.int(15_000, 45_000);
  const endMs = Math.max(plan.faultsEndMs, lastMs + waitMs);
  return cutAt(plan, Math.min(endMs, Math.max(longestMs, parent.plan.faultsEndMs)));
}

/** The faults of a new plan for a cluster like this one. */
function freshFaults(plan: FuzzPlan, random: Random): TimedFault[] {
  const { nodes, hasPulseDisk = false, hasFenceDevices = false, hasSupplies = false, drbd } = plan;
  const mix = { nodes: nodes.length, hasPulseDisk, hasFenceDevices, hasSupplies, hasDrbd: drbd !== undefined };
  return faultsAfterSetUp(swarmPlan(random.int(1, 999_999_999), mix)).filter((each) => fits(plan, each));
}

function excerpt(faults: readonly TimedFault[], random: Random): TimedFault[] {
  const from = random.chance(0.4) ? 0 : random.int(0, Math.max(0, faults.length - 1));
  return faults.slice(from, from + random.int(1, 8));
}

/** Adds those of the faults that fit, beginning at `atMs`. Half of the time, their long pauses are cut short. */
function withAdded(plan: FuzzPlan, faults: readonly TimedFault[], atMs: number, random: Random): FuzzPlan {
  const longestPauseMs = random.chance(0.5) ? 5_000 : Number.POSITIVE_INFINITY;
  let nextMs = Math.max(Math.round(atMs), setUpMs(plan) + 1);
  const added = faults.map((each, i) => {
    nextMs += Math.min(longestPauseMs, each.atMs - (faults[i - 1] ?? each).atMs);
    return { ...each, atMs: nextMs };
  });
  const all = [...plan.faults, ...added.filter((each) => fits(plan, each))];
  return { ...plan, faults: all.sort((a, b) => a.atMs - b.atMs) };
}

function sidOf(fault: Fault): string | undefined {
  if (fault.kind === 'request') return fault.path.includes('{sid}') ? fault.name : undefined;
  const subject = fault.kind === 'ask' ? fault.command : fault;
  return 'sid' in subject ? subject.sid : undefined;
}
