/** A seeded administrator who uses virsh as if Holdfast were not there, while nodes and agents come and go. */

import { Random } from '../../../../src/sim/world/time.js';
import { messageOf } from '../../command.js';
import { commands, faults, type Step } from './actions.js';
import { settle, type Vm } from './checker.js';
import { diskXml, factsOf, type Hosts, mediumDrive } from './hosts.js';
import { realCommands } from './real-actions.js';

/** Both Debian 12 and 13 have these. libvirt 11 adds devices to the second that libvirt 9 refuses. */
const machineTypes = ['pc-i440fx-7.2', 'pc-q35-7.2', 'pc-q35-7.2'];

const severalCores = "<vcpu>2</vcpu><cpu mode='host-model'><topology sockets='1' cores='2' threads='1'/></cpu>";

/** How often each action was carried out, by its name. Commands that libvirt has refused do not count. */
export type Tally = Map<string, number>;

/** @throws at the first step after which something does not hold */
export async function administer(
  hosts: Hosts,
  seed: number,
  steps: number,
  tell: (line: string) => void,
): Promise<Tally> {
  const random = new Random(seed);
  const vms: Vm[] = [];
  for (const [at, machineType] of machineTypes.entries()) vms.push(await addVm(hosts, at + 1, machineType));
  await settle(hosts, vms);
  const tally: Tally = new Map();
  for (let number = 1; number <= steps; number++) {
    const done: string[] = [];
    const note = (name: string, text: string, isDone = true): void => {
      if (isDone) tally.set(name, (tally.get(name) ?? 0) + 1);
      done.push(`${name} ${text}${isDone ? '' : ' (refused)'}`);
    };
    const startMs = hosts.nowMs();
    try {
      await takeStep({ hosts, random, number, vms }, note);
      await settle(hosts, vms);
    } catch (error) {
      throw new Error(`seed ${seed}, step ${number} (${done.join(', then ')}): ${messageOf(error)}`, { cause: error });
    }
    tell(
      `${String(number).padStart(4)} ${((hosts.nowMs() - startMs) / 1_000).toFixed(1).padStart(5)} s  ${done.join(', then ')}`,
    );
  }
  return tally;
}

/** A command, a fault, or both at once in either order. */
async function takeStep(
  given: Pick<Step, 'hosts' | 'random' | 'number' | 'vms'>,
  note: (name: string, text: string, isDone?: boolean) => void,
): Promise<void> {
  const { hosts, random, vms } = given;
  const known = [...commands, ...(hosts.real ? realCommands(hosts.real) : [])];
  const [command, fault] = [chosen(random, known, weightOf), chosen(random, faults, weightOf)];
  const stopped = command.needsStopped && vms.find(({ isWanted }) => !isWanted);
  const withSnapshot = command.needsSnapshot && random.pick(vms.filter(hasSnapshot));
  const vm = stopped ?? withSnapshot ?? chosen(random, vms, () => 1);
  const other = chosen(random, hosts.nodes, (node) => (node === vm.owner ? 0 : 1));
  const orders = [
    'command',
    'command',
    'command',
    'command',
    'fault',
    'fault',
    'command first',
    'fault first',
  ] as const;
  const order = command.isAlone ? 'command' : chosen(random, orders, () => 1);
  const step = { ...given, vm, other, order } as const;
  const [commandNode, faultNode] = [random.chance(0.9) ? vm.owner : other, random.chance(0.7) ? vm.owner : other];
  const runCommand = async (): Promise<void> => {
    const text = `of ${vm.sid} on node${commandNode} (other: node${other})`;
    const isDone = await command.run(step, commandNode).catch((error: unknown) => {
      note(command.name, text);
      throw error;
    });
    note(command.name, text, isDone);
  };
  if (order === 'command' || order === 'command first') await runCommand();
  if (order === 'command') return;
  note(fault.name, `on node${faultNode} (${vm.sid} on node${vm.owner}, other: node${other})`);
  const end = await fault.begin(step, faultNode);
  if (order === 'fault first') {
    await hosts.sleep(random.int(0, 1_000));
    await runCommand();
  }
  await end?.();
}

async function addVm(hosts: Hosts, number: number, machineType: string): Promise<Vm> {
  const name = `admin${number}`;
  const sid = `vm:${name}`;
  const disks = [await hosts.createDisk(`${name}a`), await hosts.createDisk(`${name}b`)] as const;
  const uuid = `0000000${number}-0000-4000-8000-000000000000`;
  // A disk can be attached only to a free port.
  const models = machineType.includes('q35') ? ['pcie-root', ...Array.from({ length: 4 }, () => 'pcie-root-port')] : [];
  const ports = models.map((model) => `<controller type='pci' model='${model}'/>`).join('');
  const bus = machineType.includes('q35') ? 'sata' : 'ide';
  const drive = `<disk type='file' device='cdrom'><driver name='qemu' type='raw'/><target dev='${mediumDrive}' bus='${bus}'/></disk>`;
  // The QEMU of Debian 13 gives it features that Debian 12 lacks.
  const cpu = hosts.real && number === machineTypes.length ? severalCores : '';
  const devices = (number === 2 && (await hosts.real?.createDevices(`${name}d`))) || '';
  const xml = `<domain type='qemu'><name>${name}</name><uuid>${uuid}</uuid><memory>32768</memory>
    <os><type arch='x86_64' machine='${machineType}'>hvm</type></os><features><acpi/></features>${cpu}
    <devices>${ports}<memballoon model='none'/>${diskXml(disks[0], 'vda')}${hosts.real ? drive : ''}${devices}</devices></domain>`;
  // The first VM is defined everywhere, as under other cluster managers.
  const owner = hosts.nodes[(number - 1) % hosts.nodes.length] ?? 1;
  for (const node of number === 1 ? hosts.nodes : [owner]) await hosts.define(node, xml);
  if (!(await hosts.change(owner, '/v1/resources', { sid }))) throw new Error(`${sid} cannot be added`);
  const accepted = factsOf(xml);
  return {
    sid,
    disks,
    uuids: [uuid],
    history: [],
    accepted,
    edit: null,
    isWanted: true,
    owner,
    isUndefined: false,
    liveKiB: null,
    snapshots: [],
    backupSeries: 0,
  };
}

function hasSnapshot({ snapshots }: Vm): boolean {
  return snapshots.some(({ exists }) => exists);
}

function weightOf({ weight }: { readonly weight: number }): number {
  return weight;
}

function chosen<Item>(random: Random, items: readonly Item[], weigh: (item: Item) => number): Item {
  const item = random.pick(items.flatMap((each) => Array.from({ length: weigh(each) }, () => each)));
  if (item === undefined) throw new Error('there is nothing to choose from');
  return item;
}
