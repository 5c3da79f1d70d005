/** The files that holdfastd keeps current for other programs and for restores. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from 'pino';
import type { Agent } from '../agent/agent.js';
import { metricsText } from '../api/metrics.js';
import type { AgentControl } from '../control/control.js';
import { publish } from '../host/os/files.js';
import { type ConfigurationHistory, historyIntervalMs } from '../host/store/history.js';

const metricsIntervalMs = 15_000;

/** Writes the metrics periodically, one write at a time, so that a hung disk blocks nothing else. */
export async function writeMetrics(file: string, control: AgentControl, log: Logger): Promise<void> {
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

export async function keepHistory(history: ConfigurationHistory, agent: Agent, log: Logger): Promise<void> {
  while (agent.failed === null) {
    await history
      .follow(agent.node.log)
      .catch((error: Error) =>
        log.warn({ err: error }, `the configuration is not in the history yet: ${error.message}`),
      );
    await sleep(historyIntervalMs, undefined, { ref: false });
  }
}
