/** The faults of the scenario `drbd`. Before each, both clients write on one server, and the replicas are in sync. */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ReplicaState } from '../../../../src/core/state/drbd.js';
import { eventually, type HostLab } from '../lab.js';
import { bases, type Clients, witness } from './clients.js';
import { servers } from './guide.js';

export interface Scene {
  readonly lab: HostLab;
  readonly clients: Clients;
  readonly primary: number;
  readonly standby: number;
}

export interface Fault {
  readonly name: string;
  readonly sentence: string;
  /** How often each client is restarted. */
  readonly restarts: number;
  /** The servers that reboot. */
  readonly reboots: readonly ('primary' | 'standby')[];
  /** DRBD reports one, which the operator resolves. */
  readonly isSplitBrain?: true;
  readonly course: (scene: Scene) => Promise<void>;
}

export const replicationNic = 3;
/** A start that was wrongly decided would have happened by then. */
const patientMs = 15_000;

export const faults: readonly Fault[] = [
  {
    name: 'move',
    sentence: 'both move to the other server',
    restarts: 1,
    reboots: [],
    course: ({ clients, standby }) => clients.moveTo(standby),
  },
  {
    name: 'agent-restart',
    sentence: 'the replication link is cut, and the agent restarts while the handler waits for it',
    restarts: 0,
    reboots: [],
    course: agentRestart,
  },
  {
    name: 'standby-loss',
    sentence: 'the standby loses power',
    restarts: 0,
    reboots: ['standby'],
    course: async (scene) => {
      await scene.lab.powerOff(scene.standby);
      await untilReplicas(scene, scene.standby, ['stale']);
      await scene.clients.untilWriting([scene.primary]);
    },
  },
  {
    name: 'primary-loss',
    sentence: 'the primary loses power',
    restarts: 1,
    reboots: ['primary'],
    course: ({ lab, clients, primary, standby }) => lab.powerOff(primary).then(() => clients.untilWriting([standby])),
  },
  {
    name: 'isolation',
    sentence: 'the primary loses all links',
    restarts: 1,
    reboots: ['primary'],
    course: ({ lab, clients, primary, standby }) =>
      lab.cut(primary, [standby, witness]).then(() => clients.untilWriting([standby])),
  },
  {
    name: 'cut-then-loss',
    sentence: 'the replication link is cut, and then the primary loses power',
    restarts: 1,
    reboots: ['primary'],
    course: cutThenLoss,
  },
  {
    name: 'disk-then-power-cut',
    sentence: "the standby's disk fails, both lose power, and the standby boots first",
    restarts: 1,
    reboots: ['primary', 'standby'],
    course: diskThenPowerCut,
  },
  {
    name: 'rolling-reboot',
    sentence: 'each server in turn enters maintenance and reboots',
    restarts: 2,
    reboots: ['primary', 'standby'],
    course: rollingReboot,
  },
  {
    name: 'accept',
    sentence: 'both lose power, only the standby returns, and an operator accepts its replicas',
    restarts: 1,
    reboots: ['primary', 'standby'],
    isSplitBrain: true,
    course: accept,
  },
];

export const drbdFaultNames = faults.map(({ name }) => name);

async function untilReplicas({ clients }: Scene, node: number, states: readonly ReplicaState[]): Promise<void> {
  await eventually(`the replicas on node${node} to be ${states.join(' or ')}`, async () => {
    const replicas = (await clients.status()).drbd?.flatMap((each) => each.replicas) ?? [];
    return (
      replicas.filter((each) => each.node === `node${node}` && states.includes(each.state)).length === bases.length
    );
  });
}

/** The primary is proved dead, the standby is up, and still nothing starts. The status names the way out. */
async function staysDown({ lab, clients, standby }: Scene): Promise<void> {
  await eventually('the failover to be due', async () => {
    const { services, warnings } = await clients.status();
    const isOffered = (sid: string) => warnings.some(({ remedy }) => remedy?.includes(`accept ${sid} node${standby}`));
    return bases.every((sid) => isOffered(sid) && services.find((each) => each.sid === sid)?.state === 'recovery');
  });
  await sleep(patientMs);
  assert.doesNotMatch(await lab.shell(standby, 'cat /proc/drbd'), /ro:Primary/);
}

async function agentRestart(scene: Scene): Promise<void> {
  const { lab, clients, primary, standby } = scene;
  // An emulated host that also runs a VM and two handlers needs longer to start an agent than the default bound allows.
  await setFenceBound(lab, 200);
  await lab.shell(primary, 'rm /run/holdfast/holdfast.sock');
  await lab.cut(primary, [standby], replicationNic);
  await eventually('the status to show frozen I/O', async () => {
    const { drbd = [] } = await clients.status();
    return drbd.every(({ replicas }) => replicas.some(({ isFrozen }) => isFrozen));
  });
  await lab.shell(primary, "pgrep -f '^/bin/sh /usr/lib/holdfast/drbd-fence-peer'; systemctl restart holdfast");
  await untilReplicas(scene, standby, ['stale']);
  await clients.untilWriting([primary]);
  await setFenceBound(lab, 60);
}

export async function setFenceBound(lab: HostLab, seconds: number): Promise<void> {
  await lab.shell(witness, `holdfast options fence-bound=${seconds}`);
  for (const node of servers)
    await eventually(`node${node} to use a fence bound of ${seconds} s`, () => lab.succeeds(node, 'holdfast timing'));
}

async function cutThenLoss(scene: Scene): Promise<void> {
  const { lab, clients, primary, standby } = scene;
  await lab.cut(primary, [standby], replicationNic);
  await untilReplicas(scene, standby, ['stale']);
  await clients.untilWriting([primary]);
  await lab.powerOff(primary);
  await staysDown(scene);
  assert.match(await lab.shell(standby, 'drbdadm dstate web'), /^UpToDate/);
  assert(!(await lab.succeeds(standby, 'drbdadm primary web')), 'the handler has let an operator promote the standby');
  await lab.boot(primary);
  await clients.untilWriting([primary]);
}

/** The primary's agent is frozen, so that the log still lists the standby, and only DRBD's verdict keeps it out. */
async function diskThenPowerCut(scene: Scene): Promise<void> {
  const { lab, clients, primary, standby } = scene;
  await lab.shell(primary, 'systemctl kill --kill-whom main --signal STOP holdfast');
  await lab.shell(standby, 'dmsetup wipe_table --force --nolockfs vg0-web vg0-db');
  await clients.untilWriting([primary]);
  await Promise.all([primary, standby].map((node) => lab.powerOff(node)));
  await lab.boot(standby);
  await untilReplicas(scene, standby, ['unconfirmed']);
  await staysDown(scene);
}

async function accept(scene: Scene): Promise<void> {
  const { lab, clients, primary, standby } = scene;
  await Promise.all([primary, standby].map((node) => lab.powerOff(node)));
  await lab.boot(standby);
  await staysDown(scene);
  for (const sid of bases) await lab.shell(standby, `holdfast drbd accept ${sid} node${standby} --yes`);
  await clients.untilWriting([standby]);
  await lab.boot(primary);
  await eventually('DRBD to refuse the old primary', async () => {
    const replicas = (await clients.status()).drbd?.flatMap((each) => each.replicas) ?? [];
    return replicas.length > 0 && replicas.every(({ connection }) => connection === 'StandAlone');
  });
  await lab.shell(primary, 'drbdadm connect --discard-my-data web db');
  await lab.shell(standby, 'drbdadm connect web db');
}

async function rollingReboot({ lab, primary, standby }: Scene): Promise<void> {
  for (const node of [primary, standby]) {
    await lab.shell(witness, `holdfast maintenance enable node${node} --wait`);
    await lab.reboot(node);
    await lab.boot(node);
    await lab.shell(witness, `holdfast maintenance disable node${node} --wait`);
  }
}
