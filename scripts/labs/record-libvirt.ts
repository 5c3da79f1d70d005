/**
 * `npm run record:libvirt`: records what Debian's libvirt makes of unusual definitions. Its test driver has the same XML
 * parser and printer as the one for QEMU, and needs no daemon. test/host/drivers/libvirt/domain.slow.test.ts replays that.
 */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { readOptions, root } from './command.js';
import { run } from './host.js';
import { cached, type Debian, debianWith, installDebian, withCache } from './images.js';
import { runLab } from './runner/runner.js';
import { print } from './steps.js';

const usage = `usage: npm run record:libvirt

Rewrites test/fixtures/host/recordings from the libvirt of Debian 12 and 13. Needs root.`;
readOptions('record:libvirt', usage, {}, () => null);

const recipe = debianWith('extract', ['libvirt-clients', 'base-files']);
const say = (sentence: string) => print(`record:libvirt: ${sentence}`);

function domain({
  uuid = '6c1f3a52-0000-4000-8000-0000000000ab',
  memory = '<memory>1024</memory>',
  more = '',
  devices = '',
}) {
  const head = `<name>web</name><uuid>${uuid}</uuid>${memory}<vcpu>2</vcpu>`;
  return `<domain type='test'>${head}${more}<os><type>hvm</type></os><devices>${devices}</devices></domain>`;
}

function chain(depth: number): string {
  const layer = (at: number): string =>
    at > depth
      ? '<backingStore/>'
      : `<backingStore type='file'><format type='qcow2'/><source file='/vms/R&amp;D/${at}'/>${layer(at + 1)}</backingStore>`;
  return `<disk type='file'><driver type='qcow2'/><source file='/vms/it&apos;s'/>${layer(1)}<target dev='vda'/></disk>`;
}

const spellings = (unit: string): string[] => [unit, unit.toLowerCase(), unit.toUpperCase()];
const units = [
  ...['', 'b', 'Byte', 'Bytes', 'kiBs', 'Mi', 'x', 'xB', 'ZiB', 'bb', 'biB', ' M'],
  ...[...'KMGTPE'].flatMap((prefix) => [prefix, `${prefix}b`, `${prefix}iB`]),
].flatMap(spellings);
const metadata = [
  "<ä:größe xmlns:ä='urn:a' 単位='a &gt; b'>😀<ä:b/> &amp; </ä:größe>",
  "<a:b xmlns:a='urn:a'><![CDATA[<c> & ]]><!-- <d> --><?e f?></a:b>",
  `<a:b xmlns:a='urn:a'>${'<c>'.repeat(250)}${'</c>'.repeat(250)}</a:b>`,
  `<a:b xmlns:a='urn:a'>${'<c/>'.repeat(11_000)}</a:b>`,
];
const cells = "<cell id='0' cpus='0' memory='1' unit='g'/><cell id='1' cpus='1' memory='524288'/>";
const definitions = [
  ...[...new Set(units)].map((unit) => domain({ memory: `<memory unit='${unit}'>3</memory>` })),
  ...['1048577', '+2048', ' 2048', '1.5', '1e3', '0x800', '-1', ''].map((size) =>
    domain({ memory: `<memory>${size}</memory>` }),
  ),
  domain({ memory: '', more: `<cpu><numa>${cells}</numa></cpu>` }),
  domain({ more: "<memoryBacking><hugepages><page size='2' unit='mib'/></hugepages></memoryBacking>" }),
  ...['6C1F3A52-0000-4000-8000-0000000000AB', '6c1f3a520000400080000000000000AB', '6c1f3a52'].map((uuid) =>
    domain({ uuid }),
  ),
  ...[1, 13, 200].map((depth) => domain({ devices: chain(depth) })),
  ...metadata.map((each) => domain({ more: `<title>R&amp;D 😀</title><metadata>${each}</metadata>` })),
];

async function record(debian: Debian): Promise<void> {
  const base = await withCache(say, ['mmdebstrap'], () =>
    cached(say, `libvirt-clients${debian}`, [recipe], (to) => installDebian(join(to, 'root'), recipe, debian)),
  );
  const virsh = (...args: string[]) => run('chroot', [join(base, 'root'), '/usr/bin/virsh', '--quiet', ...args]);
  const file = join(base, 'root/domain.xml');
  const answers = [];
  for (const given of definitions) {
    writeFileSync(file, given);
    const written = await virsh('--connect', 'test:///default', 'define /domain.xml; dumpxml web').catch(() => null);
    answers.push({ given, written });
  }
  rmSync(file);
  const to = join(root, `test/fixtures/host/recordings/libvirt-debian${debian}.json.gz`);
  writeFileSync(to, gzipSync(JSON.stringify({ version: (await virsh('--version')).trim(), answers })));
  say(`wrote ${to}`);
}

await runLab('record:libvirt', async () => {
  for (const debian of [12, 13] as const) await record(debian);
  return true;
});
