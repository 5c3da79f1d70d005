/** Holds Holdfast to its word: in the settled cluster of a random run, it asks, then acts, then compares. */

import { limitsMemory } from '../../../core/manager/memory/limit.js';
import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import { bytesPerMiB } from '../../../core/state/load.js';
import { activeReboot } from '../../../core/state/rolling-reboot.js';
import type { World } from '../../world/world.js';
import { tryChange } from './change.js';
import { conditions } from './conditions.js';
import type { Trials } from './draw.js';
import { tryLoss, tryPowerOff } from './node-loss.js';
import { isOfReboot, tryRollingReboot } from './rolling-reboot.js';
import { pick, type Run, Stage } from './stage.js';

const settleMs = 400_000;

/** No forecast knows how long a migration takes. */
function mayTimeOut({ timeoutMigrateS }: ServiceRecord): boolean {
  return timeoutMigrateS > 0 && timeoutMigrateS < 60;
}

/** Where memory is no limit, placement avoids nodes by its measured use. A forecast assumes that a guest will use what it is given. */
function fillMemory(world: World, { sid, memoryMiB = 0 }: { readonly sid: string; readonly memoryMiB?: number }): void {
  const memoryBytes = memoryMiB * bytesPerMiB;
  if (memoryBytes > 0 && !limitsMemory(world.state)) world.loads.set(sid, { maxMemoryBytes: memoryBytes, memoryBytes });
}

async function comesToRest(stage: Stage): Promise<boolean> {
  const isWorking = (): boolean => stage.upNodes.every(({ agent }) => agent?.node.cluster?.replica.view != null);
  return isWorking() && (await stage.settle(settleMs)) && isWorking() && stage.isPredictable;
}

export async function runTrials(run: Run, { layout, traits, brokenLinks = [], steps }: Trials): Promise<void> {
  const stage = new Stage(run);
  const { world } = run;
  const [node] = stage.upNodes;
  if (node === undefined) return;
  for (const [sid, each] of Object.entries(traits)) world.resources.traits.set(sid, each);
  world.resources.breakLinks(brokenLinks, (nodeId) => world.state.nodes[nodeId]?.name ?? `node${nodeId}`);
  const erratic = Object.values(world.state.services).filter((each) => run.isErratic(each.sid) || mayTimeOut(each));
  for (const { sid } of erratic) await stage.commit(node, { type: 'resource-remove', sid, purge: true });
  // The dynamic scheduler ranks nodes by what a guest turns out to use once it runs, which no forecast can know.
  const hasSizes = layout.some((command) => command.type === 'resource-add' && (command.memoryMiB ?? 0) > 0);
  if (hasSizes && world.state.options.scheduler === 'dynamic')
    await stage.commit(node, { type: 'options-set', changes: { scheduler: 'static' } });
  for (const command of layout) {
    if (command.type === 'resource-add') fillMemory(world, command);
    await stage.commit(node, command);
  }
  for (const trial of steps) {
    for (const fault of trial.faults ?? []) run.inject(fault);
    if (!(await comesToRest(stage))) return;
    const subject = trial.condition && pick(stage.upNodes, trial.node);
    if (trial.condition && subject) {
      stage.isHealthy = false;
      await conditions[trial.condition](stage, subject);
      if (!(await comesToRest(stage))) return;
    }
    const { kind } = trial;
    if (kind === 'loss') await tryLoss(stage, trial, subject);
    else if (kind === 'power-off') await tryPowerOff(stage, trial);
    else if (isOfReboot(kind)) await tryRollingReboot(stage, { ...trial, kind });
    else await tryChange(stage, { ...trial, kind });
    if (activeReboot(world.state) !== undefined) return;
    // No forecast knows how long a health probe takes.
    if (trial.breaksProbe || trial.hasBystander) return;
  }
}
