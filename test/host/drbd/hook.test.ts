/** The ok-to-stop hook for DRBD 9, on the lines that `drbdsetup events2` prints. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { runChild } from '../../../src/host/os/process.js';
import { HostReboot } from '../../../src/host/rolling-reboot/reboot-host.js';
import { putIntoPath } from '../../fixtures/host/fake-programs.js';

/** @param peers `ROLE REPLICATION DISK`, and `client` for one that is meant to have no disk */
function resource(name: string, disk: string, ...peers: readonly string[]): string {
  const lines = peers.flatMap((peer, at) => {
    const [role, replication, peerDisk, client] = peer.split(' ');
    const key = `name:${name} peer-node-id:${at + 1} conn-name:node${at + 2}`;
    return [
      `connection ${key} connection:${replication === 'Off' ? 'Connecting' : 'Connected'} role:${role}`,
      `peer-device ${key} volume:0 replication:${replication} peer-disk:${peerDisk} peer-client:${client ? 'yes' : 'no'} resync-suspended:no`,
    ];
  });
  const own = disk === 'client' ? 'disk:Diskless client:yes' : `disk:${disk} client:no`;
  const head = [
    `resource name:${name} role:Secondary suspended:no`,
    `device name:${name} volume:0 minor:0 ${own} quorum:yes`,
  ];
  return [...head, ...lines].map((line) => `exists ${line}\n`).join('');
}

const [current, primary] = ['Secondary Established UpToDate', 'Primary Established UpToDate'];
const [behind, away] = ['Primary SyncSource Inconsistent', 'Unknown Off DUnknown'];
const [tiebreaker, user] = ['Secondary Established Diskless client', 'Primary Established Diskless client'];

const root = t.testdir();
mkdirSync(join(root, 'proc'));
const program = putIntoPath(t);
const host = new HostReboot({
  ...{ root, configDirectory: root, logDirectory: root, run: runChild },
  testMigrationLinks: async () => undefined,
});

async function answerTo(output: string, status = 0, version = '9.2.18'): Promise<string> {
  writeFileSync(join(root, 'proc/drbd'), `version: ${version} (api:2/proto:118-123)\n`);
  program('drbdsetup', `[ "$*" = 'events2 --now all' ] || exit 9; printf '${output}'; exit ${status}`);
  return (await host.askOkToStop('node1'))?.text ?? 'yes';
}

t.test('a node can be spared unless the others need its replica or its vote', async (t) => {
  const [yes, only, quorum] = [/^yes$/, /no other node has a current DRBD replica of db/, /db could lose its quorum/];
  for (const [what, expected, disk, ...peers] of [
    ['all are in sync', yes, 'UpToDate', primary, tiebreaker],
    ['its peer is catching up', /replica of db until the resync to node2 is complete/, 'UpToDate', behind, tiebreaker],
    ['its peer is away', only, 'UpToDate', away, tiebreaker],
    ['its peer has lost its disk', only, 'UpToDate', 'Primary Established Diskless', tiebreaker],
    ['it has booted alone', only, 'Consistent', away, `${away} client`],
    ['a third disk is current', yes, 'UpToDate', behind, current],
    ['it is the one that catches up', yes, 'Inconsistent', 'Primary SyncTarget UpToDate', tiebreaker],
    ['it is a tiebreaker', yes, 'client', primary, current],
    ['it breaks the tie now', quorum, 'client', primary, away],
    ['the tiebreaker is away', quorum, 'UpToDate', primary, `${away} client`],
    ['two of five disks would be missing', yes, 'UpToDate', primary, current, current, away],
    ['a volume that is not replicated', yes, 'UpToDate', tiebreaker],
    ['another node works on its only disk', only, 'UpToDate', user],
  ] as const) {
    const output = `${resource('other', 'UpToDate', current)}${resource('db', disk, ...peers)}exists -\n`;
    t.match(await answerTo(output), expected, what);
  }
});

t.test('an answer that is missing is no yes', async (t) => {
  t.equal(await answerTo('exists -\n'), 'yes');
  t.match(await answerTo(''), /05-drbd says no .*not understood/);
  t.match(await answerTo('exists -\n', 20), /failed with status 20/);
  t.equal(await answerTo('', 20, '8.4.11'), 'yes', 'DRBD 8.4 is not asked');
});
