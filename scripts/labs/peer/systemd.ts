/**
 * The rows of the comparison on nodes with systemd, where Holdfast has its sandbox and runs operations as services. The
 * products take turns on the same nodes. CPU time is that of a whole node, so that what systemd and D-Bus do counts too.
 */

import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../command.js';
import type { GuestLab } from '../guests/lab.js';
import { cibOf, membershipIn, ocfResource } from './cib.js';
import { dummiesToml, dummyNames, limitMs } from './contender.js';
import type { Product } from './figures.js';
import { idleMs, type Note, settleMs } from './measurements.js';

export const systemdPackages = ['pacemaker', 'pacemaker-cli-utils'];
const idleVms = 50;

interface Turn {
  readonly product: Product;
  /** Leaves the product running, with all Dummies stopped. */
  readonly begin: (lab: GuestLab) => Promise<void>;
  readonly command: (action: 'start' | 'stop') => readonly string[];
}

const onAll = (lab: GuestLab, ...command: readonly string[]) =>
  Promise.all(lab.machines.map((node) => lab.run(node, ...command)));

const turns: readonly Turn[] = [
  {
    product: 'pacemaker',
    async begin(lab) {
      await onAll(lab, 'systemctl', 'stop', 'holdfast');
      const isUp = async () => membershipIn(await lab.run(1, 'crm_mon', '--output-as=xml').catch(() => '')).dc;
      await until('a DC', isUp, limitMs);
      const resources = dummyNames.map((name) => ocfResource(name, 'heartbeat', 'Dummy'));
      const cib = cibOf({ fencing: 'none', resources, constraints: [], targetRole: 'Stopped' });
      writeFileSync(lab.shared('cib.xml'), /<configuration>.*<\/configuration>/s.exec(cib)?.[0] ?? '');
      await lab.run(1, 'cibadmin', '--replace', '--scope', 'configuration', '--xml-file', '/shared/cib.xml');
      await lab.run(1, 'crm_resource', '--wait');
    },
    command: (action) => [
      ...['crm_attribute', '--type', 'rsc_defaults', '--name', 'target-role', '--update'],
      action === 'start' ? 'Started' : 'Stopped',
    ],
  },
  {
    product: 'holdfast',
    async begin(lab) {
      await useHoldfast(lab);
      writeFileSync(lab.shared('dummies.toml'), dummiesToml);
      await lab.run(1, 'holdfast', 'apply', '/shared/dummies.toml', '--yes');
    },
    command: (action) => ['holdfast', action, 'ocf:r*', '--yes'],
  },
];

async function useHoldfast(lab: GuestLab): Promise<void> {
  await onAll(lab, 'systemctl', 'stop', 'pacemaker');
  await onAll(lab, 'systemctl', 'start', 'holdfast');
  await lab.untilWhole(limitMs);
}

/** Waits until this many Dummies run, and returns the time of the last start. */
async function untilDummies(lab: GuestLab, count: number): Promise<number> {
  const look = async () => {
    await sleep(200);
    const files = lab.machines.flatMap((node) => {
      const directory = lab.inside(node, '/run/resource-agents');
      return readdirSync(directory).flatMap((name) => (/^Dummy-.*\.state$/.test(name) ? join(directory, name) : []));
    });
    return files.length === count && files;
  };
  return Math.max(...(await until(`${count} resources to run`, look, limitMs)).map((file) => statSync(file).mtimeMs));
}

/** Returns per cent of a core that a mean node takes, without its VMs. */
async function idlePercent(lab: GuestLab, nodes: readonly number[]): Promise<number> {
  const cpuMs = () => nodes.reduce((sum, node) => sum + lab.cpuMs(node) - lab.cpuMs(node, 'machine.slice'), 0);
  const [beforeMs, fromMs] = [cpuMs(), performance.now()];
  await sleep(idleMs);
  return (100 * (cpuMs() - beforeMs)) / nodes.length / (performance.now() - fromMs);
}

/** Waits until the nodes have stopped working on the last change. */
async function untilCalm(lab: GuestLab): Promise<void> {
  const cpuMs = () => lab.machines.reduce((sum, node) => sum + lab.cpuMs(node), 0);
  const isCalm = async () => {
    const beforeMs = cpuMs();
    await sleep(2_000);
    return cpuMs() - beforeMs < 400;
  };
  await until('the nodes to be idle', isCalm, limitMs);
}

export async function measureDummies(lab: GuestLab, runs: number, note: Note): Promise<void> {
  const row = `systemd, ${dummyNames.length} resources`;
  for (const turn of turns) {
    await turn.begin(lab);
    for (let run = 1; run <= runs; run++) {
      await untilCalm(lab);
      const fromMs = Date.now();
      await lab.run(2, ...turn.command('start'));
      const tookS = ((await untilDummies(lab, dummyNames.length)) - fromMs) / 1_000;
      note(turn, { title: `${row}: start all`, unit: 's', digits: 1 }, tookS);
      if (run === runs) {
        await sleep(settleMs);
        const measure = { title: `${row}: idle CPU of a node`, unit: '%', digits: 1 } as const;
        for (let i = 0; i < runs; i++) note(turn, measure, await idlePercent(lab, lab.machines));
      }
      await lab.run(2, ...turn.command('stop'));
      await untilDummies(lab, 0);
    }
  }
}

/** The VMs have no disk, so they halt in their firmware. All run on one node. */
export async function measureVms(lab: GuestLab, runs: number, note: Note): Promise<void> {
  await useHoldfast(lab);
  const names = Array.from({ length: idleVms }, (_, i) => `idle${i + 1}`);
  const hardware = `<memory unit='MiB'>16</memory><os><type arch='x86_64'>hvm</type></os>`;
  for (const name of names) {
    writeFileSync(lab.shared('idle.xml'), `<domain type='qemu'><name>${name}</name>${hardware}</domain>`);
    await lab.run(1, 'virsh', `define /shared/idle.xml; start ${name}`);
  }
  writeFileSync(lab.shared('idle.toml'), names.map((name) => `[resources."vm:${name}"]\n`).join(''));
  await lab.run(1, 'holdfast', 'apply', '/shared/idle.toml', '--yes', '--prune-all');
  const areManaged = async () => {
    await sleep(1_000);
    const resources = (await lab.status(1))?.services ?? [];
    return resources.filter(({ state, node }) => state === 'started' && node === 'node1').length === idleVms;
  };
  await until('all VMs to be managed on node1', areManaged, limitMs);
  await sleep(settleMs);
  const measure = {
    title: `systemd, ${idleVms} VMs: idle CPU of their node, without QEMU`,
    unit: '%',
    digits: 1,
  } as const;
  for (let i = 0; i < runs; i++) note({ product: 'holdfast' }, measure, await idlePercent(lab, [1]));
}
