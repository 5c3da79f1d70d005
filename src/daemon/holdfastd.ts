/** The daemon of one node. This is its start-up sequence, which wires the ports, the agent and the status socket together. */

import { dirname, resolve } from 'node:path';
import type { Logger } from 'pino';
import { Agent } from '../agent/agent.js';
import { packageVersion as version } from '../api/version.js';
import { HoldfastError } from '../core/errors.js';
import type { LocalNode } from '../core/node/local-node.js';
import { textsOf } from '../core/problem.js';
import { defaultConfigFile } from '../host/config.js';
import { broadcast, isOutputJournal, journalSocket } from '../host/os/journal.js';
import { createLogger } from '../host/os/logger.js';
import { loadNative } from '../host/os/native.js';
import { pollEvery } from '../host/os/polling.js';
import { runProcess } from '../host/os/process.js';
import { reportToSystemd, showStatus } from '../host/os/systemd-notify.js';
import { ConfigurationHistory } from '../host/store/history.js';
import { NotesWriter } from '../resets/notes.js';
import { keeperWeaknesses, protectionWarning } from '../status/warnings/watchdog.js';
import { type Adapters, type Basics, openAdapters } from './adapters.js';
import { agentPorts } from './agent-ports.js';
import { checkFiles, parseArguments, trustStore } from './arguments.js';
import { runtimeDirectoryOf, usableConfig } from './config.js';
import { createControl, createExchanges, type Exchanges } from './control.js';
import { exit, exitConfig, exitFailed } from './exit.js';
import { announceWait } from './exit-wait.js';
import { keepHistory, writeMetrics } from './periodic-files.js';
import { startProxmox } from './proxmox.js';
import { handOverAfterFailure, noteFailure, reportBugs } from './restart.js';
import { serve } from './socket.js';
import { stopper } from './stop.js';
import { followKeeper, isIdle, type LocalWatchdog } from './watchdog.js';

const trimIntervalMs = 10_000;

async function main(argv: readonly string[]): Promise<void> {
  const { config: configFile, check, 'trust-store': trustsStore } = parseArguments(argv);
  if (check) return checkFiles(configFile);
  const { config, problem: configProblem } = await usableConfig(configFile);
  if (trustsStore) return trustStore(config);
  const native = loadNative();
  const toJournal = isOutputJournal() ? (entry: string) => native.notify(journalSocket, entry) : null;
  const log = createLogger(config.logLevel, toJournal);
  const basics = { config, configDirectory: dirname(resolve(configFile ?? defaultConfigFile)), native, log };
  ignoreHangup(log);
  if (configProblem !== null) log.error({}, configProblem.text);

  const node = (): LocalNode => agent.node;
  const adapters = await openAdapters(basics, node);
  const { clock, watchdog, options, proxmox, drivers, incidents } = adapters;
  const exchanges: Exchanges = createExchanges(
    adapters,
    { configFile, socket: config.socket },
    () => agent,
    (request) => control.serve(request),
  );
  const { agent, notes } = createAgent(basics, adapters, exchanges);
  followKeeper(watchdog, agent, log);
  // V8's compilers briefly take megabytes from malloc, which would keep them for good.
  pollEvery(trimIntervalMs, () => native.trimHeap());
  const { control, workers } = createControl(agent, basics, adapters, exchanges, configProblem);
  const server = await serve(control, basics);

  const announce = () =>
    announceWait(agent, clock, {
      status: (text) => showStatus(native, text),
      broadcast: (text) => toJournal && broadcast(toJournal, text),
    });
  const stop = stopper(agent, server, notes, watchdog, log, announce);
  listenForStop(watchdog, stop);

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
  logLastReset(adapters, log)
    .catch((error: Error) => log.error({ err: error }, `the last reset cannot be examined: ${error.message}`))
    .finally(() => {
      // Only now, because these notes replace those of the last boot.
      notes.start();
      adapters.history.awaitPeers(agent.node);
    });
}

/** Returns the agent, and the notes from which the next boot learns why this one ended. */
function createAgent(basics: Basics, adapters: Adapters, { hostChecks, inquiries, forwarding }: Exchanges) {
  const { config, log } = basics;
  const { options, record, watchdog, clock } = adapters;
  const restart = (reason: string, isBug: boolean): void => {
    log.error({}, `holdfastd is stopping, so that its supervisor restarts it (${reason})`);
    if (isBug) noteFailure(runtimeDirectoryOf(config), reason);
    // The core may be in the middle of an event.
    setImmediate(() => {
      handOverAfterFailure(agent).then(() => exit(exitFailed));
      notes.look();
    });
  };
  const lastWords = async (): Promise<void> => notes.look();
  const ports = agentPorts(basics, adapters, () => agent.node, {
    hostChecks,
    inquiries,
    forwarding,
    restart,
    lastWords,
  });
  const agent: Agent = new Agent(options, record, ports, (error) => restart(error.message, true));
  const notes: NotesWriter = new NotesWriter({
    agent,
    keeper: () => watchdog.keeper?.stats() ?? null,
    earlierTrouble: adapters.notesOfThisBoot?.trouble ?? null,
    save: (latest) => adapters.resetFiles.saveNotes(latest),
    clock,
    log,
  });
  return { agent, notes };
}

function listenForStop(watchdog: LocalWatchdog, stop: (code: number, why: string) => void): void {
  for (const signal of ['SIGTERM', 'SIGINT'] as const)
    process.on(signal, () => stop(0, `${signal}: holdfastd is stopping`));
  // The watchdog was assessed at startup, from the validations known then. A restart takes new ones into account.
  const why = 'the validation records have changed: holdfastd is stopping, so that its supervisor restarts it';
  watchdog.changes.watch(
    () => isIdle(watchdog),
    () => stop(exitFailed, why),
  );
}

/** Without this, closing the terminal would kill the process, and reset a node that runs resources. */
function ignoreHangup(log: Logger): void {
  process.on('SIGHUP', () => {
    log.warn({}, 'SIGHUP is ignored: restart holdfastd to reload the configuration');
  });
}

function watchdogWarnings({ protection, info, problem, keeper }: LocalWatchdog): string[] {
  const warning = protectionWarning(protection, info?.device ?? null, problem ?? keeper?.status().caveat ?? null);
  return textsOf([
    ...(warning === null ? [] : [warning]),
    ...(keeper === null ? [] : keeperWeaknesses(keeper.stats())),
  ]);
}

/** Runs in the background, because logs and dumps can take seconds to read. */
async function logLastReset({ history, lastNotes, options, watchdog, clock }: Adapters, log: Logger): Promise<void> {
  const bootedMs = Math.max(0, Math.round(clock.wallMs() - clock.bootMs()));
  const boot = { bootId: options.bootId, bootedMs, watchdogs: watchdog.devices };
  await history.examine(lastNotes, boot, { root: '/', run: runProcess });
  const { problem } = history.report();
  if (problem !== null) log.warn({}, problem);
  const [newest] = history.unexplained();
  if (newest !== undefined) log.warn({ reset: newest }, `the last reset of this node: ${newest.summary}`);
}

main(process.argv.slice(2)).catch((error: unknown) => {
  if (!(error instanceof HoldfastError)) throw error;
  process.stderr.write(`holdfastd: ${error.message} [${error.code}]\n`);
  process.exit(error.code === 'HF_CONFIG' || error.code === 'HF_ARGUMENT' ? exitConfig : 1);
});
