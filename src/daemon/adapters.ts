/** Opens what this node has stored, and connects the adapters that exist before its agent does. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from 'pino';
import { failedStartSchema } from '../agent/failed-starts.js';
import { blankRecord, openLog } from '../core/log/log.js';
import type { LocalNode } from '../core/node/local-node.js';
import type { DurableRecord } from '../core/protocol/durable-record.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import type { Config } from '../host/config.js';
import { watchConf } from '../host/corosync/conf-watch.js';
import { PulseSocket } from '../host/corosync/pulse-socket.js';
import { HostCorosyncService } from '../host/corosync/service.js';
import type { Systemd } from '../host/drivers/systemd/systemd.js';
import { pinBootId } from '../host/os/boot-id.js';
import { createHostClock, readBootId, volatileWarning } from '../host/os/machine.js';
import type { Native } from '../host/os/native.js';
import { HostReboot } from '../host/rolling-reboot/reboot-host.js';
import { HostStartGuard } from '../host/start-guard.js';
import { FileStore } from '../host/store/file-store.js';
import { IncidentFile } from '../host/store/incident-file.js';
import { openListFile } from '../host/store/list-file.js';
import { guardGenerators } from '../host/unit-guard.js';
import { IncidentBook } from '../incidents/book.js';
import { doubleRunText, likelyCause } from '../incidents/double-runs.js';
import { openAlertSchema } from '../notify/open-alerts.js';
import type { Clock } from '../ports/clock.js';
import type { Store } from '../ports/store.js';
import { ResetFiles, ResetHistory } from '../resets/history.js';
import { runtimeDirectoryOf } from './config.js';
import { connectHost, createDrivers } from './drivers.js';
import { Migration } from './migration.js';
import { nodeOptions } from './node-options.js';
import { asObserver, createProxmox } from './proxmox.js';
import { findWatchdog, isIdle } from './watchdog.js';
export interface Basics {
  readonly config: Config;
  /** That of holdfast.conf. */
  readonly configDirectory: string;
  readonly native: Native;
  readonly log: Logger;
}

export type Adapters = Awaited<ReturnType<typeof openAdapters>>;

/** @param node is called only once the agent exists */
export async function openAdapters({ config, configDirectory, native, log }: Basics, node: () => LocalNode) {
  const clock = createHostClock(native);
  const resetFiles = new ResetFiles(config.stateDir);
  const lastNotes = await resetFiles.loadNotes();
  const bootId = await pinBootId(readBootId(), lastNotes?.bootId ?? null, runtimeDirectoryOf(config));
  if (bootId !== readBootId())
    log.warn({ bootId }, 'the machine id has changed: this node counts as a new host from its next boot on');
  const notesOfThisBoot = lastNotes?.bootId === bootId ? lastNotes : null;
  const store = new FileStore(config.stateDir);
  const corosync = new HostCorosyncService(config.corosync, config.stateDir);
  const record = await loadRecord(store, config.stateDir, log);
  await store.archives.open((error) => log.warn({ err: error }, error.message));
  const host = connectHost(config);
  const startGuard = createStartGuard(config, host.systemd, log);
  const state = (): ClusterState => openLog(record).committed;
  const proxmox = await createProxmox({
    config,
    state,
    host,
    isWatchdogIdle: (): boolean => isIdle(watchdog),
    clock,
    log,
  });
  const isObserving = proxmox?.isManaging === false;
  const watchdog = await findWatchdog(config, native, clock, log, notesOfThisBoot, isObserving);
  const migration = new Migration(config, node, clock, host.run, (text) => log.warn({}, text));
  const drivers = createDrivers(config, node, host, { guard: startGuard, migration }, proxmox, log);
  const memory = { bootId, aside: await corosync.recall(), lastNotes };
  const own = nodeOptions(config, watchdog, drivers, clock, memory);
  const options = isObserving ? asObserver(own) : own;
  const pulses = new PulseSocket({ port: config.pulsePort, onProblem: (problem) => logPulseProblem(problem, log) });
  const past = { resetFiles, lastNotes, notesOfThisBoot, ...(await openHistories(resetFiles, config, clock, log)) };
  return {
    clock,
    store,
    record,
    corosync,
    corosyncConf: watchConf(),
    startGuard,
    migration,
    rebootHost: new HostReboot({
      configDirectory,
      logDirectory: join(config.stateDir, 'hooks'),
      run: host.run,
      testMigrationLinks: () => migration.links.testNow(),
    }),
    host,
    proxmox,
    isObserving,
    watchdog,
    drivers,
    options,
    pulses,
    ...past,
  };
}

async function openHistories(resetFiles: ResetFiles, { stateDir }: Config, clock: Clock, log: Logger) {
  const history = await ResetHistory.open(resetFiles);
  const store = new IncidentFile(stateDir);
  const incidents = await IncidentBook.open({ store, ownResets: () => history.forIncidents(), clock, log });
  history.linkTo((bootId) => incidents.failureOfBoot(bootId));
  history.learnFrom((bootId) => {
    const run = incidents.outlived(bootId);
    return run && { fact: doubleRunText('it', run), cause: likelyCause(run.proof) };
  });
  const warn = (text: string): void => log.warn({}, text);
  const openAlerts = await openListFile(join(stateDir, 'open-alerts.json'), openAlertSchema, warn);
  const failedStarts = await openListFile(join(stateDir, 'failed-starts.json'), failedStartSchema, warn);
  return { history, incidents, openAlerts, failedStarts };
}

/** The guard's script cannot read the configuration, and uses the directories of the unit. */
function createStartGuard(config: Config, systemd: Systemd, log: Logger): HostStartGuard {
  // The generator's condition names this directory.
  const guardsUnits =
    runtimeDirectoryOf(config) === '/run/holdfast' && guardGenerators.some((path) => existsSync(path));
  return new HostStartGuard({
    runtimeDirectory: runtimeDirectoryOf(config),
    stateDirectory: process.env.STATE_DIRECTORY ?? config.stateDir,
    unitList: guardsUnits ? { file: '/etc/holdfast/guarded-units', reload: () => systemd.reload() } : null,
    onProblem: (problem) => log.warn({}, problem),
  });
}

async function loadRecord(store: Store, stateDir: string, log: Logger): Promise<DurableRecord> {
  const warning = await volatileWarning(stateDir);
  if (warning !== null) log.warn({}, warning.text);
  const loaded = await store.load();
  if (loaded.outcome === 'loaded') return loaded.record;
  const isDamaged = loaded.outcome === 'damaged';
  if (isDamaged)
    log.error({}, `the stored state is damaged (${loaded.detail}): this node will fetch it from the other nodes`);
  else log.info({}, 'nothing is stored on this node yet: it will fetch the cluster state from the other nodes');
  return blankRecord(isDamaged);
}

function logPulseProblem(problem: string | null, log: Logger): void {
  if (problem === null) log.info({}, 'this node can send direct heartbeats on all links');
  else
    log.error({}, `this node cannot send direct heartbeats on all links, so a network fault can reset it: ${problem}`);
}
