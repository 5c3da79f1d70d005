import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { Bus } from '../../../../src/host/drivers/dbus/bus.js';
import { DBusError, type Method } from '../../../../src/host/drivers/dbus/messages.js';
import { Preflight } from '../../../../src/host/drivers/libvirt/checks/preflight.js';
import { Requirements } from '../../../../src/host/drivers/libvirt/checks/requirements.js';
import { VmDisks } from '../../../../src/host/drivers/libvirt/disks/vm-disks.js';
import { readDomain } from '../../../../src/host/drivers/libvirt/domain.js';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import { runChild } from '../../../../src/host/os/process.js';
import { Storage } from '../../../../src/host/storage/storage.js';

const domain = (devices: string, more = '') =>
  readDomain(
    `<domain type='kvm'><name>100</name><uuid>11111111-2222-3333-4444-555555555555</uuid><memory unit='MiB'>64</memory>${more}<devices>${devices}</devices></domain>`,
  );

/** @param objects the arguments of the lookups that succeed; null: libvirtd has gone, which looks like a refusal */
function preflight(root: string, objects: readonly string[] | null = []) {
  const call = async (method: Method): Promise<readonly unknown[]> => {
    if (objects !== null && (method.member.startsWith('List') || objects.includes(String(method.body)))) return [[]];
    throw new DBusError('org.libvirt.Error', 'any words', method);
  };
  const libvirt = new Libvirt({ call } as unknown as Bus);
  const requirements = new Requirements(runChild, root);
  const checks = new Preflight(
    libvirt,
    requirements,
    new VmDisks(new Storage(runChild, root), requirements, root),
    root,
  );
  return async (devices: string, more = '') => (await checks.findings(domain(devices, more))).map(({ text }) => text);
}

t.test('a check names the secrets and network filters that libvirt lacks', async (t) => {
  const root = t.testdir();
  const cases = [
    ["<disk type='network'><source><auth><secret type='ceph' uuid='a-1'/></auth></source></disk>", 'a-1', /secret a-1/],
    ["<disk type='network'><auth><secret type='iscsi' usage='san'/></auth></disk>", '3,san', /secret for san/],
    [
      "<disk><source><encryption><secret type='passphrase' uuid='b-2'/></encryption></source></disk>",
      'b-2',
      /secret b-2/,
    ],
    ["<tpm><backend><encryption secret='c-3'/></backend></tpm>", 'c-3', /secret c-3/],
    ["<interface type='user'><filterref filter='no-spam'/></interface>", 'no-spam', /network filter no-spam/],
  ] as const;
  for (const [device, object, problem] of cases) {
    t.same(await preflight(root, [object])(device), []);
    t.match(await preflight(root, ['other'])(device), [problem]);
    await t.rejects(preflight(root, null)(device), 'without an answer, nothing is known to be missing');
  }
});

t.test('a check names a secret that has no value', async (t) => {
  const uuid = '11111111-1111-1111-1111-111111111111';
  const root = t.testdir({ etc: { libvirt: { secrets: { [`${uuid}.xml`]: '<secret/>' } } } });
  const check = () => preflight(root, [uuid])(`<disk><auth><secret uuid='${uuid}'/></auth></disk>`);
  t.match(await check(), [/has no value: run 'virsh secret-set-value'/]);
  writeFileSync(join(root, `etc/libvirt/secrets/${uuid}.base64`), '');
  t.same(await check(), []);
});

t.test('a check compares the tuning of a VM with the node', async (t) => {
  const pages = (count: number) => ({ nr_hugepages: `${count}\n`, nr_overcommit_hugepages: '0\n' });
  const root = t.testdir({
    sys: {
      devices: { system: { cpu: { possible: '0-3\n' }, node: { online: '0\n' } } },
      kernel: { mm: { hugepages: { 'hugepages-2048kB': pages(32), 'hugepages-1048576kB': pages(0) } } },
    },
  });
  const check = (more: string) => preflight(root)('', more);
  const huge = (page = '') => `<memoryBacking><hugepages>${page}</hugepages></memoryBacking>`;
  const cases = [
    ["<vcpu cpuset='0-4,^4'>2</vcpu>", "<vcpu cpuset='0-4'>2</vcpu>", /pinned to CPU 4/],
    ["<cputune><vcpupin cpuset='3'/></cputune>", "<cputune><emulatorpin cpuset='1,12'/></cputune>", /CPU 12/],
    ["<numatune><memory nodeset='0'/></numatune>", "<numatune><memnode nodeset='1'/></numatune>", /NUMA node 1/],
    [huge("<page size='2' unit='M'/>"), huge("<page size='1048576'/>"), /huge pages of 1048576 KiB/],
  ] as const;
  for (const [fits, fails, problem] of cases) {
    t.same(await check(fits), [], fits);
    t.match(await check(fails), [problem], fails);
  }
  t.same(await check(huge()), []);
  writeFileSync(join(root, 'sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages'), '31\n');
  t.same(await check(huge("<page size='2048' nodeset='1'/>")), [], 'only a part of its memory needs them');
  const hooks = join(root, 'etc/libvirt/hooks/qemu.d');
  mkdirSync(hooks, { recursive: true });
  writeFileSync(join(hooks, 'holdfast'), '');
  t.match(await check(huge()), [/needs 64 MiB of huge pages, and this node has 62/]);
  writeFileSync(join(hooks, 'reserve-pages'), '');
  t.same(await check(huge()), [], 'a hook may reserve them at the start');
});

/** The start of a qcow2 image of version 3, with an extension before that of the backing format. */
function overlay(backing: string, format: string): Buffer {
  const header = Buffer.alloc(4_096);
  const words = {
    0: 0x514649fb,
    4: 3,
    12: 512,
    16: backing.length,
    100: 112,
    112: 0x6803f857,
    116: 3,
    128: 0xe2792aca,
  };
  for (const [at, word] of Object.entries({ ...words, 132: format.length })) header.writeUInt32BE(word, Number(at));
  header.write(format, 136);
  header.write(backing, 512);
  return header;
}

t.test('a check finds backing files and ROM files that are missing', async (t) => {
  const root = t.testdir({
    'top.img': overlay('middle.img', 'qcow2'),
    'middle.img': overlay('/no/base.img', 'raw'),
    'on-raw.img': overlay('middle.img', 'raw'),
    'on-nbd.img': overlay('nbd://nas/base', 'raw'),
    'loop.img': overlay('loop.img', 'qcow2'),
  });
  const check = preflight(root);
  const disk = (name: string, format: string, more = '') =>
    check(`<disk type='file'><driver type='${format}'/><source file='${root}/${name}'/>${more}</disk>`);
  const listed = (file: string) => `<backingStore><format type='qcow2'/><source file='${file}'/></backingStore>`;
  t.match(await disk('top.img', 'qcow2'), [/backing file \/no\/base.img of its disk is missing/]);
  t.match(await disk('on-raw.img', 'qcow2', listed('/no/listed.img')), [/backing file \/no\/listed.img/]);
  t.match(await disk('on-raw.img', 'qcow2', listed(`${root}/middle.img`)), [/backing file \/no\/base.img/]);
  t.same(await disk('top.img', 'raw'), [], 'the guest has written that header');
  t.same(await disk('top.img', 'qcow2', '<backingStore/>'), []);
  for (const name of ['on-raw.img', 'on-nbd.img', 'loop.img']) t.same(await disk(name, 'qcow2'), [], name);
  t.same(await check(`<interface type='user'><rom file='${root}/top.img'/></interface>`), []);
  t.match(await check("<hostdev type='pci'><rom file='/no/gpu.rom'/></hostdev>"), [/ROM file \/no\/gpu.rom/]);
});

t.test('a VM is reported as unmigratable only if libvirt would refuse the migration', async (t) => {
  const invtsc = "<cpu><feature policy='require' name='invtsc'/></cpu>";
  const cases = [
    [domain("<hostdev type='usb'/>"), domain("<hostdev type='pci'/>"), /host device/],
    [
      domain("<interface type='hostdev'><teaming type='transient'/></interface>"),
      domain("<interface type='hostdev'/>"),
      /host NIC/,
    ],
    [domain("<shmem role='master'/>"), domain('<shmem/>'), /shares memory/],
    [domain("<disk type='file'/>"), domain("<disk type='file'><transient/></disk>"), /transient/],
    [domain('', `${invtsc}<clock><timer name='tsc' frequency='2000000000'/></clock>`), domain('', invtsc), /invtsc/],
    [domain('', invtsc.replace('require', 'disable')), domain('', invtsc), /invtsc/],
  ] as const;
  for (const [migrates, stays, why] of cases) {
    t.equal(migrates.immovable, null);
    t.match(stays.immovable, why);
  }
});
