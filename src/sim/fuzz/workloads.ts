/** Workloads whose resources compete: for their order, for the workers of a node, or for its memory. */

import type { Command } from '../../core/state/cluster-state.js';
import type { ResourceSettings } from '../../core/state/settings.js';
import type { TimedFault } from '../faults.js';
import { capacityWithHugePages, defaultCapacity, hugePagesDefinition } from '../world/load-meter.js';
import { Random } from '../world/time.js';
import { bootstrapMs, type FuzzPlan } from './plan.js';

type Addition = Command & { type: 'resource-add' };

const workloads = { stack: withStack, busy: withBusyNodes, large: withLargeResources } as const;
export type Workload = keyof typeof workloads;
const workloadNames = ['stack', 'large', 'busy'] as const satisfies Workload[];
const chances: Readonly<Record<Workload, number>> = { stack: 0.2, large: 0.15, busy: 0.04 };

/** Keeps these draws independent of all others. */
const workloadSalt = 23 * 2 ** 32;

/** @param wanted the seed may add others */
export function withWorkloads(plan: FuzzPlan, wanted?: Workload): FuzzPlan {
  const random = new Random(plan.seed + workloadSalt);
  const chosen = workloadNames.filter((name) => random.chance(chances[name]) || name === wanted);
  const named: FuzzPlan = { ...plan, sources: [...(plan.sources ?? []), ...chosen] };
  const changed = chosen.reduce((each, name) => workloads[name](each, random), named);
  // An OCF resource cannot be forced off.
  return random.chance(0.3) ? JSON.parse(JSON.stringify(changed).replaceAll('"ct:201"', '"ocf:201"')) : changed;
}

/** Each resource requires those before it: as a stack, or on any node. */
function withStack(plan: FuzzPlan, random: Random): FuzzPlan {
  const stack = random.chance(0.6) ? 'db' : '';
  const parts: string[] = [];
  // A container cannot migrate live, like a file system.
  const isBase = (timed: TimedFault): boolean => additionIn(timed)?.sid === 'ct:201';
  const faults = random.chance(0.7)
    ? [...plan.faults.filter(isBase), ...plan.faults.filter((timed) => !isBase(timed))]
    : plan.faults;
  const changed = withAdditions({ ...plan, faults }, ({ sid }) => {
    if (parts.length >= 3) return {};
    const requires = [...parts];
    parts.push(sid);
    return { stack, requires, after: [], startDelayS: random.chance(0.2) ? 2 : 0 };
  });
  return { ...changed, behaviour: { ...plan.behaviour, stopMs: [500, 3_000] } };
}

/** The monitors alone need more than the one worker that there is. */
function withBusyNodes(plan: FuzzPlan, random: Random): FuzzPlan {
  const changed = withAdditions(plan, () => ({ monitorIntervalS: 1 }));
  const [model] = changed.faults.flatMap((timed) => additionIn(timed) ?? []);
  if (model === undefined) return plan;
  const plain = {
    requested: 'started',
    requires: [],
    after: [],
    stack: '',
    memoryMiB: 0,
    nodeId: random.pick(plan.nodes)?.nodeId ?? null,
  } as const;
  const commands: Command[] = [
    { type: 'options-set', changes: { maxWorkers: 1 } },
    ...['ct:301', 'ct:302', 'ct:303'].map((sid) => ({ ...model, ...plain, sid })),
  ];
  const asked = commands.map(
    (command): TimedFault => ({ atMs: bootstrapMs, fault: { kind: 'ask', node: 1, command } }),
  );
  return {
    ...changed,
    faults: [...asked, ...changed.faults],
    behaviour: { ...plan.behaviour, monitorMs: [1_000, 1_500] },
  };
}

/** Names the size that the nodes have as their default, for both of its NUMA cells. */
const sizedHugePages =
  "<domain><memoryBacking><hugepages><page size='2' unit='M' nodeset='0-1'/></hugepages></memoryBacking><cell id='0'/><cell id='1'/></domain>";

function withLargeResources(plan: FuzzPlan, random: Random): FuzzPlan {
  const nodeMiB = defaultCapacity.memoryBytes / 2 ** 20;
  const sized = withAdditions(plan, () => ({ memoryMiB: (nodeMiB * random.int(2, 6)) / 8 }));
  if (!random.chance(0.4)) return sized;
  const nodes = plan.nodes.map((node) => ({ ...node, load: capacityWithHugePages() }));
  const definitions = ['', '', hugePagesDefinition, sizedHugePages];
  return withAdditions({ ...sized, nodes }, () => ({ definition: random.pick(definitions) ?? '' }));
}

function additionIn({ atMs, fault }: TimedFault): Addition | null {
  return atMs === bootstrapMs && fault.kind === 'ask' && fault.command.type === 'resource-add' ? fault.command : null;
}

/** Changes the resources with which the run begins. */
function withAdditions(plan: FuzzPlan, changes: (addition: Addition) => Partial<ResourceSettings>): FuzzPlan {
  const faults = plan.faults.map((timed): TimedFault => {
    const addition = additionIn(timed);
    if (addition === null || timed.fault.kind !== 'ask') return timed;
    return { ...timed, fault: { ...timed.fault, command: { ...addition, ...changes(addition) } } };
  });
  return { ...plan, faults };
}
