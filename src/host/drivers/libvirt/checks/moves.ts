/** Finds out what would hinder the moves of virtual machines, before a maintenance or the loss of a node shows it. */

import type { Problem } from '../../../../core/problem.js';
import { problem } from '../../../../core/problem.js';
import { type CommandRunner, runChild } from '../../../os/process.js';
import type { Libvirt } from '../libvirt.js';
import { VmDriver } from '../vm-driver.js';

/** A node that is off answers nothing, and ssh would wait for two minutes. */
const connectMs = 10_000;

export interface MoveSettings {
  /** See holdfast.conf(5). */
  readonly migrateUri: string;
  /** The names of the other nodes that are online. */
  readonly nodes: readonly string[];
  /** The sids of the machines that run on this node. */
  readonly sids: readonly string[];
}

/** A note is about one machine, and often about how it was made. */
export type MoveProblem = readonly [level: 'warning' | 'note', problem: Problem];

/**
 * Returns what hinders moves, and what machines lose by them. Needs root, whose ssh keys libvirt uses. Never rejects.
 * @param libvirt that of this node
 */
export async function findMoveProblems(
  { migrateUri, nodes, sids }: MoveSettings,
  libvirt: Libvirt,
  run: CommandRunner = runChild,
): Promise<MoveProblem[]> {
  if (sids.length === 0) return [];
  const driver = new VmDriver(libvirt, { migrateUri, run });
  const remarksOn = async (sid: string): Promise<MoveProblem[]> => {
    const { definition } = await driver.find(sid);
    const remarks = await driver.remarks({ sid, agent: '', parameters: {}, definition });
    return remarks.map((remark) => ['note', problem(`${sid}: ${remark}`)]);
  };
  const found = await Promise.all([
    ...nodes.map((node) => problemWithNode(node, migrateUri, run)),
    // If libvirt does not answer here, the agent's own checks say so.
    ...sids.map((sid) => remarksOn(sid).catch(() => [])),
  ]);
  return found.flat();
}

/** Connects as the libvirt of this node would. */
async function problemWithNode(node: string, migrateUri: string, run: CommandRunner): Promise<MoveProblem[]> {
  const uri = migrateUri.replace('{node}', node);
  const end = await run('check:moves', {
    file: 'virsh',
    args: ['--connect', uri, 'hostname'],
    environment: { PATH: process.env.PATH ?? '', LC_ALL: 'C' },
    timeoutMs: connectMs,
    killGraceMs: 1_000,
    keepBytes: 4_096,
  });
  if (end.kind === 'exit' && end.status === 0) return [];
  const why = end.kind === 'timeout' ? 'no answer' : end.stderr.trim().split('\n').at(-1) || end.kind;
  const remedy = `run 'virsh --connect ${uri} hostname' as root, and repair what it names`;
  const what = `virtual machines cannot move to ${node} while they run, because its libvirt is out of reach (${why})`;
  return [['warning', problem(what, remedy)]];
}
