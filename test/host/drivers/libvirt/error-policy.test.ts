import t from 'tap';
import {
  disksWithoutPolicy,
  policyFlawOf,
  startXmlsOf,
  withPolicy,
} from '../../../../src/host/drivers/libvirt/disks/error-policy.js';
import { readDomain } from '../../../../src/host/drivers/libvirt/domain.js';
import { parseXml } from '../../../../src/host/os/xml.js';

const uuid = '11111111-2222-3333-4444-555555555555';
const domain = (devices: string) =>
  `<domain type='kvm'><name>100</name><uuid>${uuid}</uuid><devices>${devices}</devices></domain>`;
const target = (name: string, bus = 'virtio') => `<target dev='${name}' bus='${bus}'/>`;
const both = " error_policy='stop' rerror_policy='stop'";

t.test('a writable disk needs a policy, unless one was chosen explicitly', async (t) => {
  const disk = (driver: string, more = target('vda'), kind = "type='file' device='disk'") =>
    domain(`<disk ${kind}>${driver}${more}</disk>`);
  const needed: readonly (readonly [what: string, definition: string])[] = [
    ['the default', disk("<driver name='qemu' type='qcow2'/>")],
    ['no driver', disk('')],
    ['a driver without attributes', disk('<driver/>')],
    ['a policy for reads alone', disk("<driver rerror_policy='stop'/>")],
    ['a disk on the network', disk('<driver/>', target('vda'), "type='network' device='disk'")],
    ['a volume', disk('<driver/>', target('vda'), "type='volume'")],
    ['a LUN', disk('<driver/>', target('vda', 'scsi'), "type='block' device='lun'")],
    ...['ide', 'sata', 'usb'].map((bus) => [bus, disk('<driver/>', target('vda', bus))] as const),
  ];
  for (const [what, definition] of needed) {
    t.same(disksWithoutPolicy(definition), ['vda'], what);
    for (const xml of [withPolicy(definition), ...startXmlsOf(definition)]) t.match(xml, " error_policy='stop'", what);
    t.equal(policyFlawOf(definition), null, 'its start takes care of that');
  }
  const others: readonly (readonly [what: string, definition: string])[] = [
    ['it waits', disk("<driver cache='none' error_policy='stop'/>")],
    ['it mirrors its disks', disk("<driver error_policy='report'/>")],
    ['an empty drive', disk('<driver/>', target('sda', 'sata'), "type='file' device='cdrom'")],
    ['a medium', disk('<driver/>', `<source file='/a'/>${target('sda', 'sata')}`, "type='file' device='cdrom'")],
    ['a floppy disk', disk('<driver/>', target('fda', 'fdc'), "type='file' device='floppy'")],
    ['a disk that it only reads', disk('<driver/>', `${target('vda')}<readonly/>`)],
    ['QEMU has no policy for SD cards', disk('<driver/>', target('sda', 'sd'))],
    ['libvirt refuses it', disk('<driver/>', target('vda'), "type='vhostuser' device='disk'")],
    ['no disk', domain("<filesystem><driver type='path'/><target dir='a'/></filesystem>")],
  ];
  for (const [what, definition] of others) {
    t.same(disksWithoutPolicy(definition), [], what);
    t.same([withPolicy(definition), ...startXmlsOf(definition)], [definition, definition], what);
  }
});

t.test('a definition gets the policy, and everything else is preserved', async (t) => {
  const awkward = `<?xml version="1.0"?>
<!-- <devices><disk><driver/></disk></devices> -->
<domain type='kvm' xmlns:qemu="http://libvirt.org/schemas/domain/qemu/1.0">
  <name>100</name><uuid>${uuid}</uuid>
  <description>&lt;driver/&gt; costs $&amp; $1 &#8364;</description>
  <metadata>
    <a:devices xmlns:a="urn:a"><a:disk><![CDATA[<disk>  <driver/>  </disk>]]></a:disk></a:devices>
    <disk xmlns='urn:b'><driver/><target dev="vdz" bus="virtio"/></disk>
  </metadata>
  <devices>
    <disk type='file' device='disk'><!-- <driver name='no'/> -->
      <driver name='qemu'   type="qcow2"
              cache='none' ><metadata_cache><max_size unit='bytes'>1</max_size></metadata_cache></driver>
      <source file="/srv/it's error_policy='report'/a.img"/>
      <backingStore type='file'><format type='raw'/><driver/></backingStore>
      <target dev='vda' bus='virtio'/>
    </disk>
    <disk device="disk" type="block"><driver/><source dev='/dev/b'/><target bus="scsi" dev="sdb"/></disk>
    <disk type='file' device='disk'><driver /><target dev='vdc' bus='virtio'/></disk>
    <disk type='file' device='disk'>
      <target dev='vdd' bus='virtio'/>
    </disk>
    <disk type='file' device='cdrom'><driver name='qemu'/><target dev='sda' bus='sata'/><readonly/></disk>
  </devices>
  <qemu:commandline><qemu:arg value='-drive'/><qemu:arg value="werror=report,'"/></qemu:commandline>
</domain>
`;
  for (const before of [awkward, awkward.replace(/>\s+</g, '><')]) {
    t.same(disksWithoutPolicy(before), ['vda', 'sdb', 'vdc', 'vdd']);
    const after = withPolicy(before);
    t.equal(after.split(both).length, 5, 'each of them gets it once');
    const without = after
      .replace(`device='disk'><driver cache='none'${both}/>`, "device='disk'>")
      .replaceAll(`<driver cache='none'${both}`, '<driver')
      .replace(both, '');
    t.equal(without, before, 'nothing else has changed');
    t.equal(withPolicy(after), after);
    t.equal(readDomain(after).disks.length, 4);
  }
});

t.test('a policy that is replaced leaves the other attributes of its driver', async (t) => {
  const cases = [
    [`<driver name='a' error_policy="enospace" io='native'/>`, `<driver name='a' io='native'${both}/>`],
    [`<driver error_policy = 'enospace'>`, `<driver${both}>`],
    [
      `<driver rerror_policy='report' error_policy='enospace'/>`,
      `<driver rerror_policy='report' error_policy='stop'/>`,
    ],
    [`<driver name=" error_policy='x'" type='>'/>`, `<driver name=" error_policy='x'" type='>'${both}/>`],
  ] as const;
  for (const [before, after] of cases) {
    const rest = before.endsWith('/>') ? '' : '</driver>';
    const disk = (driver: string) => domain(`<disk type='network'>${driver}${rest}${target('vda')}</disk>`);
    t.equal(withPolicy(disk(before)), disk(after));
    parseXml(disk(after));
  }
});

t.test('a disk that pauses the VM must bypass the page cache, or the VM could never resume', async (t) => {
  const disk = (attributes: string, type = 'file', more = '') =>
    domain(`<disk type='${type}'><driver${attributes}/>${target('vda')}${more}</disk>`);
  const stop = " error_policy='stop'";
  t.equal(withPolicy(disk('')), disk(` cache='none'${both}`));
  t.equal(withPolicy(disk(" cache='writeback'", 'block')), disk(` cache='none'${both}`, 'block'));
  t.equal(withPolicy(disk(" cache='writethrough'")), disk(` cache='directsync'${both}`));
  t.same(startXmlsOf(disk('')), [disk(` cache='none'${both}`), disk(both)]);
  t.same(startXmlsOf(disk(both)), [disk(`${both} cache='none'`), disk(both)], 'an earlier --fix did this');
  const [cached, full] = [disk(" cache='writeback'"), disk(" error_policy='enospace'")];
  t.same(startXmlsOf(cached), [disk(` cache='writeback'${both}`)], 'a start keeps what the operator has chosen');
  t.same(startXmlsOf(full), [full]);
  t.match(policyFlawOf(cached), /paused permanently, because the host caches its disk vda/);
  t.match(policyFlawOf(full), /its disk vda would pass the errors to the guest/);
  t.equal(withPolicy(disk(both)), disk(`${both} cache='none'`));
  const sound = [
    ...['none', 'directsync', 'unsafe'].map((mode) => disk(` cache='${mode}'${stop}`)),
    disk(` cache='writeback'${stop}`, 'network'),
    disk(stop, 'block', '<shareable/>'),
    disk(" cache='writeback' error_policy='report'"),
  ];
  for (const definition of sound) t.same([policyFlawOf(definition), withPolicy(definition)], [null, definition]);
});
