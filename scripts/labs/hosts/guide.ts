/**
 * The scenarios `guide` and `guide-short`, which follow holdfast-guide(7) on fresh hosts. The commands and their output
 * come from the page. The tables here say only what its sentences do: where to type each, and what has to follow.
 */

import assert from 'node:assert/strict';
import { basename } from 'node:path';
import { exitCodes } from '../../../src/cli/kit/output.js';
import type { Step } from '../steps.js';
import { eventually, type HostLab } from './lab.js';
import { commandsOf, examplesOf, manualPage } from './manual.js';
import { nodes, storageServer } from './rack.js';
import { lostConnection, Reader, webhookPort } from './reader.js';
import { attachLun, trustEachOther } from './setup.js';

export type Action = (reader: Reader, text: string) => Promise<unknown>;
/** How an example begins, and what the reader does with it. */
export type Row = readonly [beginning: string, action: Action];

export const onNode1: Action = (reader, text) => reader.type(1, text);
export const onEveryNode: Action = (reader, text) => Promise.all(nodes.map((node) => reader.type(node, text)));
export const isOutput: Action = (reader, text) => reader.see(text);
const wasOutput: Action = async (reader, text) => reader.hasSeen(text);
/** The lab's hosts have no time server, of which it warns. */
const doctor: Action = async (reader, text) => {
  const printed = await reader.type(1, text, [exitCodes.done, exitCodes.warned]);
  assert.doesNotMatch(printed, /the state of \S+ is unknown/);
};

function prints(node: number, pattern: RegExp): Action {
  return async (reader, text) => assert.match(await reader.type(node, text), pattern);
}

/** `scripts/package` needs the npm registry, so it has run on this machine. */
export function copyPackage(to: readonly number[], directory: string): Action {
  return async ({ lab, deb }) => {
    for (const node of to) {
      await lab.shell(node, `mkdir -p ${directory}`);
      await lab.copy(deb, node, `${directory}/${basename(deb)}`);
    }
  };
}

/** Types commands of which the last one restarts the node, and logs in again when it is back. */
async function restart(reader: Reader, node: number, text: string): Promise<void> {
  await reader.type(node, text, [lostConnection]);
  await reader.lab.untilUp(node);
  await reader.lab.untilWhole();
}

/**
 * Types a single change on node1 after its boot. An emulated node may still leave the view then, because a write takes it
 * seconds. The command changes nothing and says to try again, which the reader does twice at most.
 */
async function changeAfterBoot(reader: Reader, text: string): Promise<void> {
  for (let left = 2; ; left--) {
    const { ended, screen } = reader.open(1, text);
    const code = await ended;
    if (code === exitCodes.done) return;
    assert(left > 0 && screen().includes('[HF_NO_QUORUM]'), `'${text}' on node1 ended with ${code}:\n${screen()}`);
    await reader.lab.untilWhole();
  }
}

/** Each node has had this event of QEMU exactly once. */
function assertOnce(lab: HostLab, event: 'WATCHDOG' | 'STOP'): void {
  for (const node of nodes) assert.equal(lab.events(node, event), 1, `the number of ${event} events of node${node}`);
}

async function assertValidated(lab: HostLab): Promise<void> {
  assertOnce(lab, 'WATCHDOG');
  for (const node of nodes) assert.equal((await lab.status(node))?.protection, 'protected', `node${node}`);
}

// --- IN SHORT, command by command

const inShort: readonly Row[] = [
  ['./scripts/package', copyPackage([1], 'dist')],
  ['apt install', onNode1],
  ['for node in', onNode1],
  ['holdfast cluster create', onNode1],
  ['holdfast watchdog validate', validateAllWatchdogs],
  ['holdfast disk set', setDisk],
  ['holdfast fence scan', onNode1],
  ['holdfast fence validate', validateAllFences],
  ['holdfast notify set', setWebhook],
  ['holdfast doctor', doctor],
];

async function validateAllWatchdogs(reader: Reader, text: string): Promise<void> {
  await restart(reader, 1, text);
  await assertValidated(reader.lab);
}

async function setDisk(reader: Reader, text: string): Promise<void> {
  const [, name] = /disk set \/dev\/disk\/by-id\/(\S+)/.exec(await reader.type(1, 'holdfast disk')) ?? [];
  assert(name !== undefined, "'holdfast disk' does not recommend the LUN");
  await changeAfterBoot(reader, text.replace('NAME', name));
}

async function validateAllFences(reader: Reader, text: string): Promise<void> {
  await restart(reader, 1, text);
  assertOnce(reader.lab, 'STOP');
  const states = (await reader.lab.status(1))?.fenceDevices.map(({ state }) => state);
  assert.deepEqual(states, ['validated', 'validated', 'validated']);
}

async function setWebhook(reader: Reader, text: string): Promise<void> {
  await reader.lab.shell(
    storageServer,
    `printf 'HTTP/1.0 204 No Content\\r\\n\\r\\n' >/run/answer
    systemd-run socat TCP-LISTEN:${webhookPort},fork 'SYSTEM:head -n 1 >>/run/requests; cat /run/answer; cat >/dev/null'`,
  );
  await changeAfterBoot(reader, text);
  await reader.lab.shell(storageServer, 'grep ^POST /run/requests');
}

// --- the numbered steps, example by example

const numbered: readonly Row[] = [
  ['./scripts/package', copyPackage(nodes, '.')],
  ['apt update', onEveryNode],
  ['sed -i', onEveryNode],
  ['holdfast cluster create', createCluster],
  ['created the cluster', wasOutput],
  ['holdfast cluster join', joinCluster],
  ['node3 is in the cluster', wasOutput],
  ['holdfast status', onNode1],
  ['quorum OK', isOutput],
  ['holdfast watchdog list', validateEachWatchdog],
  ['holdfast watchdog validate --result', prints(2, /^\s+resets this node \(validated /m)],
  ['holdfast status', prints(1, /^(?!.*not validated).*\nwatchdog [^\n]*i6300ESB/s)],
  ['mkdir -p /storage', onEveryNode],
  ['qemu-img create', onNode1],
  ['added vm:web', wasOutput],
  ['holdfast check', onNode1],
  ['vm:web on node1', isOutput],
  ['holdfast status', onNode1],
  ['fencing armed', isOutput],
  ['holdfast doctor', doctor],
  ['holdfast migrate', prints(1, /^vm:web is running on node2/m)],
  ['vm:web is running on node2', seeMigration],
  ['holdfast watch', async (reader, text) => (reader.watch = reader.open(1, text))],
  ['systemctl poweroff', failOver],
  ['node     node2 is unreachable', wasOutput],
  ['holdfast incidents', prints(3, /vm:web/)],
  ['holdfast why', (reader, text) => reader.type(2, text)],
  ['holdfast remove', onNode1],
  ['virsh undefine', undefine],
];

export async function createCluster(reader: Reader, text: string): Promise<void> {
  reader.token = /^\S{100,}$/m.exec(await reader.type(1, text))?.[0] ?? assert.fail('no token was printed');
}

export async function joinCluster(reader: Reader, text: string): Promise<void> {
  for (const node of [2, 3]) await reader.type(node, text);
}

async function validateEachWatchdog(reader: Reader, text: string): Promise<void> {
  for (const node of nodes) await restart(reader, node, text);
  await assertValidated(reader.lab);
}

async function seeMigration(reader: Reader): Promise<void> {
  assert.match(await reader.lab.shell(2, 'virsh domstate web --reason'), /^running \(migrated\)/);
  assert.match(await reader.lab.shell(2, 'virsh dominfo web'), /^Security label: libvirt-\S+ \(enforcing\)/m);
}

async function failOver(reader: Reader, text: string): Promise<void> {
  const { lab, watch } = reader;
  assert(watch !== null);
  const untilWatched = (pattern: RegExp) =>
    eventually(`'watch' to print ${pattern}`, () => pattern.test(watch.screen()));
  try {
    await untilWatched(/waiting for events/);
    await reader.type(2, text, [lostConnection]);
    await untilWatched(/node2.*unreachable/);
    await eventually('the state fence', async () => (await lab.status(1))?.services[0]?.state === 'fence');
    const node = await eventually('the VM to start on another node', () => lab.runsOn('vm:web', [1, 3]));
    assert.match(await lab.shell(node, 'virsh domstate web'), /^running/);
    await untilWatched(/node2 is fenced.*vm:web is running/s);
  } finally {
    // A terminal is logged when its command ends.
    watch.press('\x03');
    await watch.ended;
  }
  await lab.boot(2);
  await lab.untilWhole();
}

async function undefine(reader: Reader, text: string): Promise<void> {
  const { lab } = reader;
  await eventually('the VM to be removed', async () => (await lab.status(1))?.services.length === 0);
  const defined = await lab.onAllNodes('virsh list --inactive --name');
  const [last, ...others] = nodes.filter((_, i) => defined[i]?.trim() === 'web');
  assert(last !== undefined && others.length === 0, 'the VM is not defined on exactly one node');
  await reader.type(last, text);
  assertOnce(lab, 'WATCHDOG');
}

// --- the page

export type Plan = readonly { readonly text: string; readonly action: Action }[];

/** Gives each example of the page its action. Throws if the page has one that the tables lack, or the other way round. */
export function planGuide(page = manualPage('holdfast-guide.7')): Record<'inShort' | 'numbered', Plan> {
  const examples = examplesOf(page);
  const short = examples.filter(({ section }) => section === 'IN SHORT').flatMap(({ text }) => commandsOf(text));
  const rest = examples.filter(({ section }) => section !== 'IN SHORT').map(({ text }) => text);
  return { inShort: paired(short, inShort), numbered: paired(rest, numbered) };
}

export function paired(texts: readonly string[], rows: readonly Row[]): Plan {
  const remedy = 'change its table in scripts/labs/hosts';
  const plan = texts.map((text, i) => {
    const [beginning = '', action] = rows[i] ?? [];
    if (action !== undefined && text.startsWith(beginning)) return { text, action };
    throw new Error(`the lab does not expect '${text}' at its place in the guide: ${remedy}`);
  });
  const [missing] = rows[texts.length] ?? [];
  if (missing !== undefined) throw new Error(`the guide no longer has '${missing}': ${remedy}`);
  return plan;
}

export async function follow(plan: Plan, reader: Reader, step: Step): Promise<void> {
  for (const { text, action } of plan) await step(text.replace(/\n.*/s, ' ...'), () => action(reader, text));
}

export function guide(lab: HostLab, step: Step, deb: string): Promise<void> {
  return follow(planGuide().numbered, new Reader(lab, deb), step);
}

export async function shortGuide(lab: HostLab, step: Step, deb: string): Promise<void> {
  await step('root can log in to the other nodes, and they share a LUN', async () => {
    await trustEachOther(lab);
    await attachLun(lab, 'heartbeat');
  });
  await follow(planGuide().inShort, new Reader(lab, deb), step);
}
