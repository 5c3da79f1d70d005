/** A stored file of a newer format is reported as such, and stays as it is. */

import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { deflateSync } from 'node:zlib';
import t, { type Test } from 'tap';
import { HostCorosyncService } from '../../../src/host/corosync/service.js';
import { decodeToken } from '../../../src/host/corosync/setup.js';
import { IncidentFile } from '../../../src/host/store/incident-file.js';
import { ValidationFiles } from '../../../src/host/watchdog/validation-record.js';
import { completeValidation } from '../../../src/host/watchdog/validation-verdict.js';
import { ResetFiles, ResetHistory } from '../../../src/resets/history.js';

const newer = { code: 'HF_STORE', message: /has format 2, which is newer/ };

/** Runs `use` on a state directory with this one file, and asserts that the file is unchanged afterwards. */
async function withFile(t: Test, name: string, content: string, use: (stateDir: string) => Promise<unknown>) {
  const stateDir = t.testdir();
  const path = join(stateDir, name);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, content);
  await use(stateDir);
  t.equal(await readFile(path, 'utf8'), content);
}

const readers: Readonly<Record<string, (stateDir: string) => Promise<unknown>>> = {
  'aside.json': (stateDir) => new HostCorosyncService({ stop: [], start: null }, stateDir).recall(),
  'resets/boot.json': (stateDir) => new ResetFiles(stateDir).loadNotes(),
  'watchdog/run': (stateDir) => completeValidation(new ValidationFiles(stateDir), 0),
};

for (const [name, read] of Object.entries(readers)) {
  t.test(`a newer ${name} is refused`, (t) =>
    withFile(t, name, '{"format":2}\n', (stateDir) => t.rejects(read(stateDir), newer)),
  );
}

for (const content of ['[{"format":2}]', '{"format":2,"resets":[]}']) {
  t.test(`a newer reset history is neither moved aside nor replaced: ${content}`, (t) =>
    withFile(t, 'resets/history.json', content, async (stateDir) => {
      const history = await ResetHistory.open(new ResetFiles(stateDir));
      t.match(history.report().problem, newer.message);
      await t.rejects(history.acknowledge(0), newer);
    }),
  );
}

t.test('newer incidents are neither moved aside nor replaced', (t) =>
  withFile(t, 'incidents', 'holdfast-incidents-2\n{}\n', async (stateDir) => {
    const file = new IncidentFile(stateDir);
    await t.rejects(file.load(), newer);
    await t.rejects(file.append(['{}']), newer);
    await t.rejects(file.replace(['{}']), newer);
  }),
);

t.test('a newer join token is not called incomplete', async (t) => {
  const token = `holdfast-${deflateSync('{"format":2}').toString('base64url')}`;
  t.throws(() => decodeToken(token), { ...newer, code: 'HF_ARGUMENT' });
});
