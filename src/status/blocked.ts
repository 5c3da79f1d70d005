/** Describes the blocked resources: those that cannot leave a node that is being evacuated. */

import { type BlockedResource, blockedResources, nodesToEmpty, sentenceOn } from '../core/explain/blocked.js';
import type { ManagerInput } from '../core/manager/input.js';
import { indexed } from '../core/manager/resource-index.js';
import { Round } from '../core/manager/round.js';
import type { LocalNode } from '../core/node/local-node.js';
import { managerInput } from '../core/node/manager-turn.js';
import { modeByPolicy } from '../core/node/shutdown/shutdown.js';
import { problem, textsOf } from '../core/problem.js';
import type { Heartbeat } from '../core/protocol/messages.js';
import { tryOut } from '../core/state/apply/apply.js';
import type { Command } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import type { BlockedByNode, ReportInput } from './input.js';
import type { Found } from './warnings/found.js';

/** Checks the resources only if a node is being evacuated. @param round if there is one already */
export function blockedIn({ node, nowMs, blocked }: ReportInput, round?: Round): BlockedByNode {
  if (blocked !== undefined) return blocked;
  const { cluster } = node;
  if (cluster === null) return new Map();
  const input = round?.input ?? managerInput(node, cluster, nowMs);
  return nodesToEmpty(input).length === 0 ? new Map() : blockedResources(round ?? new Round(input));
}

/**
 * Returns a warning for each resource that could not leave the node after the command. The manager need not have
 * decided yet.
 */
export function warningsAfter(input: ManagerInput, command: Command & { readonly type: 'node-maintenance' }): string[] {
  const { after } = tryOut(input.state, command);
  const staying = blockedResources(new Round({ ...input, state: after, ...indexed(after) })).get(command.nodeId) ?? [];
  const name = after.nodes[command.nodeId]?.name ?? '';
  const rest = staying.length - maxNamed;
  const more = rest > 0 ? [problem(`${rest} more resources cannot leave ${name}`, "see 'holdfast status'")] : [];
  return textsOf([...staying.slice(0, maxNamed).map((service) => sentenceOn(service, name)), ...more]);
}

/** More warnings than this would hide the others. */
const maxNamed = 5;

/** Returns the resources that would stop if the node went down now, because no other node can take them. */
export function stoppingWith(input: ManagerInput, nodeId: number, kind: 'reboot' | 'poweroff'): BlockedResource[] {
  const { state, members } = input;
  const heartbeat = members.get(nodeId);
  if (heartbeat === undefined) return [];
  const isMaintained = state.nodes[nodeId]?.maintenance === true;
  const mode = isMaintained ? 'maintenance' : modeByPolicy(state.options, kind);
  const leaving: Heartbeat = { ...heartbeat, lrm: { ...heartbeat.lrm, leaving: true, mode } };
  const staying = blockedResources(new Round({ ...input, members: new Map([...members, [nodeId, leaving]]) }));
  const runs = new Set<string | undefined>(['started', 'freeze']);
  return (staying.get(nodeId) ?? []).filter(({ sid }) => runs.has(state.services[sid]?.state));
}

export function blockedWarnings({ cluster }: LocalNode, staying: BlockedByNode): Found[] {
  return [...staying].flatMap(([nodeId, services]) => {
    const name = cluster === null ? `node ${nodeId}` : nodeName(cluster.electorate, nodeId);
    return services.map((service) => ({ ...sentenceOn(service, name), node: name, subjects: [service.sid] }));
  });
}
