/** A guest in which systemd runs the Debian package, and what an operator does with it. */

import type { StatusReport } from '../../../../src/status/report.js';
import { monotonicMs } from '../../host.js';
import { Bench } from '../bench.js';
import { type Driver, timesFor } from '../drivers.js';
import type { PackagedSettings } from '../files.js';
import type { Guest } from '../guest.js';
import { type Hardware, Hub, type Workshop } from '../workshop.js';

/** The default, since no guest changes its holdfast.conf. */
export const boundMs = 60_000;
/** An emulated processor on a busy host needs this long for a command that restarts services. */
export const slowMs = 240_000;

export interface Outcome {
  readonly told: string;
  readonly failures: readonly string[];
}

/** What a scenario works with. Its guests are stopped when it ends. */
export class Site {
  readonly hub: Hub;
  readonly #workshop: Workshop;
  readonly #root: string;
  readonly #name: string;
  readonly #guests = new Set<Guest>();

  /** @param root the image of the guests' root */
  constructor(workshop: Workshop, root: string, name: string) {
    this.#workshop = workshop;
    this.#root = root;
    this.#name = name;
    this.hub = new Hub(workshop.path('hub'));
  }

  /** Boots a node. It has the disk of the node that had this number before. */
  async boot(settings: PackagedSettings, hardware: Hardware = {}): Promise<Bench> {
    const { driver, node, nodes } = settings;
    const name = `${this.#name}-node${node}`;
    const network = nodes > 1 ? await this.hub.open(name, node) : [];
    const guest = await this.#workshop.startPackaged(name, settings, this.#root, { ...hardware, network });
    this.#guests.add(guest);
    const bench = new Bench(guest, driver, timesFor(boundMs, driver));
    await bench.answering();
    return bench;
  }

  bootAlone(driver: Driver, hardware: Hardware = {}): Promise<Bench> {
    return this.boot({ driver, node: 1, nodes: 1 }, hardware);
  }

  /** Reboots a node that is alone, and changes its hardware while it is down. */
  async reboot(bench: Bench, driver: Driver): Promise<Bench> {
    const sinceMs = monotonicMs();
    bench.guest.sh('systemctl reboot').catch(() => undefined); // the reboot may come before the answer
    await bench.awaitReset(sinceMs, slowMs);
    if (!hasPrinted(bench, sinceMs, 'reboot: Restarting system'))
      throw new Error('the node was reset during its shutdown');
    this.#guests.delete(bench.guest);
    await this.#workshop.stop(bench.guest);
    return this.bootAlone(driver);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#guests].map((guest) => this.#workshop.stop(guest)));
    this.hub.close();
  }
}

/** Reports a step of a scenario. */
export type Tell = (bench: Bench, step: string, outcome: Outcome) => void;

export function hasPrinted({ guest }: Bench, sinceMs: number, words: string): boolean {
  return guest.find(sinceMs, (each) => each.kind === 'console' && each.line.includes(words)).length > 0;
}

export async function statusOf(bench: Bench): Promise<StatusReport> {
  return JSON.parse(await bench.untilDone('holdfast status --json 2>/dev/null'));
}

/** Returns the sentence unless the condition holds. */
export function unless(holds: boolean, sentence: string): string[] {
  return holds ? [] : [sentence];
}

export interface Expected {
  readonly protection: string;
  /** Matches the identity of the watchdog that the node relies on. */
  readonly identity: RegExp;
  readonly device?: string;
  readonly hasSecondary: boolean;
  /** Matches a warning about the watchdog. */
  readonly warning?: RegExp;
}

export const bySoftdog: Expected = {
  protection: 'protected (not by hardware)',
  identity: /soft/i,
  hasSecondary: false,
};
export const byBoth: Expected = { ...bySoftdog, protection: 'protected (hardware not validated)', hasSecondary: true };

/** Waits until the resource runs and a watchdog is petted, both seen from outside. Then checks the status. */
export async function runsProtected(bench: Bench, expected: Expected): Promise<Outcome> {
  await bench.ready();
  const { protection, watchdog, warnings } = await statusOf(bench);
  const { device, identity, secondary } = watchdog;
  const warning = warnings.find(
    ({ about, level, text }) => about === 'watchdog' && level !== 'note' && expected.warning?.test(text),
  );
  const hasSecondary = secondary?.isArmed ?? false;
  const armed = `${device} (${identity})${hasSecondary ? ` and ${secondary?.device} (${secondary?.identity})` : ''}`;
  return {
    told: `${protection}, ${armed}${warning === undefined ? '' : `; ${warning.text}`}`,
    failures: [
      ...unless(protection === expected.protection, `the node is not '${expected.protection}'`),
      ...unless(watchdog.state === 'armed', `the watchdog is ${watchdog.state}`),
      ...unless(
        expected.identity.test(identity ?? '') && device === (expected.device ?? device),
        'the node relies on the wrong watchdog',
      ),
      ...unless(hasSecondary === expected.hasSecondary, `${hasSecondary ? 'a' : 'no'} second watchdog is armed`),
      ...unless(expected.warning === undefined || warning !== undefined, `no warning matches ${expected.warning}`),
    ],
  };
}
