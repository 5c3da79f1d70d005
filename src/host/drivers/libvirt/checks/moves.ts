/** Finds obstacles to moving VMs, before maintenance or a node failure exposes them. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Problem } from '../../../../core/problem.js';
import { aside, prefixed, problem } from '../../../../core/problem.js';
import { list } from '../../../../core/text.js';
import { clusterUri, isPlainUri, rootUri, uriFor } from '../../../migration/routes.js';
import { trustDirectory } from '../../../migration/trust.js';
import { type CommandRunner, runChild } from '../../../os/process.js';
import { runProgram } from '../../../os/programs.js';
import { lastLineOf } from '../../../storage/inspections.js';
import type { Libvirt } from '../libvirt.js';
import { VmDriver } from '../vm-driver.js';
import { type HostCpu, hostCpuIn, mixedCpus } from './common-cpu.js';

/** A node that is down does not answer at all, and ssh would wait for two minutes. */
const connectMs = 30_000;

export interface MoveSettings {
  /** See holdfast.conf(5). Empty: the default. */
  readonly migrateUri: string;
  /** The names of the other nodes that are online. */
  readonly nodes: readonly string[];
  /** The sids of the VMs that run on this node. */
  readonly sids: readonly string[];
}

/** A note concerns one VM, and often how it was created. */
export type MoveProblem = readonly [level: 'warning' | 'note', problem: Problem];

/**
 * Returns the obstacles to moves, and what VMs would lose in one. Needs root, whose ssh keys libvirt uses. Never
 * rejects.
 * @param libvirt this node's
 */
export async function findMoveProblems(
  { migrateUri, nodes, sids }: MoveSettings,
  libvirt: Libvirt,
  run: CommandRunner = runChild,
): Promise<MoveProblem[]> {
  if (sids.length === 0) return [];
  const driver = new VmDriver(libvirt, { migrateUri: () => migrateUri, run });
  const remarksOn = async (sid: string): Promise<MoveProblem[]> =>
    (await driver.remarksOn(sid)).map((remark) => ['note', prefixed(`${sid}: `, remark)]);
  const found = await Promise.all([
    problemsWithNodes(nodes, migrateUri, libvirt, run),
    // If the local libvirt does not answer, the agent's own checks report it.
    ...sids.map((sid) => remarksOn(sid).catch(() => [])),
  ]);
  const plain = problem(
    'live migrations are not encrypted, because their URI is qemu+tcp',
    'unset that, or use qemu+tls',
  );
  return [...found.flat(), ...(isPlainUri(migrateUri) ? [['note', plain] as const] : [])];
}

async function problemsWithNodes(
  nodes: readonly string[],
  migrateUri: string,
  libvirt: Libvirt,
  run: CommandRunner,
): Promise<MoveProblem[]> {
  const [own, ...others] = await Promise.all([
    askHost('this node', 'qemu:///system', run),
    ...nodes.map((node) => askOther(node, migrateUri, run)),
  ]);
  const hosts = [own, ...others];
  const twins = [...new Set(hosts.flatMap(({ uuid }) => uuid ?? []))].flatMap((uuid) => {
    const names = hosts.filter((host) => host.uuid === uuid).map(({ node }) => node);
    const what = `VMs cannot be live-migrated between ${list(names)}, because libvirt has the same host UUID on them (${uuid})`;
    const remedy = 'give each its own host_uuid in /etc/libvirt/libvirtd.conf, and restart libvirtd';
    return names.length > 1 ? [problem(what, remedy)] : [];
  });
  const warnings = [...others.flatMap(({ failure }) => failure ?? []), ...twins];
  const cpus = hosts.flatMap(({ cpu }) => cpu ?? []);
  // A model is only recommended if every node was asked.
  const mixed = cpus.length === hosts.length ? await mixedCpus(cpus, libvirt) : null;
  return [...warnings.map((each) => ['warning', each] as const), ...(mixed === null ? [] : [['note', mixed] as const])];
}

interface Host {
  readonly node: string;
  /** libvirt takes it from the firmware, where clones and some boards have the same. */
  readonly uuid?: string | undefined;
  readonly cpu?: HostCpu | null;
  readonly failure?: Problem;
}

async function askOther(node: string, configured: string, run: CommandRunner): Promise<Host> {
  const isSetUp = configured === '' && existsSync(join(trustDirectory, 'ssh_config'));
  const first = await askHost(node, uriFor(isSetUp ? clusterUri : configured || rootUri, node), run);
  const second = isSetUp && first.failure ? await askHost(node, uriFor(rootUri, node), run) : first;
  return second.failure ? first : second;
}

/** Connects as the local libvirt would. */
async function askHost(node: string, uri: string, run: CommandRunner): Promise<Host> {
  const end = await runProgram(
    {
      name: 'check:moves',
      file: 'virsh',
      // The exit status is that of the last command, so a node without QEMU still counts as reachable.
      args: ['--connect', uri, 'domcapabilities; capabilities'],
      timeoutMs: connectMs,
      explain: lastLineOf,
      keepBytes: 4 * 1024 * 1024,
    },
    run,
  );
  if (end.failure === null && end.stdout.includes('<capabilities>')) {
    return { node, uuid: /<host>\s*<uuid>([^<]+)/.exec(end.stdout)?.[1], cpu: hostCpuIn(end.stdout) };
  }
  const why = end.failure ?? 'its answer is not understood';
  const remedy = `run "virsh --connect '${uri}' hostname" as root, and fix what it reports`;
  const what = `VMs cannot be live-migrated to ${node}, because its libvirt is unreachable${aside(why)}`;
  return { node, failure: problem(what, remedy) };
}
