import t from 'tap';
import { joinDefinition, splitDefinition } from '../../../../src/host/drivers/libvirt/definitions/definition.js';
import { readDomain } from '../../../../src/host/drivers/libvirt/domain.js';

const uuid = '11111111-2222-3333-4444-555555555555';
const domain = (inner: string) => `<domain type='kvm'><name>100</name><uuid>${uuid}</uuid>${inner}</domain>`;

t.test('UEFI variables travel in the definition, and leave no trace in what libvirt gets', async (t) => {
  const others = '<metadata><a:os xmlns:a="urn:a"><a:id>b</a:id></a:os></metadata>';
  for (const inner of ['', others, '<devices/>', `<memory>1</memory>${others}<devices/>`]) {
    const xml = domain(inner);
    const joined = joinDefinition({ xml, state: { variables: 'QUJD' } });
    t.match(joined, /<metadata><holdfast:variables xmlns:holdfast='urn:holdfast:uefi'>QUJD</);
    t.equal(joined.match(/<metadata>/g)?.length, 1, 'libvirt reads only the first element of this name');
    t.same(splitDefinition(joined), { xml, state: { variables: 'QUJD' } });
    // As libvirt returns what it was given.
    const printed = joined.replaceAll("'", '"').replaceAll('><', '>\n  <');
    t.same(splitDefinition(printed).state.variables, 'QUJD');
  }
  const xml = domain('<title>a</title>');
  for (const [size, isKept] of [
    [40_000, true],
    [41_000, false],
  ] as const) {
    t.equal(joinDefinition({ xml, state: { variables: 'A'.repeat(size) } }) !== xml, isKept, `${size} characters`);
  }
  const large = domain(`<title>${'a'.repeat(40_000)}</title>`);
  t.equal(
    joinDefinition({ xml: large, state: { variables: 'A'.repeat(30_000) } }),
    large,
    'together they are too long',
  );
});

t.test('only the indentation is left out', async (t) => {
  const data = '<a:b xmlns:a="urn:a"><![CDATA[<i>  </i>\n <i/>]]></a:b>';
  const printed = domain(`\n  <metadata>\n    ${data}\n  </metadata>\n  <title>a  b</title>\n`);
  t.equal(splitDefinition(printed).xml, domain(`<metadata>${data}</metadata><title>a  b</title>`));
});

t.test('a leftover medium does not keep a VM from starting', async (t) => {
  const disk = "<disk type='file' device='disk'><source file='/a.img'/></disk>";
  const drive = (source: string) => `<disk type='file' device='cdrom'><source ${source}/><target dev='sda'/></disk>`;
  const optional = drive("file='/b.iso' startupPolicy='optional'");
  const forgotten = domain(`<devices>${disk}${drive("file='/b.iso'")}</devices>`);
  const { xml } = splitDefinition(forgotten);
  t.equal(xml, domain(`<devices>${disk}${optional}</devices>`));
  t.equal(splitDefinition(xml).xml, xml);
  t.same(
    readDomain(forgotten).needs.map(({ files }) => files),
    [['/a.img']],
  );
  const demanded = domain(`<devices>${disk}${drive("file='/b.iso' startupPolicy='mandatory'")}</devices>`);
  const live = domain(`<devices>${drive("file='/b.iso'")}</devices>`);
  for (const needed of [demanded, live]) {
    t.equal(splitDefinition(needed).xml, needed);
    t.match(readDomain(needed).needs.at(-1)?.problem, /change-media 100 sda --eject --config/);
  }
});
