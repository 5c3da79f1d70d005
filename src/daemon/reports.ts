/** Assembles the reports for the status socket that need more than the agent: its watchdog and earlier resets. */

import type { Agent } from '../agent/agent.js';
import type { ProxmoxControl } from '../control/control.js';
import type { Reports } from '../control/local-control.js';
import { typeOf } from '../core/names.js';
import type { Problem } from '../core/problem.js';
import type { WatchedConf } from '../host/corosync/conf-watch.js';
import type { HostNotifier } from '../host/notifier.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Clock } from '../ports/clock.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { ResetHistory } from '../resets/history.js';
import { resetWarnings } from '../resets/report.js';
import { healthOf } from '../status/health-check.js';
import type { ReportInput } from '../status/input.js';
import { aboutCorosyncConf } from '../status/proxmox.js';
import { statusReport, statusSummary, timingReport } from '../status/status.js';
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
  readonly stateDir: string;
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly hypervisor: string | null;
  readonly proxmox: ProxmoxControl | null;
  readonly corosyncConf: () => WatchedConf;
  readonly otherKeyIds: () => readonly number[];
}

export function createReports(sources: ReportSources): Omit<Reports, 'testNotifications'> & { input(): ReportInput } {
  const { agent, configProblem, watchdog, history, notifier, clock, incidents, version, drivers, hypervisor } = sources;
  const { info, keeper, problem, protection } = watchdog;
  const kappaSource = info?.kind === 'emulated' ? 'the emulator' : info?.validated ? 'measured' : 'assumed';
  const resourceTypes = [...drivers.keys()];
  const titleOf = (sid: string): string => drivers.get(typeOf(sid))?.vms?.titleOf(sid) ?? '';
  const input = (): ReportInput => ({
    node: agent.node,
    nowMs: clock.bootMs(),
    wallMs: clock.wallMs(),
    version,
    connected: agent.connected,
    failed: agent.failed,
    protection,
    watchdogProblem: problem,
    storeProblem: agent.storeProblem,
    stateDir: sources.stateDir,
    hypervisor,
    resourceTypes,
    titleOf,
    counts: agent.counts,
    unwatched: agent.supplies.problem,
    incidents,
    configProblem,
    // Notifications read a few of these every second.
    get watchdog() {
      return keeper?.status().info ?? null;
    },
    get watchdogCaveat() {
      return keeper?.status().caveat ?? null;
    },
    get secondaryWatchdog() {
      return keeper?.status().secondary ?? null;
    },
    get keeper() {
      return keeper?.stats() ?? null;
    },
    get losses() {
      return agent.losses();
    },
    get hasNoCluster() {
      // Corosync may have been started with another file.
      return sources.corosyncConf().hasNoCluster && !agent.node.cluster?.otherIds.length;
    },
    get otherKeyIds() {
      return sources.otherKeyIds();
    },
    get proxmox() {
      return sources.proxmox?.status();
    },
    get channelProblems() {
      return notifier.problems();
    },
    get resets() {
      return resetWarnings(history.unexplained());
    },
  });
  return {
    input,
    status: () => statusReport(input()),
    summary: () => statusSummary(input()),
    health: () => healthOf(input()),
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
