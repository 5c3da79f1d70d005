import t from 'tap';
import { blockerOf, missingData, missingHere } from '../../../src/proxmox/preconditions/guest-data.js';
import { answerFor, guest, nodeNames, replicaOn } from '../../fixtures/proxmox/builders.js';

t.test('the nodes that have the data of a guest on node1 with a replication job to node2', async (t) => {
  const mixed = { ...answerFor('tank'), volumes: [...answerFor('tank').volumes, ...answerFor('local').volumes] };
  for (const [preconditions, expected] of [
    [answerFor('nas'), '123'],
    [answerFor('ceph'), '23'],
    [answerFor('old'), ''],
    [answerFor('local'), '1'],
    [answerFor('tank'), '12'],
    [mixed, '1'],
    [null, '12'],
  ] as const) {
    const data = guest({ preconditions, replicas: [replicaOn('node2')] });
    t.equal([1, 2, 3].filter((id) => missingData(data, `node${id}`) === null).join(''), expected);
  }
});

t.test('a local medium or path blocks every migration, and a start only where it is missing', async (t) => {
  for (const [id, remedy] of [
    ['local:iso/a.iso', /eject/],
    ['/mnt/pve/nas/media', /shared=1/],
  ] as const) {
    const having = (isMissing: boolean) =>
      guest({ preconditions: { ...answerFor('nas'), unmovable: [{ id, isMissing }] } });
    t.match(blockerOf(having(false), nodeNames), { reason: id, remedy });
    t.equal(missingHere(having(false), 'node2'), null);
    t.match(missingHere(having(true), 'node2'), { text: `${id} does not exist on node2` });
  }
});

t.test("a lock ends by itself, and that of a migration is Holdfast's own", async (t) => {
  t.strictSame(blockerOf(guest({ lock: 'backup' }), nodeNames), { reason: 'it is locked (backup)' });
  t.equal(blockerOf(guest({ lock: 'migrate' }), nodeNames), null);
  t.match(blockerOf(guest({}, 'tank'), nodeNames), { remedy: /replicate/ });
  t.equal(blockerOf(guest({ replicas: [replicaOn('node2')] }, 'tank'), nodeNames), null);
});
