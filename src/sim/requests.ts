/** Passes a user's request through the same checks as the status socket does. */

import { ChangePlanner } from '../control/changes/change-planner.js';
import { parseMutation } from '../control/changes/table.js';
import { ConfigurationPlanner } from '../control/configuration/configuration-planner.js';
import { HoldfastError } from '../core/errors.js';
import type { Command } from '../core/state/cluster-state.js';
import type { Fault } from './faults.js';
import type { SimNode } from './world/node.js';

/** Returns the commands that the node's agent would submit; none if it refuses the request, or does not answer. */
export async function commandsFor(node: SimNode, request: Fault & { kind: 'request' | 'apply' }): Promise<Command[]> {
  const { agent, agentIsStuck, drivers, hosts } = node;
  if (agent === null || agentIsStuck) return [];
  const ports = { agent, drivers, hosts };
  const changes = new ChangePlanner(ports);
  try {
    if (request.kind === 'request') {
      const { command, then, unchanged } = await changes.plan(parseMutation(request.path, request.name, request.body));
      return unchanged ? [] : [command, ...(then === undefined ? [] : [then])];
    }
    const files = new ConfigurationPlanner(ports);
    const exported = JSON.stringify((await files.export()).configuration);
    const configuration: unknown = JSON.parse(exported.replaceAll(`"${request.sid}"`, `"${request.renamed}"`));
    const command = await files.commandFor({ configuration, secrets: {}, prune: true, fix: false });
    return command === null ? [] : [command];
  } catch (error) {
    if (error instanceof HoldfastError) return [];
    throw error;
  }
}
