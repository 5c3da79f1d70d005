/** Stops and restores Proxmox VE's HA daemons on this node, through systemctl. */

import { existsSync } from 'node:fs';
import type { CommandRunner } from '../../host/os/process.js';
import { runProgram } from '../../host/os/programs.js';
import { type Daemon, daemons } from './steps.js';

export interface Daemons {
  /** Returns those that are stopped and masked. All methods reject with the cause. */
  stopped(): Promise<ReadonlySet<Daemon>>;
  stop(daemon: Daemon): Promise<void>;
  restore(): Promise<void>;
}

/** An LRM first finishes its migrations. */
const stopMs = 1_800_000;
const answerMs = 90_000;
/** It exists while watchdog-mux has a client. */
const clientsMark = '/run/watchdog-mux.active';

export class SystemdDaemons implements Daemons {
  readonly #run: CommandRunner;

  constructor(run: CommandRunner) {
    this.#run = run;
  }

  async stopped(): Promise<ReadonlySet<Daemon>> {
    const units = (await this.#systemctl(['show', '--property=Id,LoadState,ActiveState', ...daemons])).split('\n\n');
    const isStopped = (daemon: Daemon): boolean => {
      const lines = units.map((unit) => unit.split('\n')).find((each) => each.includes(`Id=${daemon}.service`)) ?? [];
      return lines.includes('LoadState=masked') && lines.some((line) => /^ActiveState=(inactive|failed)$/.test(line));
    };
    return new Set(daemons.filter(isStopped));
  }

  /** A masked unit has lost its ExecStop= and its timeout, so the stop comes first. Unmasking restores how it was enabled. */
  async stop(daemon: Daemon): Promise<void> {
    if (daemon === 'watchdog-mux' && existsSync(clientsMark))
      throw new Error(`watchdog-mux still has a client (${clientsMark}), so stopping it would reset the node`);
    await this.#systemctl(['stop', daemon], stopMs);
    await this.#systemctl(['mask', daemon]);
  }

  async restore(): Promise<void> {
    await this.#systemctl(['unmask', ...daemons]);
    await this.#systemctl(['start', 'pve-ha-crm', 'pve-ha-lrm']);
  }

  async #systemctl(args: readonly string[], timeoutMs = answerMs): Promise<string> {
    const call = { name: 'proxmox-daemons', file: 'systemctl', args, timeoutMs };
    const { failure, stdout } = await runProgram(call, this.#run);
    if (failure === null) return stdout;
    throw new Error(`'systemctl ${args.join(' ')}' has failed (${failure})`);
  }
}
