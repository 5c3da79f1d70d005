/** Builds the `NodeReport` that this node sends with its heartbeats, and decides when the next one is due. */

import { awakeOf } from '../core/lrm/lrm.js';
import { asksForReset } from '../core/manager/unstoppable.js';
import type { MigrationLinks } from '../core/migration-links.js';
import { deviceProblems } from '../core/node/fence-devices/checks.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import type { ConfSummary, NodeReport, ProxmoxReport, SharedStorage } from '../core/protocol/messages.js';
import type { ServiceRecord } from '../core/state/cluster-state.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Clock } from '../ports/clock.js';
import type { HeartbeatDisk } from '../ports/heartbeat-disk.js';
import type { LoadMeter } from '../ports/load-meter.js';
import { storageReport } from '../status/heartbeat-disk/report.js';
import type { Checks } from './checks.js';
import type { Arrivals } from './data/arrivals.js';
import type { DrbdRecorder } from './drbd/record.js';
import type { Forwarding } from './forwarding.js';
import type { HealthWatch } from './health/watch.js';
import type { HostChecks } from './host-checks.js';
import type { Inquiries } from './inquiries.js';
import type { RebootReporter } from './rolling-reboot/reporter.js';

/** The part of `AgentPorts` that the report is built from. */
export interface ReportPorts {
  readonly clock: Clock;
  readonly loads: LoadMeter | null;
  readonly pulseDisk: HeartbeatDisk | null;
  readonly incidents?: Pick<IncidentBook, 'news'>;
  readonly sharedStorage?: () => readonly SharedStorage[];
  readonly proxmox?: () => ProxmoxReport | null;
  readonly hostChecks?: Pick<HostChecks, 'advance'>;
  readonly inquiries?: Pick<Inquiries, 'advance'>;
  readonly forwarding?: Pick<Forwarding, 'advance'>;
  readonly corosyncConf?: () => ConfSummary | null;
  /** Returns an address of this node in the network, other than the floating ones; null if it has none. */
  readonly addressIn?: (network: string, floating: readonly string[]) => string | null;
  /** Its result is the same object until it changes. */
  readonly migrationLinks?: { advance(): MigrationLinks | undefined };
  readonly log: { warn(detail: object, text: string): void };
}

/** The parts of the agent that keep their own field of the report. */
interface ReportParts {
  readonly drbd?: DrbdRecorder | undefined;
  readonly arrivals?: Arrivals;
  readonly reboot?: Pick<RebootReporter, 'report'> | undefined;
}

/** The part of the report that comes from the load meter. */
type Measurement = Pick<NodeReport, 'sinceIndex' | 'node' | 'otherGuests' | 'services'>;

const intervalMs = 10_000;
/** While this node may reset itself, a guest that has just been started must be noticed in time. */
const recountMs = 500;

/** The wire format requires figures. Placement reads a capacity of 0 as unknown. */
const unknownLoad: Measurement = {
  sinceIndex: 0,
  node: { cpus: 0, memoryBytes: 0, usedCpus: 0, usedMemoryBytes: 0 },
  otherGuests: 0,
  services: [],
};

/**
 * The load is reported as unknown only if more than this many measurements have failed and none has succeeded. That
 * lifts the memory limit of this node, which the manager itself does only after 25 s without a report
 * (core/manager/memory/limit.ts).
 */
const toleratedFailures = 3;

export class NodeReporter {
  readonly #node: LocalNode;
  readonly #ports: ReportPorts;
  readonly #checks: Checks;
  readonly #health: HealthWatch;
  readonly #parts: ReportParts;
  #attemptedMs = Number.NEGATIVE_INFINITY;
  /** The commit index at the last measurement, where the next measured period begins. */
  #measuredIndex: number;
  #measurement: Measurement | null = null;
  #failures = 0;
  #recountedMs = Number.NEGATIVE_INFINITY;
  #hasReportedStorage = false;
  /** The option `migration-network` at the last report. A migration waits for a report on a new one. */
  #network = '';

  constructor(node: LocalNode, ports: ReportPorts, checks: Checks, supplies: HealthWatch, parts: ReportParts = {}) {
    this.#parts = parts;
    this.#node = node;
    this.#ports = ports;
    this.#checks = checks;
    this.#health = supplies;
    this.#measuredIndex = node.log.record.commitIndex;
  }

  /** Returns a new report if the periodic one is due, or if it has a new question, answer, blocker or DRBD state; otherwise null. */
  periodic(): NodeReport | null {
    const { cluster } = this.#node;
    const host = (cluster && this.#ports.hostChecks?.advance(cluster)) ?? undefined;
    const inquiry = (cluster && this.#ports.inquiries?.advance(cluster)) ?? undefined;
    const forwarding = (cluster && this.#ports.forwarding?.advance(cluster)) ?? undefined;
    const due = this.#due() ?? this.#recounted() ?? this.#afterNetworkChange() ?? this.#rechecked();
    const base = due ?? cluster?.heartbeats.report;
    if (!base) return null;
    const migrationBlockers = this.#checks.migrationBlockers();
    const migrationRefusals = this.#checks.migrationRefusals(this.#node.log.committed);
    const migrationLinks = this.#ports.migrationLinks?.advance();
    const [drbd, arrivals, reboot] = [
      this.#parts.drbd?.reports,
      this.#parts.arrivals?.report,
      this.#parts.reboot?.report,
    ];
    const isSame = base.host === host && base.inquiry === inquiry && base.forwarding === forwarding;
    const hasSameMoves = base.migrationBlockers === migrationBlockers && base.migrationRefusals === migrationRefusals;
    if (
      isSame &&
      hasSameMoves &&
      base.migrationLinks === migrationLinks &&
      base.drbd === drbd &&
      base.arrivals === arrivals &&
      base.reboot === reboot
    )
      return due;
    const {
      inquiry: _inquiry,
      forwarding: _forwarding,
      migrationBlockers: _blockers,
      migrationRefusals: _refusals,
      drbd: _drbd,
      arrivals: _arrivals,
      reboot: _reboot,
      ...rest
    } = base;
    return {
      ...rest,
      ...(host && { host }),
      ...(inquiry && { inquiry }),
      ...(forwarding && { forwarding }),
      ...(migrationBlockers && { migrationBlockers }),
      ...(migrationRefusals && { migrationRefusals }),
      ...(migrationLinks && { migrationLinks }),
      ...(drbd && { drbd }),
      ...(arrivals && { arrivals }),
      ...(reboot && { reboot }),
    };
  }

  #due(): NodeReport | null {
    const { loads, clock, incidents, pulseDisk, sharedStorage } = this.#ports;
    const { cluster } = this.#node;
    const nowMs = clock.bootMs();
    if (loads === null || cluster === null || !(this.#isDue(nowMs) || this.#hasFoundStorage(cluster))) return null;
    const measurement = this.#measure(loads, cluster, nowMs);
    if (measurement === null) return null;
    const fenceProblems = deviceProblems(cluster);
    const proxmox = this.#ports.proxmox?.();
    const conf = this.#ports.corosyncConf?.();
    return {
      ...(conf && { conf }),
      ...this.#migration(cluster),
      storage: storageReport(pulseDisk?.condition ?? null, cluster.disk.hearing, sharedStorage?.() ?? []),
      ...measurement,
      obstacles: this.#obstacles(cluster),
      ...(fenceProblems.length > 0 && { fenceProblems }),
      ...(incidents !== undefined && { incidents: incidents.news() }),
      ...(proxmox && { proxmox }),
      ...this.#health.report(nowMs),
    };
  }

  #migration({ lrm }: ClusterPart): Pick<NodeReport, 'migration'> {
    const { addressIn } = this.#ports;
    const network = this.#node.log.committed.options.migrationNetwork;
    this.#network = network;
    if (network === '' || addressIn === undefined) return {};
    // The address of a resource may be on another node by the time that a migration uses it.
    const floating = [...lrm.mine.values()].flatMap(({ parameters }) => parameters.ip ?? parameters.ipv6addr ?? []);
    return { migration: { network, address: addressIn(network, floating) } };
  }

  #afterNetworkChange(): NodeReport | null {
    const { cluster, log } = this.#node;
    if (!cluster?.heartbeats.report || log.committed.options.migrationNetwork === this.#network) return null;
    const { migration: _former, ...rest } = cluster.heartbeats.report;
    return { ...rest, ...this.#migration(cluster) };
  }

  #obstacles({ selfId }: ClusterPart): NodeReport['obstacles'] {
    return this.#checks.obstacles(({ nodeId, running }) => running && nodeId === selfId, this.#node.log.committed);
  }

  /** Returns the last report with the findings of the checks if those have changed, because a move may be asked for next. */
  #rechecked(): NodeReport | null {
    const { cluster } = this.#node;
    const last = cluster?.heartbeats.report;
    return cluster && last && this.#checks.hasNews ? { ...last, obstacles: this.#obstacles(cluster) } : null;
  }

  /** Corosync passes its token around several times after a multicast. It does so once if all report in the same second. */
  #isDue(nowMs: number): boolean {
    const isFirstSecond = this.#ports.clock.wallMs() % intervalMs < 1_000;
    return nowMs - this.#attemptedMs >= (isFirstSecond ? intervalMs / 2 : intervalMs);
  }

  /** The first report may precede the first scan, and would show all shared storage as missing here until the next one. */
  #hasFoundStorage({ heartbeats }: ClusterPart): boolean {
    if (this.#hasReportedStorage || heartbeats.report?.storage?.shared.length !== 0) return false;
    this.#hasReportedStorage = (this.#ports.sharedStorage?.().length ?? 0) > 0;
    return this.#hasReportedStorage;
  }

  /** Returns the last report with the number of unmanaged guests if that has changed, and a reset depends on it. */
  #recounted(): NodeReport | null {
    const { loads, clock } = this.#ports;
    const { cluster } = this.#node;
    const last = cluster?.heartbeats.report;
    if (loads === null || !cluster || !last || clock.bootMs() - this.#recountedMs < recountMs) return null;
    this.#recountedMs = clock.bootMs();
    if (!awakeOf(cluster.lrm).some(asksForReset)) return null;
    try {
      const otherGuests = loads.otherGuests(guestsOf(cluster.lrm));
      return otherGuests === last.otherGuests ? null : { ...last, otherGuests };
    } catch {
      // The periodic measurement logs the failure.
      return null;
    }
  }

  /** Returns the last report with that of the back end for Proxmox VE if that has changed; otherwise null. */
  afterProxmoxChange(): NodeReport | null {
    const last = this.#node.cluster?.heartbeats.report;
    const proxmox = this.#ports.proxmox?.();
    return last && proxmox && proxmox !== last.proxmox ? { ...last, proxmox } : null;
  }

  /** Returns the last report with the current health of storage and networks if that has changed; otherwise null. */
  afterHealthChange(): NodeReport | null {
    const last = this.#node.cluster?.heartbeats.report ?? null;
    const nowMs = this.#ports.clock.bootMs();
    return last === null || !this.#health.hasChanged(nowMs) ? null : { ...last, ...this.#health.report(nowMs) };
  }

  /** Returns the last report with the current health of storage and networks, which have to be checked again. */
  afterRejoin(): NodeReport | null {
    const last = this.#node.cluster?.heartbeats.report ?? null;
    const nowMs = this.#ports.clock.bootMs();
    this.#health.noteRejoin(nowMs);
    return last?.supplies === undefined ? null : { ...last, ...this.#health.report(nowMs) };
  }

  /**
   * Returns null if there are no figures to report yet. A failure must not hold back the rest of the report, so the
   * last figures are repeated then. They keep their `sinceIndex`, which shows the manager that they are stale.
   */
  #measure(meter: LoadMeter, { lrm }: ClusterPart, nowMs: number): Measurement | null {
    try {
      const node = meter.node();
      // The meter has no figures yet, so the next tick retries.
      if (node === null) return null;
      const services = meter.services([...lrm.mine.values()]);
      this.#measurement = {
        sinceIndex: this.#measuredIndex,
        node,
        otherGuests: meter.otherGuests(guestsOf(lrm)),
        services,
      };
      this.#attemptedMs = nowMs;
      this.#measuredIndex = this.#node.log.record.commitIndex;
      return this.#measurement;
    } catch (error) {
      this.#attemptedMs = nowMs;
      const text = `the load of this node cannot be measured: retrying in ${intervalMs / 1_000} s`;
      this.#ports.log.warn({ err: error }, text);
      return this.#measurement ?? (++this.#failures > toleratedFailures ? unknownLoad : null);
    }
  }
}

/** A VM that is migrating here already has a process. */
function guestsOf({ mine, incoming }: ClusterPart['lrm']): readonly ServiceRecord[] {
  return [...mine.values(), ...incoming];
}
