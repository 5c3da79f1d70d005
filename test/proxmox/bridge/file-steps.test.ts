/** When node1 may take, send or unlock the configuration file of a guest. */

import t from 'tap';
import type { ServiceRecord } from '../../../src/core/state/cluster-state.js';
import { presumedOn } from '../../../src/core/state/disk-locations.js';
import { backgroundStep, type Situation, startStep } from '../../../src/proxmox/bridge/file-steps.js';
import type { ClusterView } from '../../../src/proxmox/cluster-view.js';
import type { Guest } from '../../../src/proxmox/files/snapshot.js';
import {
  fenced,
  guest,
  hosts,
  replicaOn,
  service,
  snapshot,
  stateWith,
  view,
  withoutNode2,
} from '../../fixtures/proxmox/builders.js';

const [bootedMs, nowMs] = [1_000_000, 2_000_000];

interface Case {
  readonly file?: Partial<Guest>;
  readonly storage?: string;
  readonly resources?: string;
  readonly log?: Partial<ServiceRecord>;
  readonly seen?: Partial<ClusterView>;
  /** `agentless`: only pmxcfs reaches it. `rebooted`: the same, after it was fenced. `unmounted`: only Holdfast does. */
  readonly node2?: 'gone' | 'agentless' | 'rebooted' | 'unmounted';
}

function situation({ file, storage, log, seen, node2, resources = 'vm: 100\n' }: Case): Situation {
  const isReachable = node2 === undefined || node2 === 'unmounted';
  const state = node2 === 'rebooted' ? stateWith([], fenced(2)) : stateWith();
  return {
    view: view({ state, hosts: hosts('managing', isReachable ? 'managing' : 'unreachable'), ...seen }),
    files: snapshot([], node2 === 'gone' || node2 === 'unmounted' ? withoutNode2 : {}, { resources }),
    guest: guest({ modifiedMs: nowMs, ...file }, storage),
    ...{ service: service(log), nowMs, bootedMs },
  };
}

const there = { node: 'node2' };
const replicated = { file: { ...there, replicas: [replicaOn('node1')] }, storage: 'tank' };
const released = { type: 'node-released', nodeId: 2, bootId: 'b2' } as const;
const shutDown = stateWith([], released);
const handedOver = stateWith([], { type: 'node-state', nodeId: 2, state: 'unknown' }, released);
const unsendable = { sid: 'vm:100', reason: 'ssh has failed', remedy: 'repair it' };
const oldMigration = { lock: 'migrate', modifiedMs: nowMs - 60_000 };

t.test('before a start', async (t) => {
  const table: readonly (readonly [string, Case, string])[] = [
    ['the file is here', {}, 'start'],
    ['the log lags behind a removal from HA', { resources: '' }, 'wait'],
    ['the log lags behind a stop', { resources: 'vm: 100\n\tstate stopped\n' }, 'wait'],
    ['its section has an error', { resources: 'vm: 100\n\tstate stoped\n' }, 'start'],
    ['the VM is hibernated', { file: { lock: 'suspended', modifiedMs: 0 } }, 'start'],
    ['a backup is running', { file: { lock: 'backup', modifiedMs: bootedMs + 1 } }, 'wait'],
    ['a backup began before the boot', { file: { lock: 'backup', modifiedMs: 0 } }, 'unlock'],
    ['the guest is incomplete', { file: { lock: 'create', modifiedMs: 0 } }, 'unable'],
    ['it is being restored', { file: { lock: 'create' } }, 'wait'],
    ['its node has died during a restore', { file: { ...there, lock: 'create' }, node2: 'gone' }, 'unable'],
    ['its node has died during fstrim', { file: { ...there, lock: 'fstrim' }, node2: 'gone' }, 'take'],
    ['a migration has just ended', { file: { lock: 'migrate' } }, 'wait'],
    ['a migration has died', { file: oldMigration }, 'unlock'],
    ['a migration is in the log', { file: oldMigration, log: { targetBootId: 'b2' } }, 'wait'],
    ['its storage is not for this node', { storage: 'ceph' }, 'unable'],
    ['a live node has the file', { file: there }, 'wait'],
    ['that node has lost only pmxcfs', { file: there, node2: 'unmounted' }, 'wait'],
    ['that node has lost only its agent', { file: there, node2: 'agentless' }, 'wait'],
    ['that node is gone', { file: { ...there, lock: 'backup' }, node2: 'gone' }, 'take'],
    ['it is gone with the only copy', { file: there, storage: 'local', node2: 'gone' }, 'unable'],
    ['it is gone, and a replica is here', { ...replicated, node2: 'gone' }, 'take'],
    ['it was shut down with newer data', { ...replicated, node2: 'gone', seen: { state: shutDown } }, 'await-node'],
    ['it was shut down with shared data', { file: there, node2: 'gone', seen: { state: shutDown } }, 'take'],
    [
      'an operator has given up that data',
      {
        ...replicated,
        node2: 'gone',
        seen: { state: shutDown },
        log: { diskLocations: [presumedOn(1, 'node1', 'a')] },
      },
      'take',
    ],
    ['it was isolated, and has handed over', { ...replicated, node2: 'gone', seen: { state: handedOver } }, 'take'],
    ['Proxmox VE does not answer', { file: { ...there, preconditions: null }, node2: 'gone' }, 'take'],
    [
      'it was removed from the cluster with newer data',
      { ...replicated, node2: 'gone', seen: { hosts: hosts().filter(({ nodeId }) => nodeId !== 2) } },
      'await-node',
    ],
    [
      'it cannot send the guest',
      { ...replicated, seen: { hosts: hosts().map((host) => ({ ...host, migrationBlockers: [unsendable] })) } },
      'unable',
    ],
    ['it is back without its agent', { file: there, node2: 'rebooted' }, 'take'],
    ['it is back and busy', { file: { ...there, lock: 'backup' }, node2: 'rebooted' }, 'wait'],
    ['it is back with newer data', { ...replicated, node2: 'rebooted' }, 'wait'],
  ];
  for (const [name, given, type] of table) t.equal(startStep(situation(given)).type, type, name);
});

t.test('in the background', async (t) => {
  const stopped = { state: 'stopped', running: false } as const;
  const leaving = { ...stopped, nodeId: 2 };
  const disarmed = stateWith([], { type: 'disarm', mode: 'freeze' });
  const table: readonly (readonly [string, Case, string | undefined])[] = [
    ['all is in place', {}, undefined],
    ['a rename was undone', { file: there }, 'take'],
    ['the log may be stale', { file: there, seen: { isCurrent: false } }, undefined],
    ['the cluster is disarmed', { file: there, seen: { state: disarmed } }, undefined],
    ['neither the file nor the guest is here', { file: there, log: { nodeId: 3 }, node2: 'gone' }, undefined],
    ['a stopped guest is stranded', { file: there, log: stopped, node2: 'gone' }, 'take'],
    ['its node is up', { file: there, log: stopped, node2: 'agentless' }, undefined],
    ['its node may return with newer data', { ...replicated, log: stopped, node2: 'gone' }, undefined],
    ['a lock has died', { file: oldMigration }, 'unlock'],
    ['the guest is ignored', { file: oldMigration, log: { state: 'ignored' } }, undefined],
    ['only the files say so yet', { file: oldMigration, resources: 'vm: 100\n\tstate ignored\n' }, undefined],
    ['the log lags behind a removal from HA', { log: leaving, resources: '' }, undefined],
    ['a stopped guest belongs elsewhere', { log: leaving }, 'send'],
    ['another node is waiting to start it', { log: { nodeId: 2, running: false } }, 'send'],
    ['another node is running it', { log: { nodeId: 2 } }, undefined],
    ['it is locked', { log: leaving, file: { lock: 'backup' } }, undefined],
    ['it has a local volume', { log: leaving, storage: 'local' }, undefined],
    [
      'its node has sent it ahead of a shutdown',
      { log: leaving, seen: { hosts: hosts().map((host) => ({ ...host, isLeaving: host.nodeId === 2 })) } },
      undefined,
    ],
    ['its new node is unreachable', { log: leaving, node2: 'gone' }, undefined],
  ];
  for (const [name, given, type] of table) t.equal(backgroundStep(situation(given))?.type, type, name);
});
