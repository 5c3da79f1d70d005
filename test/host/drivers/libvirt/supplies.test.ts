import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { Requirements } from '../../../../src/host/drivers/libvirt/checks/requirements.js';
import { healthNeedsOf, unmonitoredDevices } from '../../../../src/host/drivers/libvirt/health.js';
import { runChild } from '../../../../src/host/os/process.js';
import { networkDiskOf } from '../../../../src/host/storage/network-disks.js';

const uuid = '00000000-0000-0000-0000-000000000001';
const secret = '11111111-1111-1111-1111-111111111111';
const network = (content: string) => `<networkstatus><network>${content}</network></networkstatus>`;
const files: Readonly<Record<string, string>> = {
  [`etc/libvirt/secrets/${secret}.base64`]: '',
  [`etc/libvirt/secrets/${secret}.xml`]: `<secret><usage type='iscsi'><target>san</target></usage></secret>`,
  'run/libvirt/network/default.xml': network(`<forward mode='nat'/><bridge name='virbr0'/>`),
  'run/libvirt/network/lan.xml': network(`<forward mode='bridge'/><bridge name='br0'/>
    <portgroup name='dmz'><vlan><tag id='7'/></vlan></portgroup>`),
  'run/libvirt/network/tap.xml': network(`<forward mode='vepa'><interface dev='eno2'/></forward>`),
  'sys/class/net/br0/brif/eno1': '',
  'sys/class/net/eno1/device': '',
  'sys/class/net/private/brif/vnet0': '',
  'dev/drbd0': '',
};

async function look(t: Test, devices: string) {
  const root = t.testdir({});
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const definition = `<domain><name>a</name><uuid>${uuid}</uuid><devices>${devices}</devices></domain>`;
  const given = [definition, new Requirements(runChild, root), root] as const;
  const remarks = (await unmonitoredDevices(...given)).map(({ text: remark }) =>
    remark.slice(0, remark.lastIndexOf(': ')),
  );
  return { ...(await healthNeedsOf(...given)), remarks, root };
}

const disk = (type: string, content: string, dev = 'vda') =>
  `<disk type='${type}' device='disk'>${content}<target dev='${dev}'/></disk>`;
const nic = (type: string, content = '') => `<interface type='${type}'>${content}</interface>`;

t.test('RBD and iSCSI are opened as QEMU opens them, and RBD is never read', async (t) => {
  const rbd = `<auth username='libvirt'><secret type='ceph' uuid='${secret}'/></auth>
    <source protocol='rbd' name='vms/a'><host name='mon2'/><host name='mon1' port='6789'/></source>`;
  const iscsi = `<source protocol='iscsi' name='iqn.2026-01.org.example:san/2'><host name='2001:db8::1'/>
    <auth username='me'><secret type='iscsi' usage='san'/></auth></source>`;
  const { disks, remarks, root } = await look(t, disk('network', rbd) + disk('network', iscsi));
  const secretFile = join(root, `etc/libvirt/secrets/${secret}.base64`);
  const server = [
    { host: 'mon2', port: '0' },
    { host: 'mon1', port: '6789' },
  ];
  t.has(disks.map(networkDiskOf), [
    {
      place: 'rbd://mon1/vms',
      options: { driver: 'rbd', pool: 'vms', image: 'a', server, user: 'libvirt', 'key-secret': 'secret0' },
      secretFile,
      mayRead: false,
    },
    {
      place: 'iscsi://[2001:db8::1]:3260/iqn.2026-01.org.example:san',
      options: { lun: 2, 'initiator-name': `iqn.2008-11.org.linux-kvm:${uuid}`, 'password-secret': 'secret0' },
      secretFile,
      mayRead: true,
    },
  ]);
  t.same(remarks, []);
});

t.test('VLANs and the NICs below macvtap devices are monitored', async (t) => {
  const nics = [
    nic('bridge', `<source bridge='br0'/><vlan trunk='yes'><tag id='5'/><tag id='6'/></vlan>`),
    nic('network', `<source network='lan'/>`),
    nic('network', `<source network='lan' portgroup='dmz'/>`),
    nic('direct', `<source dev='eno1' mode='bridge'/>`),
    nic('network', `<source network='tap'/>`),
  ];
  const { bridges, remarks } = await look(t, nics.join(''));
  t.same([bridges, remarks], [['br0:5', 'br0:6', 'br0', 'br0:7', 'eno1', 'eno2'], []]);
});

t.test('every disk and every NIC that is not monitored is named', async (t) => {
  const devices = [
    disk('file', `<source file='/srv/a.img'/>`),
    disk('network', `<source protocol='nbd'><host name='nas'/></source>`, 'vdb'),
    disk('network', `<source protocol='rbd' name='vms/a'><auth><secret usage='gone'/></auth></source>`, 'vdc'),
    disk('volume', `<source pool='ceph' volume='a'/>`, 'vdd'),
    disk('nvme', `<source type='pci'/>`, 'vde'),
    disk('file', `<source file='/srv/b.img'/><readonly/>`, 'vdf'),
    disk('block', `<source dev='/dev/drbd0'/>`, 'vdg'),
    `<disk type='file' device='cdrom'><source file='/srv/a.iso'/><target dev='sda'/></disk>`,
    nic('network', `<mac address='52:54:00:00:00:01'/><source network='default'/>`),
    nic('bridge', `<source bridge='ovs0'/><virtualport type='openvswitch'/>`),
    nic('bridge', `<source bridge='private'/>`),
    nic('user'),
  ];
  const { disks, remarks } = await look(t, devices.join(''));
  t.same(disks, ['/srv/a.img', '/dev/drbd0']);
  t.same(remarks, [
    'its disk vdb is not monitored, because QEMU opens it over nbd',
    'its disk vdc is not monitored, because its secret has no value in /etc/libvirt/secrets',
    'its disk vdd is not monitored, because the storage pool ceph is not active, or its volumes are neither files nor on LVM',
    "its disk vde is not monitored, because it is of the type 'nvme'",
    'its disk vdf is not monitored, because it is read-only',
    'its disk vdg is monitored only on the node that runs it, because a read from another node would compete for the device',
    "its NIC 52:54:00:00:00:01 is not monitored, because libvirt's network default has the mode 'nat'",
    'its NIC number 2 is not monitored, because ovs0 belongs to Open vSwitch',
    'its NIC number 3 is not monitored, because private has no uplink',
    "its NIC number 4 is not monitored, because it is of the type 'user'",
  ]);
});
