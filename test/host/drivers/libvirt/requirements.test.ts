import t from 'tap';
import { Capabilities } from '../../../../src/host/drivers/libvirt/checks/capabilities.js';
import { Requirements } from '../../../../src/host/drivers/libvirt/checks/requirements.js';
import { type Hardware, readDomain } from '../../../../src/host/drivers/libvirt/domain.js';
import { runChild } from '../../../../src/host/os/process.js';

const domain = (devices: string, os = '') =>
  readDomain(
    `<domain type='kvm'><name>100</name><uuid>11111111-2222-3333-4444-555555555555</uuid><os>${os}</os><devices>${devices}</devices></domain>`,
  );

t.test('a check sees what libvirt will see', async (t) => {
  const files = t.testdirName;
  const pool = `<poolstate><pool type='dir'><name>nas</name><target><path>${files}/pool</path></target></pool></poolstate>`;
  const root = t.testdir({
    'a.img': '',
    pool: { 'b.img': '' },
    run: { libvirt: { network: { 'lan.xml': '' }, storage: { 'nas.xml': pool } } },
    sys: {
      bus: {
        pci: { devices: { '0000:01:00.0': {} } },
        mdev: { devices: { 'aaaa-1': {} } },
        usb: { devices: { '1-1': { idVendor: 'dead\n', idProduct: 'beef\n' } } },
      },
      class: { net: { br0: {}, eth0: {} } },
    },
  });
  const pci = (bus: string) =>
    `<hostdev mode='subsystem' type='pci'><source><address domain='0x0000' bus='${bus}' slot='0x00' function='0x0'/></source></hostdev>`;
  const usb = (product: string, policy = '') =>
    `<hostdev mode='subsystem' type='usb'><source ${policy}><vendor id='0xDEAD'/><product id='${product}'/></source></hostdev>`;
  const card = (type: string, source: string) => `<interface type='${type}'><source ${source}/></interface>`;
  const volume = (name: string) =>
    `<disk type='volume' device='disk'><source pool='nas' volume='${name}'/><target dev='vda'/></disk>`;
  const cases: readonly (readonly [there: string, missing: string, problem: RegExp])[] = [
    [pci('0x01'), pci('0xfe'), /PCI device 0000:fe:00.0 is missing/],
    [usb('0xbeef'), usb('0x0001'), /USB device dead:0001/],
    [usb('0x0001', "startupPolicy='optional'"), usb('0x0001'), /USB device/],
    [volume('b.img'), volume('c.img'), /its disk .*pool\/c\.img is missing/],
    [
      volume('b.img'),
      volume('b.img').replace('nas', 'san'),
      /storage pool san is not active: run 'virsh pool-start san'/,
    ],
    [card('network', "network='lan'"), card('network', "network='dmz'"), /network dmz is not active/],
    [card('bridge', "bridge='br0'"), card('bridge', "bridge='br1'"), /network bridge br1/],
    [card('direct', "dev='eth0'"), card('direct', "dev='eth1'"), /network interface eth1/],
    [`<emulator>${files}/a.img</emulator>`, '<emulator>/no/qemu</emulator>', /emulator \/no\/qemu/],
    [
      `<filesystem type='mount'><source dir='${files}'/></filesystem>`,
      "<filesystem type='mount'><source dir='/no/share'/></filesystem>",
      /shared directory \/no\/share/,
    ],
    [
      "<hostdev type='mdev'><source><address uuid='aaaa-1'/></source></hostdev>",
      "<hostdev type='mdev'><source><address uuid='aaaa-2'/></source></hostdev>",
      /mediated device aaaa-2/,
    ],
  ];
  const requirements = new Requirements(runChild, root);
  for (const [there, missing, problem] of cases) {
    t.same(await requirements.missingFor(domain(there)), [], there);
    const found = await requirements.missingFor(domain(missing));
    t.match(found, [problem], missing);
    t.equal(found.length, 1);
  }
  const firmware = domain('', `<loader type='pflash'>/no/OVMF.fd</loader><nvram>/no/shared/100.fd</nvram>`);
  t.match(await requirements.missingFor(firmware), [/loader \/no\/OVMF.fd/, /directory \/no\/shared with its UEFI/]);
});

t.test('the disks of a VM are known as its node names them', async (t) => {
  const pool = "<poolstate><pool type='dir'><name>nas</name><target><path>/srv/nas</path></target></pool></poolstate>";
  const root = t.testdir({ run: { libvirt: { storage: { 'nas.xml': pool } } } });
  const requirements = new Requirements(runChild, root);
  const { disks } = domain(`
    <disk type='volume' device='disk'><source pool='nas' volume='b.img'/><target dev='vda'/></disk>
    <disk type='volume' device='disk'><source pool='gone' volume='b.img'/><target dev='vdb'/></disk>
    <disk type='block' device='disk'><source dev='/dev/vg/c'/><target dev='vdc'/></disk>`);
  t.same(await Promise.all(disks.map((disk) => requirements.fileOf(disk))), ['/srv/nas/b.img', null, '/dev/vg/c']);
});

t.test('a check knows what QEMU can emulate here', async (t) => {
  const host = `<capabilities><guest><os_type>hvm</os_type><arch name='x86_64'><emulator>/usr/bin/q</emulator>
    <machine maxCpus='255'>pc-q35-7.2</machine><domain type='qemu'/><domain type='kvm'/></arch></guest></capabilities>`;
  const models = "<model usable='yes'>Nehalem</model><model usable='no'>Icelake</model>";
  const answers = {
    supportsCpu: async (xml: string) => !xml.includes('Icelake'),
    capabilities: async () => host,
    domainCapabilities: async () =>
      `<domainCapabilities><cpu><mode name='custom'>${models}</mode></cpu></domainCapabilities>`,
  };
  const cpu = (model: string) => ({ model, xml: `<cpu mode='custom'><model>${model}</model></cpu>` });
  const hardware = { type: 'kvm', arch: 'x86_64', machine: 'pc-q35-7.2', emulator: '', cpu: cpu('Nehalem') };
  const problem = (change: Partial<Hardware>) => new Capabilities(answers).problemWith({ ...hardware, ...change });
  t.equal(await problem({}), null);
  t.match(await problem({ machine: 'pc-q35-9.1' }), /machine type pc-q35-9.1/);
  t.match(await problem({ cpu: cpu('Icelake') }), /features of the model Icelake/);
  t.equal(await problem({ type: 'qemu', cpu: cpu('Icelake') }), null, 'QEMU emulates it');
  t.equal(await problem({ cpu: cpu('Icelake-without-mpx') }), null, 'libvirt does not know whether it is usable');
  t.equal(await problem({ machine: 'pc-q35-9.1', emulator: '/opt/q' }), null, 'another QEMU binary cannot be checked');
  answers.capabilities = async () => host.replace("<domain type='kvm'/>", '');
  t.match(await problem({}), /no KVM/);
  const exact = domain('', "<type arch='x86_64' machine='pc-q35-7.2'>hvm</type>").hardware;
  t.same(exact, { ...hardware, cpu: null });
});
