/** Nodes test their connections for live migration only every few minutes. Before Holdfast vouches for one, they do so again. */

import type { HostAccess } from './changes/planned-change.js';
import type { InspectedAgent } from './controlled-agent.js';

/** A node's report follows its reply within a heartbeat. */
const report = { pollMs: 100, polls: 20 };

/** Resolves when the reports of these nodes have the results, with a warning for each one that has none in time. */
export async function testMigrationLinks(
  agent: InspectedAgent,
  hosts: HostAccess,
  nodeIds: readonly number[],
): Promise<string[]> {
  const { committed } = agent.node.log;
  const warnings: string[] = [];
  for (const nodeId of new Set(nodeIds)) {
    const name = committed.nodes[nodeId]?.name ?? '';
    if (!(await hasTested(agent, hosts, nodeId, name)))
      warnings.push(
        `${name} has not finished testing its connections to the other nodes, so a live migration may fail`,
      );
  }
  return warnings;
}

async function hasTested(agent: InspectedAgent, hosts: HostAccess, nodeId: number, node: string): Promise<boolean> {
  const reported = () => agent.node.cluster?.peers.get(nodeId)?.load?.migrationLinks?.broken.map((each) => each.node);
  const [reply] = reported() === undefined ? [] : await hosts.askHosts({ kind: 'migration-links', node });
  // It has no libvirt, so there is nothing to test.
  if (reply === undefined) return true;
  const found = reply.sightings?.map(({ about }) => about).join();
  for (let polls = 0; found !== undefined && polls < report.polls; polls++) {
    agent.refresh?.();
    if (reported()?.join() === found) return true;
    await new Promise((resolve) => setTimeout(resolve, report.pollMs));
  }
  return false;
}
