/** A backing file is read once, and again only when it has changed. */

import { createHash } from 'node:crypto';
import { chownSync, writeFileSync } from 'node:fs';
import t from 'tap';
import { type CommandRunner, runProcess } from '../../../src/host/os/process.js';
import { FileDigests } from '../../../src/host/storage/file-digests.js';
import { Inspections } from '../../../src/host/storage/inspections.js';
import { exitWith } from '../../fixtures/host/storage-host.js';

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');

async function digestOf(digests: FileDigests, path: string): Promise<string> {
  for (;;) {
    const { digest } = await digests.contentOf(path);
    if (digest !== '') return digest;
  }
}

t.test('a digest outlasts the agent and a change of the owner, but not a write', async (t) => {
  const directory = t.testdir({ base: 'monday' });
  const path = `${directory}/base`;
  let [reads, pending]: [number, Promise<unknown>] = [0, Promise.resolve()];
  const run: CommandRunner = async (name, request) => {
    if (name === 'check:digest') reads++;
    if (name === 'check:digest') await pending;
    return runProcess(request);
  };
  const newAgent = () => new FileDigests(new Inspections(run), `${directory}/digests.json`);
  const first = newAgent();
  t.equal(await digestOf(first, path), sha256('monday'));
  await first.stored;
  chownSync(path, process.getuid?.() ?? 0, process.getgid?.() ?? 0);
  const second = newAgent();
  t.same([(await second.contentOf(path)).digest, reads], [sha256('monday'), 1]);

  writeFileSync(path, 'saturday');
  let finish = (): void => undefined;
  pending = new Promise<void>((resolve) => {
    finish = resolve;
  });
  t.same([(await second.contentOf(path)).digest, (await second.contentOf(path)).digest], ['', ''], 'it does not wait');
  finish();
  t.same([await digestOf(second, path), reads], [sha256('saturday'), 2]);
  await second.stored;
});

t.test('a file that cannot be read has no digest', async (t) => {
  const run: CommandRunner = async (name, request) =>
    name === 'check:digest' ? exitWith(1, '', 'Input/output error') : runProcess(request);
  const digests = new FileDigests(new Inspections(run), null);
  await t.rejects(digestOf(digests, `${t.testdir({ base: '' })}/base`), /cannot be read: Input\/output error/);
});
