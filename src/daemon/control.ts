/** Connects the agent with what answers requests and sends notifications. */

import type { Agent } from '../agent/agent.js';
import { Forwarding } from '../agent/forwarding.js';
import type { PrecheckingNode } from '../agent/prechecks.js';
import type { MetricsInput } from '../api/metrics.js';
import { packageVersion as version } from '../api/version.js';
import { LocalControl } from '../control/local-control.js';
import { isIdleWitness } from '../core/node/members.js';
import type { ForwardedRequest } from '../core/protocol/messages.js';
import { nodeName } from '../core/state/electorate.js';
import type { UsableConfig } from '../host/config.js';
import { HostNotifier } from '../host/notifier.js';
import { hypervisorOf } from '../host/os/machine.js';
import { pollEvery } from '../host/os/polling.js';
import { Notifications } from '../notify/notifications.js';
import { resourceFaults } from '../status/resource-faults.js';
import { linkLoss } from '../status/warnings/nodes.js';
import type { Adapters, Basics } from './adapters.js';
import { clusterDoctor, createHostChecks } from './host-checks.js';
import { createInquiries } from './inquiries.js';
import { createReports } from './reports.js';
import { WorkerPool } from './worker/pool.js';
import { openWorkerProgram } from './worker/program.js';
export type Exchanges = ReturnType<typeof createExchanges>;

/** Returns the parts that put questions to the other nodes, and answer theirs. */
export function createExchanges(
  { drivers, host, options, watchdog, clock, migration, rebootHost }: Adapters,
  settings: { readonly configFile: string | undefined; readonly socket: string },
  agent: () => Pick<Agent, 'node' | 'checks'>,
  serveForwarded: (request: ForwardedRequest) => Promise<unknown>,
) {
  const { incarnation } = options;
  const doctorSettings = { ...settings, run: host.run };
  const self = (): PrecheckingNode & { name: string } => {
    const { cluster } = agent().node;
    if (cluster === null) return { selfId: null, isWitness: false, name: '' };
    const { selfId, electorate } = cluster;
    return { selfId, isWitness: isIdleWitness(cluster), name: nodeName(electorate, selfId) };
  };
  return {
    doctor: clusterDoctor(doctorSettings),
    hostChecks: createHostChecks(doctorSettings, incarnation, watchdog.info, clock),
    forwarding: new Forwarding({ clock, incarnation }, serveForwarded),
    inquiries: createInquiries(drivers, host.run, incarnation, clock, self, migration.links, rebootHost, {
      services: () => agent().node.log.committed.services,
      check: (resource) => agent().checks.of(resource),
      compare: (resource, depth) => agent().checks.differencesFrom(resource, depth),
    }),
  };
}

export function createControl(
  agent: Agent,
  { config, log }: Basics,
  { watchdog, history, clock, incidents, openAlerts, drivers, proxmox, pulses, host, corosyncConf }: Adapters,
  { doctor, hostChecks, forwarding, inquiries }: Exchanges,
  configProblem: UsableConfig['problem'],
): { readonly control: LocalControl; readonly workers: WorkerPool } {
  const clusterChannels = () => agent.node.log.committed.channels;
  const notifier = new HostNotifier(config.notify, { log, run: host.run, clusterChannels });
  const reports = createReports({
    ...{ agent, configProblem, watchdog, history, notifier, clock, incidents, version, drivers, proxmox },
    stateDir: config.stateDir,
    hypervisor: hypervisorOf(),
    corosyncConf,
    otherKeyIds: () => pulses.otherKeyIds(),
  });
  const notifications = new Notifications({ agent, input: reports.input, notifier, incidents, openAlerts, clock, log });
  notifications.start(pollEvery);
  const summary = (): MetricsInput => ({
    ...reports.summary(),
    faults: resourceFaults(agent.node, clock.bootMs()),
    linkLoss: linkLoss(agent.node.cluster, clock.bootMs()),
  });
  const workers = new WorkerPool(openWorkerProgram(), log);
  process.on('exit', () => workers.close());
  const control = new LocalControl(
    agent,
    drivers,
    {
      ...reports,
      summary,
      testNotifications: () => notifications.test(),
      checkHosts: () => hostChecks.ask(),
      doctor,
    },
    proxmox,
    {
      askHosts: (question, ended) => inquiries.ask(question, ended),
      forward: (request) => forwarding.ask(request),
      tryChannels: (channels) => notifications.test(channels),
    },
    (ports) => workers.workersFor(ports),
  );
  return { control, workers };
}
