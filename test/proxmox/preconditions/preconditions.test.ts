/** When Proxmox VE is asked, and which of its answers are kept. */

import t from 'tap';
import { Preconditions } from '../../../src/proxmox/preconditions/preconditions.js';
import { answerFor, guest, snapshot } from '../../fixtures/proxmox/builders.js';

function setUp() {
  const host = { nowMs: 0, calls: 0, storage: 'nas', fails: false };
  const run = async () => {
    host.calls++;
    const answer = {
      sharedStorages: ['nas'],
      droppedRules: { r: 'why' },
      guests: { 'vm:100': answerFor(host.storage) },
    };
    return host.fails
      ? ({ end: 'failed', message: 'no pmxcfs' } as const)
      : ({ end: 'done', message: 'OK', answer } as const);
  };
  const files = snapshot([guest()]);
  const edited = (text: string) => ({ ...files, guests: new Map([['vm:100', guest({ text })]]) });
  return { host, files, edited, preconditions: new Preconditions({ run }, () => host.nowMs) };
}

t.test('it asks after an edit, but not after a lock or a move', async (t) => {
  const { host, files, edited, preconditions } = setUp();
  t.equal(preconditions.droppedRules(files), null);
  await preconditions.follow(files);
  t.strictSame([preconditions.of('vm:100'), preconditions.droppedRules(files)], [answerFor('nas'), { r: 'why' }]);
  await preconditions.follow(edited(`lock: backup\n${guest().text}`));
  await preconditions.follow({ ...files, guests: new Map([['vm:100', guest({ node: 'node2' })]]) });
  t.equal(host.calls, 1);
  host.storage = 'tank';
  const moved = guest({}, 'tank');
  t.ok(await preconditions.update(moved, files), 'a start does not wait for the next pass');
  t.strictSame(preconditions.of('vm:100'), answerFor('tank'));
  t.notOk(await preconditions.update({ ...moved, preconditions: preconditions.of('vm:100') }, files));
  t.equal(host.calls, 2);
});

t.test('an answer outlasts a failure, unless the guest has changed', async (t) => {
  const { host, files, edited, preconditions } = setUp();
  await preconditions.follow(files);
  Object.assign(host, { nowMs: 600_000, fails: true });
  await preconditions.follow(files);
  t.strictSame(preconditions.of('vm:100'), answerFor('nas'));
  t.match(preconditions.fault, { text: /vm:100 can run \(no pmxcfs\)/ });
  for (const _ of [1, 2]) await preconditions.follow(edited('scsi0: tank:a'));
  t.strictSame([preconditions.of('vm:100'), host.calls], [null, 3]);
  Object.assign(host, { nowMs: 630_000, fails: false });
  await preconditions.follow(edited('scsi0: tank:a'));
  t.equal(preconditions.fault, null);
});
