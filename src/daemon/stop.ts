/** Stops holdfastd in order: after a signal, or so that its supervisor restarts it. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from 'pino';
import type { Agent } from '../agent/agent.js';
import type { StatusServer } from '../api/status-server.js';
import { type Ending, endingUnderWay } from '../host/os/machine.js';
import type { NotesWriter } from '../resets/notes.js';
import { exit, exitFailed } from './exit.js';
import { leaveServices } from './stopping.js';
import type { LocalWatchdog } from './watchdog.js';

/** The daemon waits this long for the watchdog and for corosync when it stops. */
const stopMs = 4_000;
const handOverMs = 2_000;

/** Returns the function that stops the daemon. Only its first call counts. */
export function stopper(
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
