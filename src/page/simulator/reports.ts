/** The reports that a daemon adds to its agent, for a node of the simulator's page. */

import type { Reports } from '../../control/local-control.js';
import { HoldfastError } from '../../core/errors.js';
import type { LocalNode } from '../../core/node/local-node.js';
import { problem, withoutRemedy } from '../../core/problem.js';
import type { IncidentBook } from '../../incidents/book.js';
import type { RecordedRun } from '../../sim/recording.js';
import type { HostedAgent } from '../../sim/world/agent.js';
import type { SimNode } from '../../sim/world/node.js';
import type { Reset } from '../../sim/world/options.js';
import { reportInputOf, reportsOf } from '../../sim/world/reports.js';
import { interpreted } from '../../status/interpretation.js';
import { LossForecast } from '../../status/losses.js';
import type { StatusReport, Warning } from '../../status/report.js';
import { statusReport } from '../../status/status.js';
import { warningTable } from '../../status/warnings/table.js';

type Resets = ReturnType<Reports['resets']>;

export const simulatedTypes = ['vm', 'ct'];

export function simulatedReports(run: RecordedRun, host: SimNode, agent: HostedAgent): Reports {
  const forecast = new LossForecast();
  const book = run.incidentsOf(host.nodeId);
  const status = (): StatusReport => {
    const input = { ...reportInputOf(host, agent), node: detached(agent.node), resourceTypes: simulatedTypes };
    forecast.advance(input.node, input.nowMs);
    const report = statusReport({ ...input, losses: forecast.losses, ...(book && { incidents: book }) });
    if (!report.warnings.some(needsShell)) return report;
    return interpreted({ ...report, warnings: report.warnings.map(withSimulatedRemedy) }, warningTable);
  };
  return {
    ...reportsOf(host, agent),
    ...(book && { incidents: recordedIncidents(run, host, book) }),
    status,
    resets: () => resetsOf(run, host),
    doctor: async () => {
      throw new HoldfastError('HF_CONFLICT', 'a simulated node has no host to check: use this on a real cluster');
    },
  };
}

/** The status runs the manager's code, which starts timers in the leader's state. */
function detached(node: LocalNode): LocalNode {
  const { cluster } = node;
  return {
    ...node,
    cluster: cluster && { ...cluster, manager: { ...cluster.manager, leader: cluster.manager.leader.copy() } },
  };
}

/** A simulated node has no shell in which to run `holdfast why`. */
function needsShell({ code }: Warning): boolean {
  return code === 'node-crashing';
}

function withSimulatedRemedy(warning: Warning): Warning {
  if (!needsShell(warning)) return warning;
  return { ...warning, ...problem(withoutRemedy(warning), 'let it run for two hours of simulated time') };
}

/** An acknowledgement is passed on to the other nodes, so it belongs in the recording. */
function recordedIncidents(
  run: RecordedRun,
  { nodeId }: SimNode,
  book: IncidentBook,
): NonNullable<Reports['incidents']> {
  const unseen = (): number => book.unseen(Number.POSITIVE_INFINITY).length;
  return {
    all: () => book.all(),
    tell: (sinceMs) => book.tell(sinceMs),
    changes: () => book.changes(),
    acknowledge: (ids) => {
      const before = unseen();
      void run.act({ kind: 'acknowledge', node: nodeId, ids });
      return before - unseen();
    },
  };
}

function resetsOf({ world }: RecordedRun, host: SimNode): Resets {
  const wallOf = (atMs: number): number => Math.round(host.clock.wallMs() - world.nowMs + atMs);
  const reportOf = ({ atMs, why, bootId }: Reset): Resets['resets'][number] => ({
    ...(why === 'watchdog'
      ? { cause: 'watchdog-fired', summary: 'the watchdog reset the node because it was no longer petted' }
      : { cause: 'self-fenced', summary: `the node fenced itself (${why})` }),
    ...{ evidence: [], lastLines: [], endedBootId: bootId, bootId: host.bootId },
    // The user has caused it, so there is nothing to investigate.
    ...{ lastSeenMs: wallOf(atMs), bootedMs: wallOf(atMs), acknowledgedMs: wallOf(atMs) },
  });
  const own = world.resets.filter(({ nodeId }) => nodeId === host.nodeId);
  return { resets: own.map(reportOf).reverse(), problem: null, examining: false };
}
