/** Holds Holdfast to its word: in the settled cluster of a random run, it asks, then acts, then compares. */

import { tryChange } from './change.js';
import type { Trials } from './draw.js';
import { tryLoss, tryPowerOff } from './node-loss.js';
import { type Run, Stage } from './stage.js';

const settleMs = 400_000;

export async function runTrials(run: Run, { layout, traits, steps }: Trials): Promise<void> {
  const stage = new Stage(run);
  const { world } = run;
  const [node] = stage.upNodes;
  if (node === undefined) return;
  for (const [sid, each] of Object.entries(traits)) world.resources.traits.set(sid, each);
  for (const sid of Object.keys(world.state.services).filter(run.isErratic))
    await stage.commit(node, { type: 'resource-remove', sid, purge: true });
  for (const command of layout) await stage.commit(node, command);
  for (const trial of steps) {
    for (const fault of trial.faults ?? []) run.inject(fault);
    const isWorking = (): boolean => stage.upNodes.every(({ agent }) => agent?.node.cluster?.replica.view != null);
    if (!isWorking() || !(await stage.settle(settleMs)) || !isWorking() || !stage.isPredictable) return;
    const { kind } = trial;
    if (kind === 'loss') await tryLoss(stage, trial);
    else if (kind === 'power-off') await tryPowerOff(stage, trial);
    else await tryChange(stage, { ...trial, kind });
    // No forecast knows how long a health probe takes.
    if (trial.breaksProbe || trial.hasBystander) return;
  }
}
