/** Plans the maintenance of a node. Its command names the VMs that may be restarted, and its answer announces each of them. */

import { unmigratedAfter, unmigratedWarnings } from '../../core/explain/preview.js';
import { consequenceOf } from '../../core/log/usable-votes.js';
import { movesLive } from '../../core/manager/input.js';
import { allRequirementsOf } from '../../core/state/dependencies.js';
import { list } from '../../core/text.js';
import { managerInputOf } from '../controlled-agent.js';
import { knownNode } from '../known-nodes.js';
import { testMigrationLinks } from '../migration-links.js';
import { type ChangeContext, type PlannedChange, planned } from './planned-change.js';

export async function planMaintenance(context: ChangeContext, node: string, enabled: boolean): Promise<PlannedChange> {
  const { state, agent } = context;
  const { nodeId, name, maintenance } = knownNode(state, node);
  const command = { type: 'node-maintenance', nodeId, enabled } as const;
  if (!enabled || maintenance) return planned(name, command);
  const risk = riskOfMaintenance(context, nodeId) ?? [];
  const host = agent?.node.cluster?.peers.get(nodeId)?.heartbeat ?? undefined;
  const vms = Object.values(state.services).filter(
    (each) => (each.targetId ?? each.nodeId) === nodeId && movesLive(each, host),
  );
  if (agent === undefined || vms.length === 0) return planned(name, command, [risk].flat());
  const untested = await testMigrationLinks(agent, context.hosts, [nodeId]);
  const candidates = new Set(vms.flatMap(({ sid, onMigrateFailure }) => (onMigrateFailure === 'announced' ? sid : [])));
  // A VM that is to wait would be restarted with what it requires.
  for (const vm of Object.values(state.services))
    if (vm.onMigrateFailure === 'wait') for (const { sid } of allRequirementsOf(state, vm)) candidates.delete(sid);
  const input = { ...managerInputOf(agent), state };
  const unmigrated = unmigratedAfter(input, { ...command, announcedRestarts: [...candidates] });
  const announcedRestarts = unmigrated.flatMap(({ sid, isRestarted }) =>
    isRestarted && candidates.has(sid) ? sid : [],
  );
  const veto = announcedRestarts
    .slice(0, 1)
    .map((sid) => `to keep a VM running instead, run 'holdfast set ${sid} --on-migrate-failure wait'`);
  const warnings = [risk, untested, unmigratedWarnings(unmigrated), veto].flat();
  return planned(name, { ...command, ...(announcedRestarts.length > 0 && { announcedRestarts }) }, warnings);
}

/** Returns a warning if this node and those already in maintenance cannot be powered off together; null if they can. */
function riskOfMaintenance({ state, mayGoDown }: ChangeContext, nodeId: number): string | null {
  const present = Object.values(state.nodes).filter((node) => node.nodeId === nodeId || node.state === 'online');
  const idle = present.filter((node) => node.nodeId === nodeId || node.maintenance);
  const prospect = idle.length === present.length ? null : mayGoDown(idle.map((node) => node.nodeId));
  if (prospect === null || prospect.isSafe) return null;
  const names = list(idle.map(({ name }) => name));
  const remedy = "run 'holdfast disarm' before you power off the last of them, or wait until other nodes are back";
  const what = idle.length === 1 ? `${names} is powered off` : `${names} are powered off together`;
  return `if ${what}, ${consequenceOf(prospect, 'the other nodes')}: ${remedy}`;
}
