/**
 * `holdfast disk prepare`: initializes an empty disk as the heartbeat disk. Child processes do the I/O, because it may
 * hang forever.
 */

import { resolve } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { textsOf } from '../../core/problem.js';
import { readClusterFiles } from '../../host/corosync/setup.js';
import { heartbeatDiskProblem, sandboxProblem } from '../../host/heartbeat-disk/problems.js';
import { deviceRefusal, storageProblems } from '../../host/heartbeat-disk/storage-problems.js';
import { runProgram } from '../../host/os/programs.js';
import { packageFile } from '../../host/package-files.js';
import { noCluster } from '../cluster/setup.js';
import { shellWord } from '../kit/format.js';
import { type ExitCode, exitCodes, print, printable, printJson, warn, withProgress } from '../kit/output.js';

const diskProgram = packageFile('build/Release/holdfast-disk');
/** A disk that takes longer is too slow for heartbeats. */
const timeoutMs = 60_000;

/**
 * @param corosyncDirectory for tests
 * @param root prefix of /proc, /sys, /dev and /run, for tests
 */
export async function prepareDisk(
  typed: string,
  json: boolean,
  corosyncDirectory?: string,
  root = '/',
): Promise<ExitCode> {
  const path = resolve(typed);
  const { cluster, unchanged, warnings } = await prepared(path, corosyncDirectory, root);
  if (json) await printJson({ path, cluster, unchanged, warnings });
  else {
    const done = unchanged ? 'is already prepared' : 'is prepared';
    await print(`the heartbeat disk ${printable(path)} ${done} for the cluster ${printable(cluster)}`);
    await print(`to use it on all nodes, run: holdfast disk set ${shellWord(path)}`);
    for (const warning of warnings) warn(warning);
  }
  return exitCodes.done;
}

/** Initializes the disk unless it already belongs to this cluster, and prints nothing. */
export async function prepared(path: string, corosyncDirectory?: string, root = '/') {
  if (process.getuid?.() !== 0) {
    throw new HoldfastError('HF_FORBIDDEN', `only root can prepare the heartbeat disk ${path}: run this as root`);
  }
  const hidden = sandboxProblem(path);
  if (hidden !== null) throw new HoldfastError('HF_CONFLICT', `the heartbeat disk ${path} ${hidden}`);
  const { conf } = await readClusterFiles(corosyncDirectory);
  if (conf === null) throw noCluster();
  const unfit = await deviceRefusal(path, root);
  if (unfit !== null) throw new HoldfastError('HF_CONFLICT', unfit);
  const result = await withProgress(path, prepare(path, conf.clusterName));
  if (result !== 'prepared' && result !== 'ready') throw refusal(path, result);
  const unchanged = result === 'ready';
  // Labs may use storage that would be unsuitable in production.
  const links = conf.nodes.flatMap(({ addresses }) => addresses);
  const warnings = textsOf(await storageProblems(path, links, root));
  return { cluster: conf.clusterName, unchanged, warnings };
}

/** Returns `prepared`, `ready`, or a problem (native/heartbeat_disk/problems.h). */
async function prepare(path: string, clusterName: string): Promise<string> {
  // blkid also finds signatures at the end of a disk.
  const found = await run(path, 'blkid', ['-p', '-o', 'export', path]);
  // It exits with 2 if it finds nothing. Any other failure says nothing about the data that would be overwritten.
  if (found.status !== 2 && found.status !== 8 && (found.status !== 0 || found.stdout === '')) {
    const cause = `blkid cannot tell whether ${path} holds data (${found.stderr.trim() || `exit code ${found.status}`})`;
    throw new HoldfastError('HF_CONFLICT', `${cause}: run 'blkid -p ${path}', and fix what it reports`);
  }
  const signature = found.status === 8 ? 'several signatures' : signatureIn(found.stdout);
  if (signature !== null) return `signature ${signature}`;
  return (await run(path, diskProgram, ['--prepare', path, clusterName])).stdout.trim();
}

/** Returns the first signature that blkid found on the disk. For an empty partition, it only reports the position. */
function signatureIn(output: string): string | null {
  const values = output.split('\n').filter((line) => line !== '' && !/^(DEVNAME|PART_ENTRY_\w+)=/.test(line));
  return values.find((line) => /^(PT)?TYPE=/.test(line))?.replace(/.*=/, '') ?? values[0] ?? null;
}

/** @throws HF_ADDON, HF_OUTCOME_UNKNOWN */
async function run(path: string, file: string, args: readonly string[]) {
  const end = await runProgram({ file, args, timeoutMs, keepBytes: 65_536 });
  if (end.kind === 'exit') return end;
  if (end.kind === 'unstartable') {
    throw new HoldfastError('HF_ADDON', `${file} cannot be started (${end.code}): reinstall util-linux and holdfast`);
  }
  const message = `the heartbeat disk ${path} does not answer: check the storage and the path to it, then retry`;
  throw new HoldfastError('HF_OUTCOME_UNKNOWN', message);
}

function refusal(path: string, problem: string): HoldfastError {
  if (problem === 'missing') {
    const message = `${path} does not exist: name a block device, or a directory on a file system that all nodes share`;
    return new HoldfastError('HF_NOT_FOUND', message);
  }
  // A failed write may have been partly applied.
  const code = problem.startsWith('write') ? 'HF_OUTCOME_UNKNOWN' : 'HF_CONFLICT';
  return new HoldfastError(code, `the heartbeat disk ${path} ${heartbeatDiskProblem(path, problem)}`);
}
