/** Draws a rolling reboot that is under way when the other faults strike, with its operator and the site's hooks. */

import type { ChangePath } from '../../control/changes/table.js';
import type { Fault, TimedFault } from '../faults.js';
import type { SimNodeOptions } from '../world/options.js';
import { Random } from '../world/time.js';
import { bootstrapMs, type FuzzPlan, startedMs, withFaults } from './plan.js';

/** Keeps these draws independent of all others. */
const salt = 311 * 2 ** 32;
const share = 0.15;
/** A turn takes about this long, with its reboot. */
const turnMs = 35_000;

const path = {
  start: '/v1/cluster/reboot',
  pause: '/v1/cluster/reboot/pause',
  resume: '/v1/cluster/reboot/resume',
  cancel: '/v1/cluster/reboot/cancel',
} as const satisfies Record<string, ChangePath>;

/** The faults of a plan begin when its slowest node has booted, so call this last. */
export function withRollingReboot(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + salt);
  if (!random.chance(share)) return plan;
  const bootedMs = plan.times?.bootMs[1] ?? 0;
  const startMs = bootedMs + startedMs - random.int(0, 6_000);
  // A run is refused while a node is missing, so it gets a head start on the other faults.
  const leadMs = startMs - bootedMs - bootstrapMs + random.int(0, random.pick([15_000, 2 * turnMs]) ?? 0);
  const isSetUp = ({ atMs }: TimedFault): boolean => atMs <= bootedMs + bootstrapMs + 1_000;
  const delayed: FuzzPlan = {
    ...plan,
    nodes: plan.nodes.map((node) => ({ ...node, ...someHost(random) })),
    faults: plan.faults.map((timed) => (isSetUp(timed) ? timed : { ...timed, atMs: timed.atMs + leadMs })),
    faultsEndMs: plan.faultsEndMs + leadMs,
  };
  const draw = new Draw(delayed, random, startMs);
  const added = [
    { atMs: startMs, fault: draw.start() },
    ...draw.some(0, 1, () => [{ atMs: draw.anyTime(), fault: draw.start() }]),
    ...draw.some(0, 3, () => draw.hookTrouble()),
    ...draw.some(0, 2, () => draw.intervention()),
    ...draw.some(0, 1, () => draw.troubleAtGrant()),
    ...draw.some(0, 3, () => [draw.after('reboot-halted', draw.anyTime(), draw.continuation())]),
  ];
  return withTrial(withFaults(delayed, added), random);
}

/** Some hosts are away for longer than the others wait before a failover. */
function someHost(random: Random): Partial<SimNodeOptions> {
  const rebootMs = random.chance(0.85) ? random.int(3_000, 25_000) : random.int(25_000, 120_000);
  return { rebootMs, hasOkToStop: random.chance(0.6), needsReboot: random.chance(0.7) };
}

/** The tables of changes alone would try a run in few seeds. */
function withTrial(plan: FuzzPlan, random: Random): FuzzPlan {
  const { trials } = plan;
  if (trials === undefined || !random.chance(0.4)) return plan;
  const kind = random.pick([path.start, ...Object.values(path)]) ?? path.start;
  const trial = { kind, resource: 0, node: random.int(0, 99), by: random.int(0, 99), variant: random.int(0, 83) };
  return { ...plan, trials: { ...trials, steps: [trial, ...trials.steps.slice(1)] } };
}

class Draw {
  readonly #plan: FuzzPlan;
  readonly #random: Random;
  readonly #startMs: number;

  constructor(plan: FuzzPlan, random: Random, startMs: number) {
    this.#plan = plan;
    this.#random = random;
    this.#startMs = startMs;
  }

  some(least: number, most: number, draw: () => TimedFault[]): TimedFault[] {
    return Array.from({ length: this.#random.int(least, most) }, draw).flat();
  }

  /** Returns a time at which the run is likely to be in progress. */
  anyTime(): number {
    const endMs = Math.min(this.#plan.faultsEndMs, this.#startMs + this.#plan.nodes.length * turnMs);
    return this.#random.int(this.#startMs, endMs);
  }

  after(step: 'reboot-granted' | 'reboot-halted', atMs: number, fault: Fault): TimedFault {
    return { atMs, fault, trigger: { step, delayMs: this.#random.int(0, this.#random.pick([50, 1_500]) ?? 0) } };
  }

  /** Some go straight to the log, as when the cluster changes between the agent's checks and the commit. */
  start(): Fault {
    const random = this.#random;
    const { nodes, sids } = this.#plan;
    const chosen = random.chance(0.5) ? [] : [...new Set(nodes.map(() => this.#anyNode()))];
    const someVms = sids.filter((sid) => sid.startsWith('vm:') && random.chance(0.5));
    const allowRestart = random.pick(['all', [], someVms] as const) ?? [];
    const stopUnmanaged = random.chance(0.5);
    if (random.chance(0.6)) {
      const names = chosen.map((nodeId) => `node${nodeId}`);
      return this.#request(path.start, { nodes: names, ifNeeded: random.chance(0.25), allowRestart, stopUnmanaged });
    }
    const nodeIds = chosen.length > 0 ? chosen : nodes.map(({ nodeId }) => nodeId);
    const request = { nodeIds, acceptedRestarts: allowRestart, stopsUnmanaged: stopUnmanaged };
    return { kind: 'ask', node: this.#anyNode(), command: { type: 'rolling-reboot-start', ...request } };
  }

  continuation(): Fault {
    if (this.#random.chance(0.15)) return this.#request(path.cancel);
    return this.#request(path.resume, { skip: this.#random.chance(0.35) });
  }

  /** The operator cancels the run, or pauses it for a while. */
  intervention(): TimedFault[] {
    const random = this.#random;
    const atMs = this.anyTime();
    const fault = this.#request(random.chance(0.25) ? path.cancel : path.pause);
    return [
      random.chance(0.5) ? this.after('reboot-granted', atMs, fault) : { atMs, fault },
      { atMs: atMs + random.int(100, turnMs), fault: this.continuation() },
    ];
  }

  hookTrouble(): TimedFault[] {
    const random = this.#random;
    const [node, atMs] = [this.#anyNode(), random.chance(0.6) ? this.#startMs : this.anyTime()];
    const endMs = atMs + random.int(5_000, 2 * turnMs);
    if (random.chance(0.3)) {
      return [
        { atMs, fault: { kind: 'ok-to-stop', node, agrees: false } },
        { atMs: endMs, fault: { kind: 'ok-to-stop', node, agrees: true } },
      ];
    }
    const hook = random.pick(['before-reboot', 'before-reboot', 'after-reboot', 'after-run'] as const) ?? 'after-run';
    const how = random.pick(['works', 'fails', 'restarts-agent'] as const) ?? 'works';
    const fault = { kind: 'reboot-hook', node, hook, how, tookMs: random.int(0, 20_000) } as const;
    const repair = { atMs: endMs, fault: { ...fault, how: 'works' } } as const;
    return [{ atMs, fault }, ...(how === 'fails' ? [repair] : [])];
  }

  /** Between its grant and its reboot, a node or its peer fails, and the operator may call the reboot off. */
  troubleAtGrant(): TimedFault[] {
    const random = this.#random;
    const [node, atMs] = [this.#anyNode(), random.chance(0.5) ? this.#startMs : this.anyTime()];
    const forMs = random.int(1_000, turnMs);
    const [fault, repair] = random.pick<readonly [Fault, Fault?]>([
      [{ kind: 'stall-agent', node, whileMs: forMs }],
      [{ kind: 'kill-agent', node, restartMs: forMs }],
      [
        { kind: 'cable', node, plugged: false },
        { kind: 'cable', node, plugged: true },
      ],
      [
        { kind: 'power-off', nodes: [node] },
        { kind: 'power-on', nodes: [node] },
      ],
    ]) ?? [{ kind: 'heal' }];
    const later = (delayMs: number, then: Fault): TimedFault => ({
      atMs,
      fault: then,
      trigger: { step: 'reboot-granted', delayMs },
    });
    const delayMs = random.int(0, 1_000);
    return [
      later(delayMs, fault),
      ...(repair === undefined ? [] : [later(delayMs + forMs, repair)]),
      ...(random.chance(0.4) ? [later(delayMs + random.int(0, forMs), this.#request(path.cancel))] : []),
    ];
  }

  #request(to: ChangePath, body: object = {}): Fault {
    return { kind: 'request', node: this.#anyNode(), path: to, name: '', body };
  }

  #anyNode(): number {
    return this.#random.pick(this.#plan.nodes)?.nodeId ?? 1;
  }
}
