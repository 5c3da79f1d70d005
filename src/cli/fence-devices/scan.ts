/** `holdfast fence scan`: finds the BMC of this node or of all nodes, and adds it or prints the command that does. */

import * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { type OwnBmc, ownBmc } from '../../host/fence-devices/own-bmc.js';
import { bySsh, type OnNode } from '../cluster/ssh.js';
import { AgentClient } from '../kit/agent-client.js';
import { printLines } from '../kit/answers.js';
import { type ChangeOptions, made } from '../kit/changes.js';
import { type ExitCode, exitCodes, printJson, warn, withProgress } from '../kit/output.js';
import { asStep } from '../kit/waiting.js';

export interface ScanOptions extends ChangeOptions {
  /** Also asks the other nodes. */
  readonly ssh: boolean;
  /** Returns the credentials and other parameters with which to add the BMCs; null if they are only shown. */
  readonly add: (() => Promise<Readonly<Record<string, string>>>) | null;
  readonly findOwn?: typeof ownBmc;
  readonly onNode?: OnNode;
}

type Found = { readonly node: string } & (OwnBmc | { readonly address: null; readonly problem: string });

const remoteAnswer = z.union([
  z.object({ address: z.string(), cipher: z.string().nullable() }),
  z.object({ address: z.null(), problem: z.string() }),
]);

export async function scanFence(options: ScanOptions): Promise<ExitCode> {
  const found = await findAll(options);
  const bmcs = found.filter((each) => each.address !== null);
  const parameters = options.add === null || bmcs.length === 0 ? null : await options.add();
  const answers: object[] = [];
  for (const each of found) {
    const { lines, ...answer } = await handle(each, parameters, options);
    answers.push({ ...each, ...answer });
    if (!options.json) await printLines(lines);
  }
  if (options.json) await printJson(options.ssh ? { nodes: answers } : answers[0]);
  return bmcs.length === found.length ? exitCodes.done : exitCodes.failed;
}

async function findAll({ socket, ssh, findOwn = ownBmc, onNode = bySsh }: ScanOptions): Promise<Found[]> {
  const { local, nodes } = await new AgentClient(socket, warn).get('/v1/status');
  const own = local.name ?? 'NODE';
  const found: Found[] = [];
  for (const node of ssh ? nodes.flatMap(({ name, isWitness }) => (isWitness ? [] : name)) : [own]) {
    const bmc = node === own ? await withProgress('the BMC', findOwn()) : await askNode(node, onNode);
    if ('problem' in bmc && nodes.some(({ name, vmUuid }) => name === node && vmUuid !== undefined))
      found.push({ node, address: null, problem: 'it is a VM, so add --libvirt HOST or --proxmox-ve HOST' });
    else found.push('problem' in bmc ? { node, address: null, problem: bmc.problem } : { node, ...bmc });
  }
  return found;
}

async function askNode(name: string, onNode: OnNode): Promise<OwnBmc | { readonly problem: string }> {
  const { status, stdout } = await onNode(name, 'holdfast fence scan --json');
  try {
    return remoteAnswer.parse(JSON.parse(stdout));
  } catch {
    return { problem: `ssh to ${name} exited with ${status}: run 'holdfast fence scan --add' there` };
  }
}

async function handle(found: Found, typed: Readonly<Record<string, string>> | null, options: ScanOptions) {
  const { node } = found;
  if (found.address === null)
    return { lines: [`no BMC was found${options.ssh ? ` on ${node}` : ''}: ${found.problem}`] };
  const own = { ip: found.address, ...(found.cipher !== null && { cipher: found.cipher }) };
  const has = `the BMC of ${node} has the address ${found.address}`;
  if (typed === null) {
    const settings = Object.entries({ ...own, username: 'USER' }).map(([name, value]) => `${name}=${value}`);
    const command = `holdfast fence add ${node} ${settings.join(' ')} --secret password`;
    return { command, lines: [`${has}. Run this, with a BMC user that may control the power:`, `  ${command}`] };
  }
  if ('ip' in typed) throw new HoldfastError('HF_ARGUMENT', "the scan finds the address: omit ip, or use 'fence add'");
  const body = { node, agent: 'fence_ipmilan', level: 1, parameters: { ...own, ...typed } };
  const { device, unchanged, warnings } = await made(
    asStep({ path: '/v1/fence-devices', body, done: () => '' }),
    options,
  );
  if (!options.json) for (const warning of warnings) warn(warning);
  return { device, warnings, lines: [`${has}: ${device} ${unchanged ? 'already exists' : 'was added'}`] };
}
