/** What Holdfast says of a node that cannot use Ceph, and what it must not do while Ceph does not answer. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { CheckReport } from '../../../../src/control/resource-check.js';
import { until } from '../../command.js';
import type { Step } from '../../steps.js';
import { nodeOf, type Vm, Vms } from '../../storage/vms.js';
import type { GuestLab } from '../lab.js';
import { Ceph, type CephUser } from './ceph.js';
import { storageCluster } from './scenario.js';

interface Scene {
  readonly lab: GuestLab;
  readonly ceph: Ceph;
  readonly vms: Vms;
  /** Two VMs in one pool, each with its own user. Both begin on node1. */
  readonly web: Vm;
  readonly db: Vm;
  readonly webUser: CephUser;
  readonly dbUser: CephUser;
}

const rbdModule = '/usr/lib/x86_64-linux-gnu/qemu/block-rbd.so';
/** Half of the wait for the last writes of a VM on hung storage. */
const promptMs = 60_000;
/** Several rounds of the storage monitor, and longer than a failback waits after the start of an agent. */
const watchMs = 75_000;

const checks: readonly (readonly [string, (scene: Scene) => Promise<void>])[] = [
  ['a forced stop on healthy Ceph does not wait for writes in flight', forcedStop],
  ['check names a user that may not blocklist, and the status the lock that it cannot break', cannotBlocklist],
  ['check refuses a node whose secret has no value, and one without qemu-block-extra', notReady],
  ['a wrong key bars its node for the VM of that user only', wrongKey],
  ['while Ceph is down, no VM starts or fails back, even after a restart of the agents', cephDown],
  ['a VM whose node has lost Ceph is not live-migrated for maintenance', hungMigration],
  ['with on-degraded=restart it is killed, and starts elsewhere after a wait that the status explains', hungRestart],
];

export async function cephChecks(lab: GuestLab, step: Step): Promise<void> {
  const ceph = await step('Ceph starts', () => Ceph.start(lab));
  const vms = new Vms(await storageCluster(lab, []));
  try {
    const scene = await step('two VMs with different Ceph users start to write', async () => {
      await vms.checkResets();
      const [webUser, dbUser] = [await ceph.addUser('web'), await ceph.addUser('db')];
      const [web, db] = [await add(vms, ceph, webUser), await add(vms, ceph, dbUser)];
      return { lab, ceph, vms, web, db, webUser, dbUser };
    });
    for (const [sentence, check] of checks) await step(sentence, () => check(scene));
    await step('they are removed; no write was lost, and no node was reset', async () => {
      await vms.remove();
      await vms.checkResets();
    });
  } finally {
    vms.close();
  }
  await ceph.stop();
}

async function forcedStop({ lab, vms, web }: Scene): Promise<void> {
  await vms.change(`/v1/resources/${web.sid}/stop`, { timeoutS: 0 });
  await until('it to be stopped', async () => (await statusOf(lab, web))?.state === 'stopped', promptMs);
  await lab.run(1, 'holdfast', 'start', web.sid);
  await vms.untilSteady();
}

async function cannotBlocklist({ lab, ceph, vms, web }: Scene): Promise<void> {
  const legacy = await add(vms, ceph, await ceph.addUser('legacy', "mon 'allow r' osd 'allow rwx pool=vms'"));
  const isNamed = async (vm: Vm) => JSON.stringify(await checkReport(lab, 1, vm)).includes('profile rbd');
  if (!(await isNamed(legacy))) throw new Error("check does not ask for 'profile rbd'");
  if (await isNamed(web)) throw new Error("check asks for 'profile rbd', although the user has it");
  await crash(lab, legacy);
  await vms.untilStatus('a warning about the lock', async () =>
    (await lab.status(1))?.warnings.some(
      ({ text, remedy }) => text.includes(legacy.sid) && /\block\b/.test(`${text} ${remedy}`),
    ),
  );
  await vms.change(`/v1/resources/${legacy.sid}/stop`, { timeoutS: 0 });
  await vms.remove([legacy]);
}

async function notReady(scene: Scene): Promise<void> {
  const { lab, ceph, web, webUser } = scene;
  await ceph.setSecret(2, webUser, null);
  await lab.run(3, 'mv', rbdModule, '/root');
  await untilRefused(scene, web, 2, /secret.*value/);
  await untilRefused(scene, web, 3, /qemu-block-extra/);
  await ceph.setSecret(2, webUser, webUser.key);
  await lab.run(3, 'mv', '/root/block-rbd.so', rbdModule);
  await untilFit(scene);
}

async function wrongKey(scene: Scene): Promise<void> {
  const { ceph, vms, web, db, webUser, dbUser } = scene;
  await ceph.setSecret(2, dbUser, webUser.key);
  await untilRefused(scene, db, 2, /key|secret/);
  await vms.moveTo(2, [web]);
  await ceph.setSecret(2, dbUser, dbUser.key);
  await untilFit(scene);
}

async function cephDown(scene: Scene): Promise<void> {
  const { lab, vms, web, db } = scene;
  const restartAgents = async () => {
    for (const node of lab.machines) await lab.run(node, 'systemctl', 'restart', 'holdfast');
  };
  await loseCeph(scene, lab.machines);
  await vms.cluster.lab.shell(1, `holdfast rules add node-affinity home --resources ${web.sid} --nodes node3`);
  await crash(lab, db);
  await vms.untilStatus('the waiting start to name the storage', async () =>
    /rbd:|storage/.test((await statusOf(lab, db))?.detail ?? ''),
  );
  await restartAgents();
  await watch(async () => {
    await expectQemu(lab, db, []);
    await expectQemu(lab, web, [nodeOf(web)]);
    if ((await statusOf(lab, web))?.target) throw new Error(`the failback of ${web.sid} has begun`);
  });
  await lab.heal();
  await vms.untilSteady();
  // That ends the ten minutes for which a failback waits after a fault. It shows that only the outage held it up.
  await restartAgents();
  await vms.untilWriting([3], 0, [web]);
  await lab.run(1, 'holdfast', 'rules', 'remove', 'home');
  await vms.untilSteady();
}

/** Leaves the node without Ceph. */
async function hungMigration(scene: Scene): Promise<void> {
  const { lab, vms, web } = scene;
  const node = nodeOf(web);
  await loseCeph(scene, [node]);
  await vms.change(`/v1/nodes/node${node}/maintenance`, { enabled: true });
  await watch(() => expectQemu(lab, web, [node]));
  await vms.change(`/v1/nodes/node${node}/maintenance`, { enabled: false });
}

async function hungRestart({ lab, vms, web }: Scene): Promise<void> {
  const others = lab.othersOf(nodeOf(web));
  await vms.change('/v1/options', { uselessNodes: 'all' });
  await vms.untilStatus('it to be killed', async () => (await qemuNodes(lab, web)).length === 0);
  await vms.untilStatus('the reason for the wait', async () => /writes/.test((await statusOf(lab, web))?.detail ?? ''));
  await vms.untilWriting(others);
  await lab.heal();
  await vms.change('/v1/options', { uselessNodes: 'move' });
  await vms.untilSteady();
}

/** Starts a VM on node1 that is named after its user, and adds it. */
async function add(vms: Vms, ceph: Ceph, user: CephUser): Promise<Vm> {
  const vm = await vms.define(ceph.volumeOf(user), 1);
  await vms.cluster.lab.shell(1, `virsh start ${user.name}; holdfast add ${vm.sid}`);
  await vms.untilSteady();
  return vm;
}

async function crash(lab: GuestLab, vm: Vm): Promise<void> {
  await lab.run(nodeOf(vm), 'sh', '-c', `kill -KILL $(cat /run/libvirt/qemu/${vm.volume.name}.pid)`);
}

async function loseCeph({ lab, vms }: Scene, nodes: readonly number[]): Promise<void> {
  await vms.cluster.cutStorage(nodes);
  await vms.untilStatus('the status to show the outage', async () => {
    const lost = (await lab.status(1))?.lostSupplies ?? [];
    return nodes.every((node) => lost.some((fault) => fault.node === `node${node}`));
  });
}

async function statusOf(lab: GuestLab, vm: Vm) {
  return (await lab.status(1))?.services.find(({ sid }) => sid === vm.sid);
}

async function checkReport(lab: GuestLab, node: number, { sid }: Vm): Promise<CheckReport> {
  const { code, body } = await lab.ask(node, 'POST', '/v1/check', { sid }, promptMs);
  if (code !== 200) throw new Error(`the check of ${sid} on node${node} has failed: ${JSON.stringify(body)}`);
  return body as CheckReport;
}

/** Asks node1, so that the other node has to find and report its fault by itself. */
async function untilRefused({ lab, vms }: Scene, vm: Vm, node: number, cause: RegExp): Promise<void> {
  await vms.untilStatus(`check to refuse ${vm.sid} on node${node} with ${cause}`, async () => {
    const verdict = (await checkReport(lab, 1, vm)).nodes.find((each) => each.node === `node${node}`);
    return verdict?.canRun === false && verdict.findings.some((finding) => cause.test(finding));
  });
}

async function untilFit({ lab, vms }: Scene): Promise<void> {
  for (const vm of vms.all) {
    await vms.untilStatus(`check to allow ${vm.sid} on all nodes`, async () =>
      (await checkReport(lab, 1, vm)).nodes.every(({ canRun }) => canRun),
    );
  }
  await vms.untilSteady();
}

async function qemuNodes(lab: GuestLab, { volume }: Vm): Promise<number[]> {
  const processes = await Promise.all(lab.machines.map((node) => lab.run(node, 'ps', '-eww', '-o', 'args')));
  return lab.machines.filter((_, i) => processes[i]?.includes(`guest=${volume.name},`));
}

/** Rejects unless exactly these nodes have a QEMU for the VM. A migration would start one on its target. */
async function expectQemu(lab: GuestLab, vm: Vm, nodes: readonly number[]): Promise<void> {
  const found = await qemuNodes(lab, vm);
  if (found.join() !== nodes.join()) throw new Error(`${vm.sid} has a QEMU on nodes [${found}] instead of [${nodes}]`);
}

async function watch(check: () => Promise<void>): Promise<void> {
  for (const endMs = performance.now() + watchMs; performance.now() < endMs; await sleep(2_000)) await check();
}
