/** Checks that a dry run refuses an option that the agent would refuse because a node has an older version. */

import { ClusterChanges } from '../../../control/changes/cluster-changes.js';
import { HoldfastError } from '../../../core/errors.js';
import type { Command } from '../../../core/state/cluster-state.js';
import type { SimNode } from '../../world/node.js';
import type { World } from '../../world/world.js';
import type { Verdict } from '../verdict.js';

/** @param answer that of the real request, which was made just now */
export async function checkDryRun(
  world: World,
  verdict: Verdict,
  { agent, name }: SimNode,
  command: Command,
  answer: Promise<unknown>,
): Promise<void> {
  if (agent === null || command.type !== 'options-set') return;
  const askedMs = world.nowMs;
  const isRefusal = (error: unknown): boolean => error instanceof HoldfastError && error.code === 'HF_CONFLICT';
  // A refusal that takes time comes from the leader, which may know more.
  if (!(await answer.then(() => false, isRefusal)) || world.nowMs > askedMs) return;
  verdict.exercised.add('dry-run-differs');
  const preview = new ClusterChanges(agent, new Map()).preview({
    path: '/v1/options',
    name: '',
    body: command.changes,
  });
  if (
    await preview.then(
      () => true,
      () => false,
    )
  )
    verdict.alarm(
      'dry-run-differs',
      `${name} refuses ${JSON.stringify(command.changes)}, and its dry run accepts that`,
    );
}
