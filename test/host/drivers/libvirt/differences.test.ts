import t from 'tap';
import { indented, unindented } from '../../../../src/host/drivers/libvirt/definitions/definition.js';
import { describeChange } from '../../../../src/host/drivers/libvirt/definitions/differences.js';

const disk = (target: string, file: string) => `<disk><source file='${file}'/><target dev='${target}'/></disk>`;
const xml = (memory: number, devices: string) =>
  `<domain><name>a</name><uuid>11111111-2222-3333-4444-555555555555</uuid><memory unit='MiB'>${memory}</memory><devices>${devices}</devices></domain>`;
const change = (before: string, after: string, variables: string | null = null) =>
  describeChange({ xml: before, state: {} }, { xml: after, state: variables === null ? {} : { variables } });

t.test('a change is described by what it does', async (t) => {
  t.equal(
    change(xml(96, disk('vda', '/a') + disk('vdb', '/b')), xml(192, disk('vda', '/a.snap') + disk('vdc', '/c'))),
    'memory from 96 MiB to 192 MiB, disk vda from /a to /a.snap, disk vdc added with /c, disk vdb removed',
  );
  t.equal(change(xml(1, ''), xml(1, ''), 'QUJD'), 'UEFI variables changed');
  const many = Array.from({ length: 30 }, (_, at) => disk(`vd${at}`, '/a')).join('');
  t.match(change(xml(1, many), xml(1, '')), /disk vd7 removed, 22 more$/);
});

t.test('a description reveals no password', async (t) => {
  t.equal(change(xml(1, "<graphics passwd='old'/>"), xml(1, "<graphics passwd='new'/>")), 'graphics changed');
});

t.test('indentation changes no content', async (t) => {
  const compact = xml(1, `<a>text<b/></a><c><!-- why --><d/></c>${disk('vda', '/a')}`);
  t.match(indented(compact), "\n    <disk>\n      <source file='/a'/>\n");
  t.equal(unindented(indented(compact)), compact);
});
