/** Assembles the reports for the status socket that need more than the agent: its watchdog and earlier resets. */

import type { Agent } from '../agent/agent.js';
import type { ProxmoxControl } from '../control/control.js';
import type { Reports } from '../control/local-control.js';
import type { Problem } from '../core/problem.js';
import type { HostNotifier } from '../host/notifier.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Clock } from '../ports/clock.js';
import type { ResetHistory } from '../resets/history.js';
import { resetWarnings } from '../resets/report.js';
import { aboutCorosyncConf, proxmoxWarnings } from '../status/proxmox.js';
import type { StatusSummary, Warning } from '../status/report.js';
import { statusReport, statusSummary, timingReport } from '../status/status.js';
import type { ReportInput } from '../status/warnings.js';
import type { LocalWatchdog } from './watchdog.js';

export interface ReportSources {
  readonly agent: Agent;
  /** Why the agent is not using the current configuration; null if it is. */
  readonly configProblem: Problem | null;
  readonly watchdog: LocalWatchdog;
  readonly history: ResetHistory;
  readonly notifier: HostNotifier;
  readonly clock: Clock;
  readonly incidents: IncidentBook;
  readonly version: string;
  readonly resourceTypes: readonly string[];
  readonly hypervisor: string | null;
  readonly proxmox: ProxmoxControl | null;
  readonly otherKeyIds: () => readonly number[];
}

export function createReports(sources: ReportSources): Omit<Reports, 'testNotifications'> {
  const { agent, configProblem, watchdog, history, notifier, clock, incidents, version, resourceTypes, hypervisor } =
    sources;
  const { info, keeper, problem, protection } = watchdog;
  const kappaSource = info?.kind === 'emulated' ? 'the emulator' : info?.validated ? 'measured' : 'assumed';
  const input = (): ReportInput => ({
    node: agent.node,
    nowMs: clock.bootMs(),
    wallMs: clock.wallMs(),
    version,
    connected: agent.connected,
    failed: agent.failed,
    protection,
    watchdog: keeper?.status().info ?? null,
    watchdogCaveat: keeper?.status().caveat ?? null,
    secondaryWatchdog: keeper?.status().secondary ?? null,
    watchdogProblem: problem,
    keeper: keeper?.stats() ?? null,
    storeProblem: agent.storeProblem,
    hypervisor,
    resourceTypes,
    counts: agent.counts,
    losses: agent.losses(),
    unwatched: agent.supplies.problem,
    otherKeyIds: sources.otherKeyIds(),
    incidents,
  });
  const complete = <Report extends StatusSummary>(report: Report): Report => {
    const about = (check: Warning['about'], problems: readonly Problem[]): Warning[] =>
      problems.map((found) => ({ about: check, level: 'warning', ...found }));
    const proxmox = sources.proxmox?.status();
    const more = [
      ...(proxmox === undefined ? [] : proxmoxWarnings(proxmox)),
      ...about('agent', configProblem === null ? [] : [configProblem]),
      ...about('notifications', notifier.problems()),
      ...about('resets', resetWarnings(history.unexplained())),
    ];
    return { ...report, ...(proxmox && { proxmox: proxmox.manager }), warnings: [...report.warnings, ...more] };
  };
  return {
    status: () => complete(statusReport(input())),
    summary: () => complete(statusSummary(input())),
    timing: () => {
      const report = timingReport(agent.node, kappaSource);
      if (report.fits || sources.proxmox === null) return report;
      return { ...report, problems: [...report.problems, aboutCorosyncConf.text] };
    },
    resets: () => history.report(),
    acknowledgeResets: () => history.acknowledge(clock.wallMs()),
    incidents,
  };
}
