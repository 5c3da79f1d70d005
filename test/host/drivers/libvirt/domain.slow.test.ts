/** Whatever libvirt accepts or writes is read as libvirt reads it. `npm run record:libvirt` records its answers again. */

import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import t from 'tap';
import { z } from 'zod';
import { limits } from '../../../../src/core/state/cluster-state.js';
import {
  indented,
  joinDefinition,
  splitDefinition,
} from '../../../../src/host/drivers/libvirt/definitions/definition.js';
import { definitionFormat } from '../../../../src/host/drivers/libvirt/definitions/file-format.js';
import { readDomain } from '../../../../src/host/drivers/libvirt/domain.js';
import { packageFile } from '../../../../src/host/package-files.js';
import { uuid, vmXml } from '../../../fixtures/drivers/vm-nodes.js';
import { type Debian, debians } from '../../../fixtures/host/recordings.js';
import fc from '../../../fixtures/seeded-fast-check.js';

const recording = z.object({
  version: z.string(),
  /** `written` is null if libvirt has rejected the definition. */
  answers: z.array(z.object({ given: z.string(), written: z.string().nullable() })),
});

function recorded(debian: Debian) {
  const file = packageFile(`test/fixtures/host/recordings/libvirt-debian${debian}.json.gz`);
  return recording.parse(JSON.parse(gunzipSync(readFileSync(file)).toString()));
}

const fromFile = (text: string) => definitionFormat.read({ text, variables: null }, null);

function factsOf(xml: string) {
  const { uuid, title, memoryMiB, disks, backingFiles, tuning } = readDomain(xml);
  return { uuid, title, memoryMiB, disks, backingFiles, tuning };
}

/** libvirt prints every size in KiB. */
function memoryMiBIn(written: string): number {
  return Math.ceil(Number(/<memory unit='KiB'>(\d+)</.exec(written)?.[1]) / 1024);
}

for (const debian of debians) {
  const { version, answers } = recorded(debian);
  const accepted = answers.flatMap(({ given, written }) => (written === null ? [] : { given, written }));

  t.test(`libvirt ${version}: the recorded definitions`, async (t) => {
    t.equal(Math.max(...accepted.map(({ written }) => readDomain(written).backingFiles.length)), 200);
    for (const { given, written } of answers) {
      const label = given.slice(40, 160);
      if (written === null) {
        t.throws(() => fromFile(given), { code: 'HF_ARGUMENT' }, label);
        continue;
      }
      t.equal(fromFile(given).memoryMiB, memoryMiBIn(written), label);
      t.strictSame(factsOf(given), factsOf(written), label);
      t.strictSame(factsOf(fromFile(written).definition), factsOf(written), 'the cluster can store it');
    }
  });

  t.test(`libvirt ${version}: any chain, metadata and unit survive storing and exporting`, async () => {
    const partsOf = (pattern: RegExp): string[] => accepted.flatMap(({ written }) => pattern.exec(written)?.[0] ?? []);
    const sizes = accepted.flatMap(({ given, written }) => {
      const element = /<memory unit.*<\/memory>/.exec(given)?.[0];
      return element === undefined ? [] : { element, memoryMiB: memoryMiBIn(written) };
    });
    const name = fc.string({ unit: fc.constantFrom(...`aö😀&<>'" ]`), minLength: 1, maxLength: 8 });
    const files = fc.integer({ min: 0, max: 200 }).chain((n) => fc.array(name, { minLength: n, maxLength: n }));
    const metadata = partsOf(/<metadata>.*<\/metadata>/s).filter(({ length }) => length < 3 * limits.definition);
    fc.assert(
      fc.property(files, fc.constantFrom('', ...metadata), fc.constantFrom(...sizes), (files, more, size) => {
        const xml = vmXml(diskOn(files), more).replace('<memory>1024</memory>', size.element);
        const joined = joinDefinition({ xml: splitDefinition(xml).xml, state: { seed: 'AAAA' } });
        const { xml: stored, state } = splitDefinition(joined);
        const { backingFiles, memoryMiB } = readDomain(indented(stored));
        const found = JSON.stringify([backingFiles.map(({ file }) => file), memoryMiB, state]);
        return found === JSON.stringify([files, size.memoryMiB, { seed: 'AAAA' }]);
      }),
      { numRuns: 30 },
    );
  });
}

function diskOn(backingFiles: readonly string[]): string {
  const escaped = (text: string): string => text.replace(/[&<>'"]/g, (char) => `&#${char.charCodeAt(0)};`);
  const chain = backingFiles.reduceRight(
    (below, file) => `<backingStore type='file'><source file='${escaped(file)}'/>${below}</backingStore>`,
    '<backingStore/>',
  );
  return `<disk type='file'><source file='/vms/top'/>${chain}<target dev='vdb'/></disk>`;
}

t.test('a path in the text of an element is decoded', async (t) => {
  const { loader } = readDomain(vmXml('', '<os><loader>/R&amp;D/code.fd</loader></os>'));
  t.equal(loader, '/R&D/code.fd');
});

t.test('NUMA cells and memory modules replace <memory>', async (t) => {
  const cells = "<cpu><numa><cell memory='1' unit='GiB'/><cell memory='1' unit='GiB'/></numa></cpu>";
  const module = "<memory model='dimm'><target><size unit='m'>512</size></target></memory>";
  t.equal(readDomain(vmXml(module, cells)).memoryMiB, 2_560);
});

t.test('a file is refused if its definition has no valid size, or is too long', async (t) => {
  const unknownUnit = vmXml().replace('<memory>', "<memory unit='megs'>");
  t.throws(() => fromFile(unknownUnit), { code: 'HF_ARGUMENT', message: /no valid size.*unit='MiB'/ });
  t.match(
    readDomain(unknownUnit),
    { uuid, memoryMiB: 0 },
    'one that an earlier release has stored can still be stopped',
  );
  const long = vmXml('', `<description>${'x'.repeat(limits.definition)}</description>`);
  t.throws(() => fromFile(long), { code: 'HF_ARGUMENT', message: /longer than 65536 characters: shorten/ });
});
