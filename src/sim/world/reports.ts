/** The reports of a simulated agent, which has no daemon around it to make them. */

import type { Agent } from '../../agent/agent.js';
import type { Reports } from '../../control/local-control.js';
import { AssertionError } from '../../core/errors.js';
import type { Clock } from '../../ports/clock.js';
import { healthOf } from '../../status/health-check.js';
import { bareReportInput, type ReportInput } from '../../status/input.js';
import { statusReport, statusSummary, timingReport } from '../../status/status.js';
import type { HostedAgent } from './agent.js';
import type { SimNode } from './node.js';

function notHere(): never {
  throw new AssertionError('a simulated agent is not asked for this report');
}

export function reportInputOf({ clock }: { readonly clock: Clock }, agent: Agent): ReportInput {
  return bareReportInput(clock, agent);
}

export function reportsOf(host: Pick<SimNode, 'clock'>, agent: HostedAgent): Reports {
  return {
    status: () => statusReport(reportInputOf(host, agent)),
    summary: () => statusSummary(reportInputOf(host, agent)),
    health: () => healthOf(reportInputOf(host, agent)),
    timing: () => timingReport(agent.node, 'the simulator'),
    resets: notHere,
    acknowledgeResets: notHere,
    testNotifications: notHere,
  };
}
