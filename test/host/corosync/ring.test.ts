/** The parsers of corosync's tools, against what the tools of Debian 12 and 13 print. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { outputOf, parseNeighbours } from '../../../src/cli/doctor/corosync-facts.js';
import { readRing } from '../../../src/host/corosync/ring.js';
import { recordedTools } from '../../fixtures/corosync/recorded-tools.js';

const directory = t.testdir({});
process.env.PATH = directory;

function replay(...recording: Parameters<typeof recordedTools>): void {
  for (const [name, script] of Object.entries(recordedTools(...recording)))
    writeFileSync(join(directory, name), `#!/bin/sh\n${script}exit 64\n`, { mode: 0o755 });
}

const neighbours = async () => parseNeighbours((await outputOf('corosync-cfgtool', '-n')) ?? '');
const unknown = (cause: RegExp) => ({ code: 'HF_COROSYNC', message: cause });

for (const debian of [12, 13])
  t.test(`Debian ${debian}`, async (t) => {
    const two = { quorate: true, votes: 2, expectedVotes: 3, quorumVotes: 2, selfId: 1 };
    const versions = new Map([1, 2].map((id) => [id, 7]));
    const links = (...to2: boolean[]) => new Map([2, 3].map((id) => [id, id === 2 ? to2 : [false, false]]));
    for (const [state, ring, reachable, broken] of [
      ['quorate', { ...two, versions, links: links(true, true) }, 1, []],
      ['link-down', { ...two, versions, links: links(true, false) }, 1, ['from 10.79.1.1 to 10.79.1.2']],
      ['udpu', { ...two, versions, links: new Map() }, 1, []],
      ['alone', { ...two, quorate: false, votes: 1, versions: new Map([[1, 7]]), links: links(false, false) }, 0, []],
    ] as const) {
      replay(debian, state);
      t.strictSame([await readRing(), await neighbours()], [ring, { reachable, broken }], state);
    }
    replay(debian, 'stopped');
    t.strictSame([await readRing(), await neighbours()], [null, null]);
    replay(debian, 'unprivileged');
    await t.rejects(readRing(), unknown(/CS_ERR_ACCESS/));
    replay(debian, 'no-provider');
    await t.rejects(readRing(), unknown(/'corosync-quorumtool -s' failed \(Unable to start votequorum/));
  });

t.test('output in another format is refused', async (t) => {
  for (const [from, to] of [
    ['Total votes:', 'Votes:'],
    ['Quorate:          Yes', 'Quorate: true'],
    [') = ', '): '],
    ['config_version', 'version'],
  ] as const) {
    replay(13, 'quorate', (text) => text.replaceAll(from, to));
    await t.rejects(readRing(), unknown(/not understood/), to);
  }
  replay(13, 'link-down', (text) => text.replaceAll('enabled mtu', 'up=no mtu'));
  t.equal(await neighbours(), null);
});
