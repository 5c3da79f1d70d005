/** What Holdfast makes of LVM's reports, as the real program prints them. */

import t, { type Test } from 'tap';
import { type CommandRunner, runProcess } from '../../../src/host/os/process.js';
import { Inspections } from '../../../src/host/storage/inspections.js';
import { Storage } from '../../../src/host/storage/storage.js';
import { VolumeGroups } from '../../../src/host/storage/volume-groups.js';
import { FakeLvm } from '../../fixtures/host/fake-lvm.js';
import { type Debian, debians, recorded } from '../../fixtures/host/recordings.js';

function replay(debian: Debian, situation: string): CommandRunner {
  const answers = recorded(debian, situation);
  return async (name, request) => {
    if (name !== 'check:lvm') return runProcess(request);
    const answer = answers.get(['lvm', ...request.args].join(' '));
    if (answer === undefined) throw new Error(`'lvm ${request.args.join(' ')}' is not recorded`);
    return { kind: 'exit', truncated: false, ...answer };
  };
}

function volumeOf(t: Test, debian: Debian, situation: string, path: string) {
  return new Storage(replay(debian, situation), new FakeLvm(t.testdir()).install().root).volumeOf(path);
}

for (const debian of debians) {
  t.test(`Debian ${debian}: the report is read, whatever its layout in lvm.conf`, async (t) => {
    for (const situation of ['lvm', 'lvm compact', 'lvm json']) {
      const group = await new VolumeGroups(new Inspections(replay(debian, situation)), 'lvm').read('vms');
      t.match([group.failure, group.misread], [null, null], situation);
      const origin = { mappedName: 'vms-my--origin', attributes: /^o/, hasLockManager: false, devices: ['/dev/loop0'] };
      t.match(group.volumes.get('my-origin'), origin, situation);
    }
  });

  const findings = [
    ['lvm', '/dev/vms/db', null],
    ['lvm', '/dev/mapper/vms-my--origin', null],
    ['lvm stale hints', '/dev/vms/db', null],
    ['lvm lost LUN', '/dev/vms/db', /lacks a physical volume/],
    ['lvm', '/dev/vms/template', /is read-only/],
    ['lvm', '/dev/vms/thin', /inactive thin volume/],
    ['lvm', '/dev/vms/web', /missing from the volume group vms/],
    ['lvm', '/dev/other/db', /is missing \(Cannot process volume group other\)/],
    ['lvm prefixes', '/dev/vms/db', /is not understood/],
  ] as const;
  for (const [situation, path, text] of findings) {
    t.test(`Debian ${debian}: ${situation}, ${path}`, async (t) => {
      const found = await (await volumeOf(t, debian, situation, path)).check(true);
      t.matchOnly(found, text === null ? [] : [{ text, remedy: String, effect: 'cannot-run-yet' }]);
    });
  }

  t.test(`Debian ${debian}: a report that is not understood is no evidence of a failed disk`, async (t) => {
    t.equal(await (await volumeOf(t, debian, 'lvm prefixes', '/dev/vms/db')).probe(), 'unknown');
  });
}
