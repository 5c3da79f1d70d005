/** The files that the lab puts into a guest, and the archives that carry them there. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../command.js';
import { cpioArchive, entriesOf, type GuestFile, padded } from '../images.js';
import { type Driver, softdog, tokenMs } from './drivers.js';

/** The directory with the guest's own scripts and programs. */
export const guestSources = join(root, 'scripts', 'labs', 'qemu', 'guest');

/** Writes a guest's first root: the loader, and the files that the loader copies into the real root. */
export function writeInitrd(path: string, loader: string, files: readonly GuestFile[]): void {
  const entries = entriesOf(files.map((file) => ({ ...file, path: `lab/${file.path}` })));
  const head = readFileSync(loader);
  // The kernel looks for the second archive at a multiple of four.
  writeFileSync(path, Buffer.concat([padded(head), cpioArchive(entries)]));
}

function file(path: string, from: string, mode = 0o644): GuestFile {
  return { path, mode, bytes: readFileSync(from) };
}

function text(path: string, lines: readonly string[]): GuestFile {
  return { path, mode: 0o644, bytes: Buffer.from(`${lines.join('\n')}\n`) };
}

const place = 'usr/lib/holdfast';

/** The files of all guests without systemd: Holdfast, and the programs in the directory `programs` that test it. */
export function commonFiles(programs: string): GuestFile[] {
  const bundle = join('dist', 'bundle', 'bin');
  const start = `#!/bin/sh\nexec node /${place}/${bundle}/holdfast.js "$@"\n`;
  return [
    file(`${place}/package.json`, join(root, 'package.json')),
    file(`${place}/build/Release/holdfast.node`, join(root, 'build', 'Release', 'holdfast.node')),
    ...readdirSync(join(root, bundle)).map((name) =>
      file(`${place}/${bundle}/${name}`, join(root, bundle, name), 0o755),
    ),
    ...['init', 'supervise'].map((name) => file(`lab/${name}`, join(guestSources, name), 0o755)),
    file('lab/block-javascript.mjs', join(root, 'dist', 'scripts', 'labs', 'cluster', 'block-javascript.js')),
    ...instruments(programs),
    { path: 'usr/local/bin/holdfast', mode: 0o755, bytes: Buffer.from(start) },
  ];
}

/** What the lab needs to control and observe a guest. */
function instruments(programs: string): GuestFile[] {
  return [
    ...['trace', 'control'].map((name) => file(`lab/${name}`, join(guestSources, name), 0o755)),
    file('usr/lib/ocf/resource.d/holdfast/witness', join(guestSources, 'witness-agent'), 0o755),
    ...readdirSync(programs).map((name) => file(`usr/local/bin/${name}`, join(programs, name), 0o755)),
  ];
}

/** The settings that make a guest a certain node of its cluster. */
export interface NodeSettings {
  readonly driver: Driver;
  /** From 1 to `nodes`. */
  readonly node: number;
  readonly nodes: number;
  readonly boundMs: number;
  /** The kappa in the agent's configuration; null to leave it out. By default that of the driver. */
  readonly kappa?: number | null;
  /** If false, every watchdog needs a validation, softdog too. */
  readonly allowUnvalidated?: boolean;
  /** Whether the agent can reset the guest itself. */
  readonly ownReset?: boolean;
}

export function nodeFiles(settings: NodeSettings): GuestFile[] {
  const { driver, nodes, boundMs, kappa = driver.kappa, allowUnvalidated = true, ownReset = false } = settings;
  const probes = [...driver.pets.map((name) => `pet:${name}`), `close:${driver.close}`];
  return [
    text('lab/settings', [...initSettings(settings, probes), `OWN_RESET=${ownReset ? 'yes' : ''}`]),
    text('etc/corosync/corosync.conf', corosyncConf(nodes)),
    text('etc/holdfast/holdfast.conf', [
      `fenceBoundMs = ${boundMs}`,
      '[watchdog]',
      allowUnvalidated ? 'allowUnvalidated = true' : 'requireValidation = true',
      ...(kappa === null ? [] : [`kappa = ${kappa}`]),
    ]),
  ];
}

export type PackagedSettings = Pick<NodeSettings, 'driver' | 'node' | 'nodes'>;

/** The files of a guest that has Holdfast from its package. None of them configures Holdfast or corosync. */
export function packagedFiles(programs: string, settings: PackagedSettings): GuestFile[] {
  const pets = new Set([...settings.driver.pets, ...softdog.pets]);
  const probes = [...pets].map((name) => (softdog.pets.includes(name) ? `pet:softdog:${name}` : `pet:${name}`));
  const units = 'etc/systemd/system';
  const service = (name: string, order: string, command: string) =>
    text(`${units}/lab-${name}.service`, ['[Unit]', order, '[Service]', `ExecStart=/bin/sh -c '${command}'`]);
  const fromBootToReset = 'DefaultDependencies=no';
  return [
    ...instruments(programs),
    file('lab/init', join(guestSources, 'init-systemd'), 0o755),
    text('lab/settings', initSettings(settings, probes)),
    // Proxmox VE blocks watchdog drivers in this way.
    text('etc/modprobe.d/blacklist.conf', ['blacklist softdog']),
    service('observer', fromBootToReset, 'exec observer /run/lab/observer /sys/kernel/tracing/trace_pipe'),
    service(
      'log',
      'Before=holdfast.service',
      'journalctl -f -n all -o cat -u holdfast -u holdfast-softdog | tee /run/lab/agent.log >/dev/console',
    ),
    service('control', 'After=holdfast.service', 'exec sh /lab/control <>/run/lab/control 1>&0 2>&1'),
    text(`${units}/multi-user.target.d/lab.conf`, [
      '[Unit]',
      'Wants=lab-observer.service lab-log.service lab-control.service',
    ]),
  ];
}

function initSettings({ driver, node, nodes }: PackagedSettings, probes: readonly string[]): string[] {
  return [
    `NODE=node${node}`,
    `ADDRESS=${nodes > 1 ? `${address(node)}/24` : ''}`,
    `MODULES='${driver.modules.join(' ')}'`,
    `PROBES='${probes.join(' ')}'`,
  ];
}

export function address(node: number): string {
  return `10.77.0.${node}`;
}

function corosyncConf(nodes: number): string[] {
  const numbers = Array.from({ length: nodes }, (_, i) => i + 1);
  return [
    `totem {\n  version: 2\n  cluster_name: lab\n  transport: knet\n  token: ${tokenMs}\n  token_coefficient: 0`,
    '  crypto_cipher: none\n  crypto_hash: none\n}',
    'quorum {\n  provider: corosync_votequorum\n}',
    'logging {\n  to_stderr: yes\n  to_syslog: no\n  to_logfile: no\n  timestamp: hires\n}',
    'system {\n  allow_knet_handle_fallback: yes\n}',
    'resources {\n  watchdog_device: off\n}',
    'nodelist {',
    ...numbers.map((node) => {
      const ring = nodes > 1 ? address(node) : '127.0.0.1';
      return `  node {\n    nodeid: ${node}\n    name: node${node}\n    ring0_addr: ${ring}\n  }`;
    }),
    '}',
  ];
}
