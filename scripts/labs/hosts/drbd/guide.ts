/** Follows holdfast-drbd(7) on fresh hosts, as ../guide.ts follows the guide. */

import assert from 'node:assert/strict';
import {
  type Action,
  copyPackage,
  createCluster,
  isOutput,
  joinCluster,
  onEveryNode,
  onNode1,
  type Plan,
  paired,
  type Row,
} from '../guide.js';
import { examplesOf, manualPage } from '../manual.js';
import { nodes } from '../rack.js';

export const servers: readonly number[] = [1, 2];

const onServers: Action = (reader, text) => Promise.all(servers.map((node) => reader.type(node, text)));
const notNow: Action = async () => undefined;

const rows: readonly Row[] = [
  [
    'apt install -y ./',
    async (reader, text) => copyPackage(nodes, '.')(reader, text).then(() => onEveryNode(reader, text)),
  ],
  ['apt install -y drbd', onServers],
  ['holdfast cluster create', createCluster],
  ['holdfast cluster join', joinCluster],
  ['vgcreate', onServers],
  ['drbdadm wait-connect web', onNode1],
  ["echo '<domain", onNode1],
  ['holdfast status', onNode1],
  ['drbd vm:web', isOutput],
  [
    'holdfast relocate',
    async (reader, text) => {
      await onNode1(reader, text);
      assert.match(await reader.lab.shell(2, 'virsh domstate web; drbdadm role web'), /^running\s+Primary\/Secondary/);
    },
  ],
  ['lvcreate --size 64M --name db', onServers],
  ['drbdadm wait-connect db', onNode1],
  // The fault `accept` runs it.
  ['holdfast drbd accept', notNow],
];

/** Throws if the page has an example that the table lacks, or the other way round. */
export function planDrbdGuide(page = manualPage('holdfast-drbd.7')): Plan {
  return paired(
    examplesOf(page).map(({ text }) => text),
    rows,
  );
}

/** The same up to the running VM. */
export function planDrbdVm(): Plan {
  const plan = planDrbdGuide();
  return plan.slice(
    0,
    plan.findIndex(({ text }) => text.startsWith('holdfast relocate')),
  );
}
