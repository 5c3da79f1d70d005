/** VMs keep the content of their emulated TPMs in every kind of move, and nothing reveals it. */

import { randomBytes, randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { deflateSync } from 'node:zlib';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

/** A change that is this old must survive a power loss, on a busy host too. */
const storedMs = 6_000;
const secretUuid = randomUUID();

export async function tpm(lab: GuestLab, step: Step): Promise<void> {
  const plain = new TpmVm(lab, 'tpm2', '2.0');
  const vms = [
    plain,
    new TpmVm(lab, 'sealed', '2.0', `<encryption secret='${secretUuid}'/>`),
    new TpmVm(lab, 'tpm1', '1.2'),
  ];
  const each = (work: (vm: TpmVm) => Promise<unknown>) => Promise.all(vms.map(work));
  const stepOfEach = (text: string, work: (vm: TpmVm) => Promise<unknown>) => step(text, () => each(work));
  await defineSecret(lab);
  await stepOfEach('guests use a TPM 2.0, an encrypted one and a TPM 1.2 on node1', (vm) => vm.install(1));
  await stepOfEach('they are added, and first start on node2', async (vm) => {
    await vm.holdfast('add', '--node', 'node2');
    await vm.expectOn(2);
  });
  await stepOfEach('a relocation brings the last change to node1, which has an older state', async (vm) => {
    await vm.change();
    await vm.holdfast('relocate', 'node1');
    await vm.expectOn(1);
  });
  await stepOfEach('they migrate live to node3', async (vm) => {
    await vm.change();
    await vm.holdfast('migrate', 'node3');
    await vm.expectOn(3);
  });
  await step(`node3 loses its power ${storedMs / 1_000} s after a change, which survives`, async () => {
    // The others depend on what swtpm has written when they arrived.
    await plain.change();
    await sleep(storedMs);
    await lab.powerOff(3);
    await each((vm) => vm.expectOn(1, 2));
    await lab.boot(3);
    await lab.untilWhole(patienceMs);
  });
  await step('no export, report, answer, journal or public file has the state', () => expectNoLeak(lab, plain));
  await step('they stop, an edited export is applied, and they start on node3', async () => {
    await each((vm) => vm.changeAndPark(3));
    const exported = await lab.run(1, 'holdfast', 'export');
    writeFileSync(lab.shared('tpm.toml'), exported.replaceAll('<acpi/>', '<acpi/><pae/>'));
    await lab.run(1, 'holdfast', 'apply', '/shared/tpm.toml', '--yes');
    await each((vm) => vm.holdfast('start'));
    await each((vm) => vm.expectOn(3));
  });
  await stepOfEach('they stop, move to node2 and are removed, and virsh starts them there', async (vm) => {
    await vm.changeAndPark(2);
    await vm.holdfast('remove');
    const isGone = async () => (await lab.status(2))?.services.every(({ sid }) => sid !== vm.sid) === true;
    await until(`${vm.sid} to be removed`, isGone, patienceMs);
    await lab.run(2, 'virsh', 'start', vm.name);
    await vm.expectContent(2);
    await lab.run(2, 'virsh', `destroy ${vm.name}; undefine ${vm.name}`);
  });
}

async function defineSecret(lab: GuestLab): Promise<void> {
  const xml = `<secret private='yes'><uuid>${secretUuid}</uuid><usage type='vtpm'><name>lab</name></usage></secret>`;
  writeFileSync(lab.shared('tpm-secret.xml'), xml);
  writeFileSync(lab.shared('tpm-secret'), randomBytes(24).toString('base64'));
  const commands = `secret-define /shared/tpm-secret.xml; secret-set-value ${secretUuid} --file /shared/tpm-secret`;
  for (const node of lab.machines) await lab.run(node, 'virsh', commands);
}

async function expectNoLeak(lab: GuestLab, { node, uuid, sid }: TpmVm): Promise<void> {
  const sh = (script: string) => lab.shell(node, script);
  const isStored = async (): Promise<boolean> => {
    const bytes = readFileSync(lab.inside(node, `/var/lib/libvirt/swtpm/${uuid}/tpm2/tpm2-00.permall`));
    const samples = [deflateSync(bytes), bytes].map((form) => form.toString('base64').slice(600, 900));
    writeFileSync(lab.shared('tpm-samples'), samples.join('\n'));
    return (await sh('grep -rlFf /shared/tpm-samples /var/lib/holdfast || :')) !== '';
  };
  // This also shows that the search can find it.
  await until('the store to have the state', isStored, patienceMs);
  const leaks = await sh(`cd "$(mktemp -d)"
holdfast export --secrets secrets >export; holdfast report report.tar.gz >said 2>&1; tar -xf report.tar.gz
for words in status config decisions 'explain ${sid}' 'config ${sid} --definition'; do holdfast $words --json; done >answers
journalctl --all --output export >journal
grep -rlFf /shared/tpm-samples . || :
find /var/lib/holdfast/definitions /var/lib/libvirt/swtpm -name '*.permall' -perm /044
find $(grep -rlFf /shared/tpm-samples /var/lib/holdfast) -perm /044`);
  if (leaks !== '') throw new Error(`these files reveal the TPM state of ${sid}:\n${leaks}`);
}

// --- TPM commands, in hexadecimal (TPM 2.0 Library, part 3; TPM 1.2 Main, part 3)

const owner = '40000001';
const nvIndex = '01500020';
const emptyPassword = '00000009 40000009 0000 00 0000';
/** 16 bytes that the owner may read and write. */
const nvDefine = command('8002', `0000012a ${owner} ${emptyPassword} 0000 000e ${nvIndex} 000b 02020002 0000 0010`);
const nvRead = command('8002', `0000014e ${owner} ${nvIndex} ${emptyPassword} 0010 0000`);
const nvWrite = (data: string) => command('8002', `00000137 ${owner} ${nvIndex} ${emptyPassword} 0010 ${data} 0000`);
/** A TPM 1.2 without an owner accepts no data, so it is recognized by its endorsement key. */
const readPubek = command('00c1', `0000007c ${'00'.repeat(20)}`);

function command(tag: string, fields: string): string {
  const body = fields.replaceAll(' ', '');
  return tag + (6 + body.length / 2).toString(16).padStart(8, '0') + body;
}

/** The small VM with a TPM, and a shell on its serial port. */
class TpmVm {
  readonly name: string;
  readonly sid: string;
  readonly uuid = randomUUID();
  node = 0;
  readonly #lab: GuestLab;
  readonly #version: string;
  readonly #encryption: string;
  readonly #socket: string;
  #content = '';

  constructor(lab: GuestLab, name: string, version: '1.2' | '2.0', encryption = '') {
    this.name = name;
    this.sid = `vm:${name}`;
    this.#lab = lab;
    this.#version = version;
    this.#encryption = encryption;
    this.#socket = `/var/lib/libvirt/qemu/${name}.sock`;
  }

  holdfast(verb: string, ...args: readonly string[]): Promise<string> {
    return this.#lab.run(1, 'holdfast', verb, this.sid, ...args);
  }

  async install(node: number): Promise<void> {
    this.node = node;
    writeFileSync(this.#lab.shared(`${this.name}.xml`), this.#xml());
    await this.#lab.run(node, 'virsh', 'define', `/shared/${this.name}.xml`);
    await this.#lab.run(node, 'virsh', 'start', this.name);
    this.#content = await this.#send(this.#version === '1.2' ? readPubek : nvDefine);
    await this.change();
    await this.#lab.run(node, 'virsh', 'destroy', this.name);
  }

  async change(): Promise<void> {
    if (this.#version === '1.2') return;
    this.#content = randomBytes(16).toString('hex');
    await this.#send(nvWrite(this.#content));
  }

  /** Stops it right after a change, and gives it another owner. */
  async changeAndPark(node: number): Promise<void> {
    await this.change();
    await this.holdfast('stop');
    const isStopped = async () =>
      (await this.#lab.status(1))?.services.find(({ sid }) => sid === this.sid)?.state === 'stopped';
    await until(`${this.sid} to stop`, isStopped, patienceMs);
    await this.holdfast('migrate', `node${node}`);
    const isDefined = async () => (await this.#lab.run(node, 'virsh', 'list', '--all', '--uuid')).includes(this.uuid);
    await until(`node${node} to define ${this.sid}`, isDefined, patienceMs);
  }

  async expectOn(...nodes: readonly number[]): Promise<void> {
    const runs = async (): Promise<boolean> => {
      this.node = (await this.#lab.runsOn(this.sid, nodes)) ?? 0;
      return nodes.includes(this.node);
    };
    await until(`${this.sid} to run`, runs, patienceMs);
    await this.expectContent(this.node);
  }

  async expectContent(node: number): Promise<void> {
    this.node = node;
    const found = await this.#send(this.#version === '1.2' ? readPubek : nvRead);
    if (!found.includes(this.#content))
      throw new Error(`the TPM of ${this.sid} on node${node} has ${found} instead of ${this.#content}`);
  }

  /** Has the guest send a command to its TPM, and returns the response after its header. */
  async #send(hex: string): Promise<string> {
    const serial = connect(this.#lab.inside(this.node, this.#socket));
    let said = '';
    for (const event of ['data', 'error']) {
      serial.on(event, (text) => {
        said += text;
      });
    }
    try {
      const hasShell = async (): Promise<boolean> => {
        serial.write('\necho ready=$?\n');
        await sleep(500);
        return /ready=\d/.test(said);
      };
      await until(`${this.sid} to boot`, hasShell, patienceMs);
      said = '';
      const exchange = `echo ${hex} | busybox xxd -r -p >&3; busybox dd bs=4096 count=1 status=none <&3 | busybox xxd -p`;
      serial.write(`echo reply=$({ ${exchange}; } 3<>/dev/tpm0 | busybox tr -d '\\n').\n`);
      await until(`the TPM of ${this.sid} to answer`, () => /reply=\w*\./.test(said), patienceMs);
    } finally {
      serial.destroy();
    }
    const response = /reply=\w{12}0{8}(\w*)\./.exec(said)?.[1];
    if (response === undefined) throw new Error(`the TPM of ${this.sid} on node${this.node} has failed:\n${said}`);
    return response;
  }

  /** With SeaBIOS and a TPM, QEMU 7.2 loads the initrd over the ACPI tables. */
  #xml(): string {
    const init = 'busybox mount -t devtmpfs dev /dev; /init >/dev/null &amp; while :; do busybox sh; done';
    return `<domain type='qemu'>
  <name>${this.name}</name>
  <uuid>${this.uuid}</uuid>
  <memory unit='MiB'>96</memory>
  <os>
    <type arch='x86_64'>hvm</type>
    <loader type='rom'>/usr/share/qemu/qboot.rom</loader>
    <kernel>/srv/guests/vmlinux</kernel>
    <initrd>/srv/guests/initrd</initrd>
    <cmdline>console=ttyS0 quiet no_timer_check rdinit=/bin/busybox -- sh -c "${init}"</cmdline>
  </os>
  <features><acpi/></features>
  <devices>
    <serial type='unix'><source mode='bind' path='${this.#socket}'/></serial>
    <tpm model='tpm-tis'><backend type='emulator' version='${this.#version}'>${this.#encryption}</backend></tpm>
    <memballoon model='none'/>
  </devices>
</domain>
`;
  }
}
