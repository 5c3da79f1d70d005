import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { LastWrites } from '../../../src/host/drivers/last-writes.js';
import { Requirements } from '../../../src/host/drivers/libvirt/checks/requirements.js';
import { VmDisks } from '../../../src/host/drivers/libvirt/disks/vm-disks.js';
import { readDomain } from '../../../src/host/drivers/libvirt/domain.js';
import { type CommandRunner, runProcess } from '../../../src/host/os/process.js';
import { Storage } from '../../../src/host/storage/storage.js';
import { vmWith } from '../../fixtures/host/storage-host.js';

const uuid = '11111111-2222-3333-4444-555555555555';

t.test('the last writes of a killed VM are over after 120 s, or when its disks answer', async (t) => {
  const directory = t.testdir({ 'a.img': 'x', 'b.img': 'x' });
  const disks = [join(directory, 'a.img'), join(directory, 'b.img')];
  const notes = join(directory, 'notes');
  let silent = '';
  const run: CommandRunner = async (_, request) =>
    request.args.at(-1) === silent
      ? { kind: 'timeout', survivors: [], stdout: '', stderr: '', truncated: false }
      : runProcess(request);
  let nowMs = 1_000_000;
  const open = () => new LastWrites(notes, () => nowMs);
  const vmDisks = new VmDisks(new Storage(run), new Requirements(run), '/');
  const check = (files: readonly (string | null)[]) => {
    const domain = readDomain(
      vmWith(...files.map((file) => (file === null ? "<source protocol='nbd'/>" : `<source file='${file}'/>`))),
    );
    return open().check(uuid, () => vmDisks.silentDisks(domain, 'unprobed'), 'it was powered off');
  };

  t.match(await check(disks), { outcome: 'stopped' }, 'all answer');
  t.match(await check([]), { outcome: 'stopped' }, 'it has no disk');
  t.match(await check([...disks, null]), { outcome: 'killed', waitMs: 120_000 }, 'one without a file cannot be asked');
  t.match(await check([join(directory, 'gone.img')]), { outcome: 'killed' }, 'its file system was unmounted');
  t.match(await check(disks), { outcome: 'stopped' });
  t.same(readdirSync(notes), [], 'nothing is left of it');

  silent = join(directory, 'b.img');
  await open().expect(uuid);
  nowMs += 50_000;
  t.ok(await open().areExpected(uuid), 'the next agent knows that it was to be killed');
  t.match(await check(disks), { outcome: 'killed', waitMs: 120_000 }, 'the time runs from its end');
  nowMs += 100_000;
  t.match(await check(disks), { outcome: 'killed', waitMs: 20_000 });
  nowMs += 20_000;
  t.match(await check(disks), { outcome: 'stopped' });
  t.notOk(await open().areExpected(uuid));
});

t.test('a record that cannot be written is kept in memory', async (t) => {
  const file = join(t.testdir({ file: '' }), 'file');
  const writes = new LastWrites(join(file, 'notes'));
  await writes.expect(uuid);
  t.ok(await writes.areExpected(uuid));
});
