/** Faults of a node that is a VM, under a resource that writes all the time. The workstation is the storage. */

import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../command.js';
import { print, type Step } from '../steps.js';
import { isWhole } from './page.js';
import { nodes, patienceMs, quoted, type Workstation } from './workstation.js';

interface Fault {
  /** Commands on the workstation, with the VM's name in $vm. */
  readonly strike: string;
  /** Runs after the first write of the new copy. */
  readonly repair: string;
  /** The failover has to come after, or before, this time. */
  readonly seconds: readonly [number, number];
}

const resume = 'virsh resume $vm || virsh start $vm || true';
const cable = (state: 'up' | 'down') => `virsh domif-setlink $vm 52:54:00:00:01:0\${vm#node} ${state}`;
const [byDevice, byWatchdog] = [
  [0, 55],
  [60, 100],
] as const;

export const faults = {
  pause: { strike: 'virsh suspend $vm', repair: resume, seconds: byDevice },
  save: { strike: 'virsh managedsave $vm', repair: resume, seconds: byDevice },
  kill: { strike: 'virsh destroy $vm', repair: resume, seconds: byDevice },
  'no-hypervisor': {
    strike: `kill $(cat /run/sshd.pid); ${cable('down')}`,
    repair: `${cable('up')}; /usr/sbin/sshd`,
    seconds: byWatchdog,
  },
} as const satisfies Readonly<Record<string, Fault>>;
export type FaultName = keyof typeof faults;

const port = 7000;
const sid = 'unit:writer.service';
/** It forks nothing, so that a resumed copy writes at once. Each copy has its own name. */
const writer = `#!/bin/bash
copy="$HOSTNAME $(cat /proc/sys/kernel/random/uuid)"
exec 3<> <(:) 4>/dev/udp/192.168.122.1/${port}
while :; do echo "$copy" >&4; read -t 0.05 -u 3; done 2>/dev/null`;
const collector = `import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", ${port}))
while True: print(s.recv(100).decode().strip(), flush=True)`;

/** The writes of one copy, with none of another between them. */
export interface Stretch {
  readonly copy: string;
  readonly firstMs: number;
  lastMs: number;
}

export function noteWrite(stretches: Stretch[], copy: string, atMs: number): void {
  const last = stretches.at(-1);
  if (last?.copy === copy) last.lastMs = atMs;
  else stretches.push({ copy, firstMs: atMs, lastMs: atMs });
}

/** Returns the copies that have written after the first write of a later one. */
export function lateWriters(stretches: readonly Stretch[]): string[] {
  const copies = stretches.map(({ copy }) => copy);
  return [...new Set(copies.filter((copy, at) => copies.indexOf(copy) < at))];
}

async function addWriter(workstation: Workstation): Promise<void> {
  const install = `echo ${quoted(writer)} | install /dev/stdin /usr/local/bin/writer
    printf '[Service]\\nExecStart=/usr/local/bin/writer\\n' >/etc/systemd/system/writer.service; sync`;
  await Promise.all(nodes.map((node) => workstation.run(workstation.on(node, install))));
  await workstation.run(
    workstation.on(1, `holdfast config | grep -q ${sid} || holdfast add ${sid} --node node1 --wait`),
  );
}

export async function runFaults(workstation: Workstation, step: Step, names: readonly FaultName[]): Promise<void> {
  const stretches: Stretch[] = [];
  const listener = workstation.start(`exec setpriv --pdeathsig KILL python3 -c ${quoted(collector)}`);
  createInterface(listener.stdout).on('line', (copy) => noteWrite(stretches, copy, performance.now()));
  try {
    await step('a resource begins to write', async () => {
      await addWriter(workstation);
      await until('the first write', () => stretches.length > 0, patienceMs);
    });
    for (const name of names) await step(name, () => runFault(workstation, faults[name], stretches));
  } finally {
    listener.kill('SIGKILL');
  }
}

async function runFault(workstation: Workstation, { strike, repair, seconds }: Fault, stretches: Stretch[]) {
  const old = stretches.at(-1);
  assert.ok(old !== undefined && performance.now() - old.lastMs < 5_000, 'the resource is writing');
  const [vm = ''] = old.copy.split(' ');
  const struckMs = performance.now();
  await workstation.run(`vm=${vm}; ${strike}`);
  await until('the new copy to write', () => stretches.at(-1) !== old, patienceMs);
  const tookS = ((stretches.at(-1)?.firstMs ?? 0) - struckMs) / 1_000;
  await workstation.run(`vm=${vm}; ${repair}`);
  const other = Number(stretches.at(-1)?.copy.split(' ')[0]?.slice('node'.length));
  // A boot takes longer, and a status costs an emulated guest seconds.
  await sleep(30_000);
  await workstation.untilStatus(other, `${vm} to return`, isWhole);
  print(
    `${' '.repeat(17)}${vm} last wrote ${((old.lastMs - struckMs) / 1_000).toFixed(1)} s after the fault, and node${other} first after ${tookS.toFixed(1)} s`,
  );
  assert.deepEqual(lateWriters(stretches), [], 'the copies that wrote after their successors');
  assert.ok(tookS >= seconds[0] && tookS <= seconds[1], `the failover takes ${seconds.join(' to ')} s`);
}
