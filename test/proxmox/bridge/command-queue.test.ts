/** Passing crm_commands on to the log, with the real file server. */

import { existsSync } from 'node:fs';
import t, { type Test } from 'tap';
import type { Mutation } from '../../../src/control/changes/table.js';
import { HoldfastError } from '../../../src/core/errors.js';
import { drainCommands } from '../../../src/proxmox/bridge/command-queue.js';
import { Submitter } from '../../../src/proxmox/bridge/submitter.js';
import { ClusterFiles } from '../../../src/proxmox/files/cluster-files.js';
import { configurationLock, paths } from '../../../src/proxmox/files/snapshot.js';
import { service, stateWith } from '../../fixtures/proxmox/builders.js';
import { pveDirectory } from '../../fixtures/proxmox/pve-directory.js';

const resources = 'vm: 100\n\tstate started\n\tcomment caf\xe9\n\nvm: 101\n\tstate ignored\n';
const state = stateWith([service(), service({ sid: 'vm:101', requested: 'ignored' })]);

function queue(t: Test, commands: string, error?: Error) {
  const { access, read, write, path } = pveDirectory(t);
  write(paths.resources, resources);
  write(paths.commands, commands);
  const passed: (Mutation & { readonly resources: string })[] = [];
  const mutate = async (mutation: Mutation) => {
    passed.push({ ...mutation, resources: read(paths.resources) });
    if (error !== undefined) throw error;
  };
  const submitter = new Submitter({ mutate, request: async () => 0, warn: () => undefined });
  const drained = drainCommands(new ClusterFiles(access, () => []), submitter, () => state);
  return { drained, passed, submitter, left: () => [read(paths.commands), existsSync(path(configurationLock))] };
}

t.test('commands are passed on in order, and a stop is first written into resources.cfg', async (t) => {
  const lines =
    'migrate vm:100 node2\nnonsense\nstop vm:101 0\nstop vm:100 999999\nenable-node-maintenance node3\ndisarm-ha freeze\narm-ha\n';
  const { drained, passed, submitter, left } = queue(t, lines);
  await drained;
  t.has(passed, [
    { path: '/v1/resources/{sid}/migrate', name: 'vm:100', body: { node: 'node2' } },
    { name: 'vm:101', resources },
    { name: 'vm:100', body: { timeoutS: 86_400 }, resources: resources.replace('started', 'stopped') },
    { name: 'node3', body: { enabled: true } },
    { path: '/v1/disarm', body: { mode: 'freeze' } },
    { path: '/v1/arm' },
  ]);
  t.equal(submitter.refusals.length, 1);
  t.strictSame(left(), ['', false]);
});

t.test('without quorum the commands stay for the next leader, and the lock is released', async (t) => {
  const { drained, left } = queue(t, 'arm-ha\n', new HoldfastError('HF_NO_QUORUM', 'no quorum'));
  await t.rejects(drained, { code: 'HF_NO_QUORUM' });
  t.strictSame(left(), ['arm-ha\n', false]);
});
