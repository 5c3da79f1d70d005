import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { Logger } from 'pino';
import { Agent } from '../agent/agent.js';
import { Forwarding } from '../agent/forwarding.js';
import type { PrecheckingNode } from '../agent/prechecks.js';
import { type MetricsInput, metricsText } from '../api/metrics.js';
import { createStatusServer, type StatusServer } from '../api/status-server.js';
import { packageVersion as version } from '../api/version.js';
import type { AgentControl } from '../control/control.js';
import { LocalControl } from '../control/local-control.js';
import { HoldfastError } from '../core/errors.js';
import { blankRecord, openLog } from '../core/log/log.js';
import type { LastView } from '../core/log/replica.js';
import type { AsideMemory, LocalNode, NodeOptions } from '../core/node/local-node.js';
import { isIdleWitness } from '../core/node/members.js';
import { resetsToRemember } from '../core/node/shutdown/earlier-resets.js';
import { prefixed, textsOf } from '../core/problem.js';
import type { DurableRecord } from '../core/protocol/durable-record.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import { protocolVersion } from '../core/versions.js';
import { type Config, defaultConfigFile, loadConfig, type UsableConfig } from '../host/config.js';
import { createCorosyncCluster } from '../host/corosync/cluster.js';
import { watchConf } from '../host/corosync/conf-watch.js';
import { withDeviceConnection } from '../host/corosync/device-connection.js';
import { PulseSocket } from '../host/corosync/pulse-socket.js';
import { SealedCodec } from '../host/corosync/sealed-codec.js';
import { HostCorosyncService } from '../host/corosync/service.js';
import { HostFenceDevices } from '../host/fence-devices/host-fence-devices.js';
import { HostGuestNetworks } from '../host/health/guest-networks.js';
import { HostStorageWatch } from '../host/health/storage-watch.js';
import { HostHeartbeatDisk } from '../host/heartbeat-disk/heartbeat-disk.js';
import { sandboxProblem } from '../host/heartbeat-disk/problems.js';
import { followSharedStorage } from '../host/heartbeat-disk/shared-storage.js';
import { HostLoadMeter } from '../host/load-meter.js';
import { HostNotifier } from '../host/notifier.js';
import { AdminGroup } from '../host/os/admin-group.js';
import { pinBootId } from '../host/os/boot-id.js';
import { publish, writeDurably } from '../host/os/files.js';
import { broadcast, isOutputJournal, journalSocket } from '../host/os/journal.js';
import { createLogger } from '../host/os/logger.js';
import {
  createHostClock,
  type Ending,
  endingUnderWay,
  hypervisorOf,
  readBootId,
  vmUuidOf,
  volatileWarning,
} from '../host/os/machine.js';
import { loadNative, type Native } from '../host/os/native.js';
import { pollEvery } from '../host/os/polling.js';
import { powerOffHost } from '../host/os/power-off.js';
import { runProcess } from '../host/os/process.js';
import { addressIn } from '../host/os/routes.js';
import { reportToSystemd, showStatus } from '../host/os/systemd-notify.js';
import { UserNames } from '../host/os/user-names.js';
import { HostStartGuard } from '../host/start-guard.js';
import { FileStore } from '../host/store/file-store.js';
import { ConfigurationHistory, historyIntervalMs } from '../host/store/history.js';
import { IncidentFile } from '../host/store/incident-file.js';
import { loadLastView } from '../host/store/last-view.js';
import { IncidentBook } from '../incidents/book.js';
import { doubleRunText, likelyCause } from '../incidents/double-runs.js';
import { Notifications } from '../notify/notifications.js';
import type { Clock } from '../ports/clock.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { Store } from '../ports/store.js';
import { ResetFiles, ResetHistory, type ThisBoot } from '../resets/history.js';
import { type BootNotes, NotesWriter } from '../resets/notes.js';
import { needsSealing } from '../status/encryption.js';
import { resourceFaults } from '../status/resource-faults.js';
import { keeperWeaknesses, protectionWarning } from '../status/warnings/watchdog.js';
import { connectHost, createDrivers } from './drivers.js';
import { exit } from './exit.js';
import { announceWait } from './exit-wait.js';
import { clusterDoctor, createHostChecks } from './host-checks.js';
import { createInquiries } from './inquiries.js';
import { asObserver, createProxmox, startProxmox, withoutPowerOff } from './proxmox.js';
import { createReports } from './reports.js';
import { handOverAfterFailure, noteFailure, reportBugs, successorNoteIn } from './restart.js';
import { leaveServices } from './stopping.js';
import { findWatchdog, followKeeper, isIdle, type LocalWatchdog } from './watchdog.js';
import { WorkerPool } from './worker/pool.js';
import { openWorkerProgram } from './worker/program.js';

/**
 * The daemon of one node. `main` is its start-up sequence, and the only place where the ports, the agent and the status
 * socket are wired together.
 */

/** The sysexits(3) code for an unusable configuration. A restart would not help. */
const exitConfig = 78;
const exitFailed = 70;
const socketRetryMs = 5_000;
const metricsIntervalMs = 15_000;
const trimIntervalMs = 10_000;
/** The daemon waits this long for the watchdog and for corosync when it stops. */
const stopMs = 4_000;
const handOverMs = 2_000;

const usage = `usage: holdfastd [--config FILE] [--check] [--trust-store]

Runs the Holdfast agent of this node. FILE defaults to ${defaultConfigFile}.

--check        Does not run the agent. Exits with 0 if the configuration and the store are usable.
--trust-store  Does not run the agent. Declares that the log restored on this node is the newest one that the node
               has written. If it is not, committed changes are lost.`;

async function main(argv: readonly string[]): Promise<void> {
  const { config: configFile, check, 'trust-store': trustsStore } = parseArguments(argv);
  if (check) {
    const { heartbeatDisk, stateDir, corosync } = loadConfig(configFile);
    // Each of these refuses a newer format, as it would at the start of the agent.
    await Promise.all([
      new FileStore(stateDir).checkFormat(),
      loadLastView(stateDir),
      new HostCorosyncService(corosync, stateDir).recall(),
      new ResetFiles(stateDir).loadNotes(),
    ]);
    // An agent starts anyway, because it can do without the disk.
    const hidden = heartbeatDisk && sandboxProblem(heartbeatDisk);
    if (hidden) throw new HoldfastError('HF_CONFIG', `the heartbeat disk ${heartbeatDisk} ${hidden}`);
    return;
  }
  const { config, problem: configProblem } = await usableConfig(configFile);
  if (trustsStore) {
    await new FileStore(config.stateDir).trustUnusable();
    process.stdout.write(`the store in ${config.stateDir} has been accepted as it is: start holdfastd\n`);
    return;
  }
  const native = loadNative();
  const toJournal = isOutputJournal() ? (entry: string) => native.notify(journalSocket, entry) : null;
  const log = createLogger(config.logLevel, toJournal);
  ignoreHangup(log);
  if (configProblem !== null) log.error({}, configProblem.text);

  // The ports.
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
  const startGuard = createStartGuard(config, log);
  const host = connectHost(config);
  const { run } = host;
  const proxmox = await createProxmox({
    config,
    state: () => openLog(record).committed,
    host,
    isWatchdogIdle: (): boolean => isIdle(watchdog),
    clock,
    log,
  });
  const isObserving = proxmox?.isManaging === false;
  const watchdog = await findWatchdog(config, native, clock, log, notesOfThisBoot, isObserving);
  const committed = (): ClusterState => agent.node.log.committed;
  const drivers = createDrivers(config, (): LocalNode => agent.node, host, startGuard, proxmox, log);
  const fenceDevices = new HostFenceDevices();
  const foundStorage = followSharedStorage();

  // The agent, and the notes from which the next boot learns why this one ended.
  const memory = { bootId, aside: await corosync.recall(), lastView: await loadLastView(config.stateDir), lastNotes };
  const own = nodeOptions(config, watchdog, drivers, clock, memory);
  const options = isObserving ? asObserver(own) : own;
  const history = await ResetHistory.open(resetFiles);
  const incidents = await IncidentBook.open({
    store: new IncidentFile(config.stateDir),
    ownResets: () => history.forIncidents(),
    clock,
    log,
  });
  history.linkTo((bootId) => incidents.failureOfBoot(bootId));
  history.learnFrom((bootId) => {
    const run = incidents.outlived(bootId);
    return run && { fact: doubleRunText('it', run), cause: likelyCause(run.proof) };
  });
  const doctorSettings = { configFile, socket: config.socket, run };
  const hostChecks = createHostChecks(doctorSettings, own.incarnation, watchdog.info, clock);
  const forwarding = new Forwarding(
    { clock, incarnation: own.incarnation },
    (request): Promise<unknown> => control.changes.serve(request),
  );
  const inquiries = createInquiries(drivers, run, own.incarnation, clock, (): PrecheckingNode => {
    const { cluster } = agent.node;
    return { selfId: cluster?.selfId ?? null, isWitness: cluster !== null && isIdleWitness(cluster) };
  });
  const pulses = new PulseSocket({ port: config.pulsePort, onProblem: (problem) => logPulseProblem(problem, log) });
  const restart = (reason: string, isBug: boolean): void => {
    log.error({}, `holdfastd is stopping, so that its supervisor restarts it (${reason})`);
    if (isBug) noteFailure(runtimeDirectoryOf(config), reason);
    // The core may be in the middle of an event.
    setImmediate(() => {
      handOverAfterFailure(agent).then(() => exit(exitFailed));
      notes.look();
    });
  };
  const cluster = createCorosyncCluster({ native });
  const agent: Agent = new Agent(
    options,
    record,
    {
      clock,
      cluster: vmUuidIn(config) === null ? cluster : withDeviceConnection(cluster, { log }),
      codec: new SealedCodec(() => needsSealing(agent.node)),
      pulses,
      pulseDisk: createHeartbeatDisk(config, clock, log),
      corosync,
      store,
      archives: store.archives,
      noteArchive: (incident) => incidents.noteArchive(incident),
      watchdog: watchdog.keeper,
      drivers,
      drbd: host.drbd,
      fenceDevices: isObserving ? withoutPowerOff(fenceDevices) : fenceDevices,
      loads: new HostLoadMeter(drivers),
      incidents,
      storageWatch: new HostStorageWatch({ socket: '/run/holdfast-probe/socket', clock, run }),
      guestNetworks: new HostGuestNetworks({
        socket: config.beacons ? '/run/holdfast-beacon/socket' : null,
        onProblem: (problem) => {
          if (problem !== null) log.warn({}, problem);
        },
      }),
      sharedStorage: () => proxmox?.withStorage(foundStorage()) ?? foundStorage(),
      ...(proxmox && { proxmox: () => proxmox.report }),
      hostChecks,
      inquiries,
      forwarding,
      corosyncConf: watchConf(),
      ...(proxmox === null && { addressIn }),
      startGuard,
      powerOff: powerOffHost,
      restart,
      successorNote: successorNoteIn(runtimeDirectoryOf(config)),
      log,
      lastWords: async (): Promise<void> => notes.look(),
    },
    (error) => restart(error.message, true),
  );
  const notes: NotesWriter = new NotesWriter({
    agent,
    keeper: () => watchdog.keeper?.stats() ?? null,
    earlierTrouble: notesOfThisBoot?.trouble ?? null,
    save: (latest) => resetFiles.saveNotes(latest),
    clock,
    log,
  });
  followKeeper(watchdog, agent, log);
  // V8's compilers briefly take megabytes from malloc, which would keep them for good.
  pollEvery(trimIntervalMs, () => native.trimHeap());

  // The status socket.
  const hypervisor = hypervisorOf();
  const notifier = new HostNotifier(config.notify, { log, run, clusterChannels: () => committed().channels });
  const reports = createReports({
    agent,
    configProblem,
    watchdog,
    history,
    notifier,
    clock,
    incidents,
    version,
    drivers,
    hypervisor,
    proxmox,
    otherKeyIds: () => pulses.otherKeyIds(),
  });
  const notifications = new Notifications({ agent, input: reports.input, notifier, incidents, clock, log });
  notifications.start(pollEvery);
  const summary = (): MetricsInput => ({ ...reports.summary(), faults: resourceFaults(agent.node, clock.bootMs()) });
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
      doctor: clusterDoctor(doctorSettings),
    },
    proxmox,
    {
      askHosts: (question, ended) => inquiries.ask(question, ended),
      forward: (request) => forwarding.ask(request),
      tryChannels: (channels) => notifications.test(channels),
    },
    (ports) => workers.workersFor(ports),
  );
  const adminGroup = new AdminGroup(config.adminGroup, { log });
  const userNames = new UserNames();
  const server = createStatusServer({
    socketPath: config.socket,
    control,
    clientCredentials: (fd) => clientCredentials(native, fd),
    userName: (uid) => userNames.nameOf(uid),
    get adminGid() {
      return adminGroup.gid;
    },
    log,
  });
  await openSocket(server, log);

  // The reasons to stop.
  const announce = () =>
    announceWait(agent, clock, {
      status: (text) => showStatus(native, text),
      broadcast: (text) => toJournal && broadcast(toJournal, text),
    });
  const stop = stopper(agent, server, notes, watchdog, log, announce);
  for (const signal of ['SIGTERM', 'SIGINT'] as const)
    process.on(signal, () => stop(0, `${signal}: holdfastd is stopping`));
  // The watchdog was assessed at startup, from the validations known then. A restart takes new ones into account.
  watchdog.changes.watch(
    () => isIdle(watchdog),
    () =>
      stop(
        exitFailed,
        'the validation records have changed: holdfastd is stopping, so that its supervisor restarts it',
      ),
  );

  log.info(
    { version, incarnation: options.incarnation, bootId: options.bootId, config: configFile ?? defaultConfigFile },
    `holdfastd ${version} is starting: watchdog ${watchdog.info?.device ?? 'none'}`,
  );
  for (const warning of watchdogWarnings(watchdog)) log.warn({}, warning);
  agent.start();
  reportBugs(agent, runtimeDirectoryOf(config));
  if (proxmox !== null) startProxmox(proxmox, { agent, drivers, workers, incidents, restart: (why) => stop(0, why) });
  reportToSystemd(native, (why) => log.error({}, `cannot notify systemd that holdfastd is ready: ${why}`));
  keepHistory(new ConfigurationHistory(config.stateDir), agent, log);
  if (config.metricsFile !== null) writeMetrics(config.metricsFile, control, log);

  const bootedMs = Math.max(0, Math.round(clock.wallMs() - clock.bootMs()));
  const boot = { bootId: options.bootId, bootedMs, watchdogs: watchdog.devices };
  logLastReset(history, lastNotes, boot, log)
    .catch((error: Error) => log.error({ err: error }, `the last reset cannot be examined: ${error.message}`))
    .finally(() => {
      // Only now, because these notes replace those of the last boot.
      notes.start();
      history.awaitPeers(agent.node);
    });
}

// ---- startup ----

/**
 * Reads the configuration. If it is invalid, an agent under systemd falls back to its copy of the last good one:
 * without an agent, the watchdog would reset a node that runs resources.
 */
async function usableConfig(file: string | undefined): Promise<UsableConfig> {
  const directory = process.env.STATE_DIRECTORY;
  if (directory === undefined) return { config: loadConfig(file), problem: null };
  const copy = join(directory, 'last-good.conf');
  try {
    const config = loadConfig(file);
    const text = await readFile(file ?? defaultConfigFile, 'utf8').catch(() => '');
    // A full disk only means that there is no copy, and a slow one must not delay the lease.
    writeDurably(copy, () => text).catch(() => undefined);
    return { config, problem: null };
  } catch (error) {
    if (!(error instanceof HoldfastError) || !existsSync(copy)) throw error;
    const problem = prefixed(
      'this agent is using the last good configuration, because the current one is invalid: ',
      error.problem,
    );
    return { config: loadConfig(copy), problem };
  }
}

function runtimeDirectoryOf({ socket }: Config): string {
  return process.env.RUNTIME_DIRECTORY ?? dirname(socket);
}

/** The guard's script cannot read the configuration, and uses the directories of the unit. */
function createStartGuard(config: Config, log: Logger): HostStartGuard {
  return new HostStartGuard({
    runtimeDirectory: runtimeDirectoryOf(config),
    stateDirectory: process.env.STATE_DIRECTORY ?? config.stateDir,
    onProblem: (problem) => log.warn({}, problem),
  });
}

function createHeartbeatDisk(config: Config, clock: Clock, log: Logger): HostHeartbeatDisk {
  const { heartbeatDisk: path, heartbeatDiskSocket: socket, stateDir } = config;
  return new HostHeartbeatDisk({ path, socket, stateDir, clock, log });
}

function watchdogWarnings({ protection, info, problem, keeper }: LocalWatchdog): string[] {
  const warning = protectionWarning(protection, info?.device ?? null, problem ?? keeper?.status().caveat ?? null);
  return textsOf([
    ...(warning === null ? [] : [warning]),
    ...(keeper === null ? [] : keeperWeaknesses(keeper.stats())),
  ]);
}

/** Returns the configuration file if one is named. */
function parseArguments(args: readonly string[]): {
  readonly config?: string;
  readonly check?: boolean;
  readonly 'trust-store'?: boolean;
} {
  const options = {
    config: { type: 'string' },
    check: { type: 'boolean' },
    'trust-store': { type: 'boolean' },
    help: { type: 'boolean', short: 'h' },
    version: { type: 'boolean' },
  } as const;
  try {
    const { help, version: wantsVersion, ...rest } = parseArgs({ args: [...args], options }).values;
    if (!help && !wantsVersion) return rest;
    process.stdout.write(`${help ? usage : version}\n`);
    process.exit(0);
  } catch (error) {
    throw new HoldfastError('HF_ARGUMENT', `${(error as Error).message}: 'holdfastd --help' lists the options`);
  }
}

/** Without this, closing the terminal would kill the process, and reset a node that runs resources. */
function ignoreHangup(log: Logger): void {
  process.on('SIGHUP', () => {
    log.warn({}, 'SIGHUP is ignored: restart holdfastd to reload the configuration');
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

/** A node with an emulated watchdog is a set of processes, and not the VM that they run in. */
function vmUuidIn({ watchdog }: Config): string | null {
  return watchdog.kind === 'emulated' ? null : vmUuidOf();
}

/** What the previous agent of this node left for this one. */
interface Memory {
  readonly bootId: string;
  readonly aside: AsideMemory | null;
  readonly lastView: LastView | null;
  readonly lastNotes: BootNotes | null;
}

function nodeOptions(
  config: Config,
  { info, protection, problem }: LocalWatchdog,
  drivers: ReadonlyMap<string, ResourceDriver>,
  clock: Clock,
  { bootId, aside, lastView, lastNotes }: Memory,
): NodeOptions {
  const startedMs = clock.bootMs();
  const agoMs = (wallMs: number): number => Math.max(0, clock.wallMs() - wallMs);
  const due = lastNotes === null || lastNotes.bootId === bootId ? null : lastNotes.dueReset;
  const vmUuid = vmUuidIn(config);
  const earlierResets = resetsToRemember(lastNotes?.selfResets ?? [], due);
  return {
    incarnation: `${randomBytes(8).toString('hex')}/${version}`,
    protocol: protocolVersion,
    bootId,
    startedMs,
    fenceBoundMs: config.fenceBoundMs,
    watchdog: info && {
      kappa: info.kappa,
      minTimeoutS: info.minTimeoutS,
      maxTimeoutS: info.maxTimeoutS,
      active: info.active,
    },
    protectionLabel: protection,
    ...(vmUuid !== null && { vmUuid }),
    refusal: problem?.text ?? null,
    migratesLive: [...drivers.values()].filter(({ migrate }) => migrate !== undefined).map(({ type }) => type),
    aside,
    pulseDisk: { lastView, ...(config.heartbeatDisk === null && { followsOption: true }) },
    selfResets: earlierResets.map(({ sid, atMs }) => ({ sid, atMs: startedMs - agoMs(atMs) })),
  };
}

/**
 * Opens the status socket, and retries in the background if that fails. This node's resources depend on its agent, not
 * on the socket: if the agent exited here, the watchdog would reset the node.
 * @throws HF_EXISTS if another agent runs on this node
 */
async function openSocket(server: StatusServer, log: Logger): Promise<void> {
  try {
    await server.listen();
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code === 'HF_EXISTS') throw error;
    log.error(
      { err: error },
      `'holdfast' cannot reach this agent, which keeps running without its socket: ${error.message}`,
    );
    const timer = setInterval(() => {
      server.listen().then(
        () => {
          clearInterval(timer);
          log.info({}, "the status socket is open: 'holdfast' can reach this agent again");
        },
        () => undefined,
      );
    }, socketRetryMs);
    timer.unref();
  }
}

/** Writes the metrics periodically, one write at a time, so that a hung disk blocks nothing else. */
async function writeMetrics(file: string, control: AgentControl, log: Logger): Promise<void> {
  let problem: string | null = null;
  for (;;) {
    try {
      await publish(file, metricsText(control.reports.summary()));
      if (problem !== null) log.info({}, `the metrics are being written to ${file} again`);
      problem = null;
    } catch (error) {
      const { message } = error as Error;
      if (message !== problem)
        log.warn({ err: error }, `the metrics cannot be written (${message}): check metricsFile`);
      problem = message;
    }
    await sleep(metricsIntervalMs, undefined, { ref: false });
  }
}

async function keepHistory(history: ConfigurationHistory, agent: Agent, log: Logger): Promise<void> {
  while (agent.failed === null) {
    await history
      .follow(agent.node.log)
      .catch((error: Error) =>
        log.warn({ err: error }, `the configuration is not in the history yet: ${error.message}`),
      );
    await sleep(historyIntervalMs, undefined, { ref: false });
  }
}

function logPulseProblem(problem: string | null, log: Logger): void {
  if (problem === null) log.info({}, 'this node can send direct heartbeats on all links');
  else
    log.error({}, `this node cannot send direct heartbeats on all links, so a network fault can reset it: ${problem}`);
}

function clientCredentials(native: Native, fd: number): { pid: number; uid: number; gid: number } {
  const credentials = native.peerCredentials(fd);
  if (typeof credentials === 'number') {
    throw new Error(`the credentials of a client cannot be read (SO_PEERCRED, errno ${credentials})`);
  }
  return credentials;
}

/** Runs in the background, because logs and dumps can take seconds to read. */
async function logLastReset(
  history: ResetHistory,
  latest: BootNotes | null,
  boot: ThisBoot,
  log: Logger,
): Promise<void> {
  await history.examine(latest, boot, { root: '/', run: runProcess });
  const { problem } = history.report();
  if (problem !== null) log.warn({}, problem);
  const [newest] = history.unexplained();
  if (newest !== undefined) log.warn({ reset: newest }, `the last reset of this node: ${newest.summary}`);
}

// ---- shutdown ----

/** Returns the function that stops the daemon. Only its first call counts. */
function stopper(
  agent: Agent,
  server: StatusServer,
  notes: NotesWriter,
  watchdog: LocalWatchdog,
  log: Logger,
  announce: () => () => void,
): (code: number, why: string) => void {
  let isStopping = false;
  return (code, why) => {
    if (isStopping) return;
    isStopping = true;
    log[code === 0 ? 'info' : 'error']({}, why);
    stopInOrder(agent, server, notes, watchdog, log)
      .finally(announce())
      .then(
        () => exit(code),
        (error: Error) => {
          log.error({ err: error }, `holdfastd did not stop cleanly: ${error.message}`);
          return exit(exitFailed);
        },
      );
  };
}

/** If the node is shutting down, this takes as long as the resources need to stop or move. */
async function stopInOrder(
  agent: Agent,
  server: StatusServer,
  notes: NotesWriter,
  watchdog: LocalWatchdog,
  log: Logger,
): Promise<void> {
  const ask = (): Promise<Ending | null> =>
    endingUnderWay((why) => log.warn({}, `${why}: it keeps running until 'systemctl list-jobs' answers`));
  let ending = await ask();
  if (ending === 'stop') ending = await leaveServices(agent, ask);
  if (ending === 'reboot' || ending === 'poweroff') {
    await agent.prepareShutdown(ending).catch((error: Error) => log.error({ err: error }, error.message));
  }
  // No agent follows that could take over a watchdog that is slow to stop, so `stopMs` must not cut this short.
  while (ending !== null && agent.failed === null && agent.node.cluster?.watchdog.state === 'releasing')
    await sleep(50);
  const close = async (): Promise<void> => {
    await Promise.all([agent.stop(), server.close()]);
    if (ending === 'stop') await warnOfParked(watchdog, log);
    await notes.end(ending === 'stop' ? null : ending);
  };
  try {
    await Promise.race([close(), sleep(stopMs)]);
  } finally {
    // A node that is too slow to close in time is the one whose next agent needs the longer timeout.
    await Promise.race([agent.handOver(), sleep(handOverMs)]);
  }
}

/** Some watchdogs cannot be stopped, and nothing pets them after this agent exits. */
async function warnOfParked({ keeper }: LocalWatchdog, log: Logger): Promise<void> {
  if (keeper?.stats().state !== 'parked') return;
  const { device, timeoutS, kappa } = await keeper.inspect();
  const text = `${device} cannot be stopped, and will reset this node in ${kappa * timeoutS} s: start holdfast before then`;
  log.error({ device, timeoutS }, text);
}

main(process.argv.slice(2)).catch((error: unknown) => {
  if (!(error instanceof HoldfastError)) throw error;
  process.stderr.write(`holdfastd: ${error.message} [${error.code}]\n`);
  process.exit(error.code === 'HF_CONFIG' || error.code === 'HF_ARGUMENT' ? exitConfig : 1);
});
