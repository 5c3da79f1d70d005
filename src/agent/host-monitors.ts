/** Watches what the resources need from this host, such as disks and networks, and reports the findings to the core. */

import { managerInput } from '../core/node/manager-turn.js';
import { isIdleWitness } from '../core/node/members.js';
import { siteOf } from '../core/state/data-evidence.js';
import { nodeName } from '../core/state/electorate.js';
import type { Clock } from '../ports/clock.js';
import { Checks } from './checks.js';
import { ClaimRecorder } from './claims.js';
import { Arrivals } from './data/arrivals.js';
import { Definitions } from './definitions.js';
import { AgentDrbd } from './drbd/drbd.js';
import { ObservedOperations } from './footprints/operations.js';
import { FootprintRecorder } from './footprints/recorder.js';
import { HealthWatch } from './health/watch.js';
import type { AgentLoop } from './loop.js';
import { NodeReporter } from './node-report.js';
import type { AgentPorts } from './ports.js';
import { RebootReporter } from './rolling-reboot/reporter.js';

/** The occasions on which the node's report may be due. */
type Occasion = 'periodic' | 'afterHealthChange' | 'afterProxmoxChange' | 'afterRejoin';

export class HostMonitors {
  readonly drbd: AgentDrbd | undefined;
  readonly checks: Checks;
  readonly claims: ClaimRecorder;
  readonly observed: ObservedOperations;
  readonly definitions: Definitions;
  readonly supplies: HealthWatch;
  readonly arrivals: Arrivals;
  readonly #footprints: FootprintRecorder;
  readonly #reboot: RebootReporter | undefined;
  readonly #reporter: NodeReporter;
  readonly #loop: AgentLoop;
  readonly #clock: Clock;

  constructor(loop: AgentLoop, ports: AgentPorts) {
    const { node, request } = loop;
    const { drivers, clock, drbd } = ports;
    this.#loop = loop;
    this.#clock = clock;
    this.drbd = drbd && new AgentDrbd(node, { ...ports, drbd }, request);
    const recording = { drivers, clock, request, state: () => node.log.committed };
    this.claims = new ClaimRecorder(recording);
    this.#footprints = new FootprintRecorder(recording);
    this.observed = new ObservedOperations(this.#footprints, recording);
    this.checks = new Checks(drivers, request, this.drbd, this.claims, this.#footprints);
    this.definitions = new Definitions({
      node,
      drivers,
      clock,
      request,
      check: (resource) => this.checks.of(resource),
      warn: (sid, text) => ports.log.warn({ sid }, text),
    });
    this.supplies = new HealthWatch(ports);
    this.arrivals = new Arrivals(node, ports, (service, isRefused) => {
      this.publish('periodic');
      if (isRefused) this.checks.of(service).catch(() => undefined);
    });
    ports.inquiries?.onNews(() => this.publish('periodic'));
    const { rebootHost: host, log } = ports;
    this.#reboot = host && new RebootReporter(loop, { host, clock, log, checks: this.checks });
    const reported = { drbd: this.drbd?.recorder, arrivals: this.arrivals, reboot: this.#reboot };
    this.#reporter = new NodeReporter(node, ports, this.checks, this.supplies, reported);
  }

  /** Begins the checks that are due. */
  advance(): void {
    const { node, report } = this.#loop;
    this.#advanceChecks();
    const last = this.#reboot?.report;
    report('rolling reboot', () => node.cluster && this.#reboot?.advance(node.cluster));
    if (this.#reboot?.report !== last) this.publish('periodic');
  }

  #advanceChecks(): void {
    const { node, report, noteBug } = this.#loop;
    const { cluster, log } = node;
    const clock = this.#clock;
    // A witness has neither the storage nor the networks of the resources.
    if (cluster === null || isIdleWitness(cluster)) return;
    report('checks', () => this.checks.advance(log.committed, cluster.selfId, clock.bootMs()));
    report('footprints', () => this.#footprints.advance(siteOf(log.committed, cluster.selfId), clock.bootMs()));
    report('definitions', () => this.definitions.tick());
    this.followArrivals();
    report('drbd', () =>
      this.drbd?.recorder.advance(clock.bootMs())?.catch((error: unknown) => noteBug('reporting', 'drbd', error)),
    );
    report('health', () =>
      this.supplies.advance(log.committed, cluster.configuration, clock.bootMs(), () => ({
        nodeName: nodeName(cluster.electorate, cluster.selfId),
        rules: () => managerInput(node, cluster, clock.bootMs()).rules,
        peers: cluster.peers,
        isBehind: !cluster.acting.hasKnownAll,
      })),
    );
    this.publish('afterHealthChange');
  }

  followArrivals(): void {
    if (this.arrivals.hasWork) this.#loop.report('checks', () => this.arrivals.follow());
  }

  publish(occasion: Occasion): void {
    this.#loop.report('node report', () => {
      const report = this.#reporter[occasion]();
      if (report !== null) this.#loop.dispatch({ type: 'report', report });
    });
  }
}
