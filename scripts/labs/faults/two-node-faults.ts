/** The faults for clusters of two servers, with a witness or a quorum device, and what must follow each. */

import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { addBmc } from './power-faults.js';
import { placeOn } from './run.js';
import { type Limit, partnerOf, type Server, type Setup, seconds, servers, type TwoNodeRun } from './two-node-run.js';

export interface TwoNodeFault {
  readonly name: string;
  readonly note: string;
  /** The server that runs the resource before the fault. */
  readonly busy: Server;
  /** Absent: both setups. */
  readonly only?: Setup;
  /** More settings of `scripts/lab`. */
  readonly settings?: Readonly<Record<string, string>>;
  /** One of these may be reset by its watchdog, once. Any other reset is a failure. */
  readonly mayReset?: readonly Server[];
  readonly course: (run: TwoNodeRun) => Promise<void>;
}

/** A node whose lease is not renewed has been reset after this time. */
const pastBoundMs = 65_000;
/** The limit for a start after a boot, in seconds. The other server may have to be fenced first. */
const afterBootS = 150;
const rejoinMs = 180_000;
const validationMs = 300_000;

/** With a witness, the aim is 62 s. The start of the resource takes up to one more. */
const failover = (run: TwoNodeRun) => run.either<Limit>({ witness: 63, device: 'failover' });
const newView: Limit = 'new view after a loss';

async function expectFailover(run: TwoNodeRun, survivor: Server, limit: Limit = failover(run)): Promise<void> {
  await Promise.all([run.awaitStart(limit, survivor), run.awaitChange(survivor, newView), run.awaitQuorum(survivor)]);
}

/** Cuts the power of node2, and waits until node1 makes decisions without it. */
async function losePartner(run: TwoNodeRun): Promise<void> {
  await run.inject('power-off', 2);
  await run.awaitChange(1, newView);
}

/** Expects that node1 outlives its lease with its resource, and still accepts changes. */
async function expectNoHarm(run: TwoNodeRun): Promise<void> {
  await Promise.all([sleep(5_000).then(() => run.awaitChange(1, 60)), sleep(pastBoundMs)]);
  run.expectUndisturbed();
  await run.lab.change(1, '/v1/resources', { sid: 'ocf:later', agent: 'ocf:heartbeat:Dummy', state: 'disabled' });
}

/** Edits corosync.conf on the nodes that are on while node2 is off, and reloads it. */
async function reconfigure(run: TwoNodeRun, edit: (text: string) => string): Promise<void> {
  for (const node of run.lab.othersOf(2)) {
    const path = run.lab.path(node, 'corosync.conf');
    const text = readFileSync(path, 'utf8');
    if (edit(text) === text) throw new Error(`the edit does not change ${path}`);
    writeFileSync(path, edit(text));
  }
  await run.next('in', 1, 'corosync-cfgtool', '-R');
}

async function validateBmc(run: TwoNodeRun, node: Server): Promise<void> {
  for (const each of servers) await addBmc(run.lab, each);
  const fromMs = run.nowMs();
  const command = ['cli', partnerOf(node), 'fence', 'validate', `node${node}`, '--yes'];
  const { code, out, err } = await run.lab.tryWithin(validationMs, ...command);
  if (code !== 0) throw new Error(`the validation of node${node} ended with ${code}: ${out} ${err}`);
  run.notes.push(`validated in ${seconds(run.nowMs() - fromMs)} s`);
  await run.lab.untilWhole(rejoinMs);
}

function powerLoss(node: Server): TwoNodeFault {
  return {
    name: `power-loss-${node}`,
    note: `node${node} runs the resource and loses power`,
    busy: node,
    course: async (run) => {
      await run.inject('power-off', node);
      await expectFailover(run, partnerOf(node));
    },
  };
}

function cutWithDisk(node: Server): TwoNodeFault {
  return {
    name: `disk-cut-${node}`,
    note: `with a heartbeat disk, node${node} runs the resource and is isolated; it hands over without a reset`,
    busy: node,
    settings: { PULSE_DISK: '1' },
    course: async (run) => {
      await run.inject('cut', node);
      await Promise.all([expectFailover(run, partnerOf(node)), sleep(pastBoundMs)]);
    },
  };
}

/** The longest come first, so that the clusters end at about the same time. */
export const twoNodeFaults: readonly TwoNodeFault[] = [
  {
    name: 'all-off-one-on',
    note: 'all nodes lose power and node1 boots; nothing starts until force-quorum, then the others rejoin',
    busy: 2,
    course: async (run) => {
      const { lab } = run;
      await run.inject('power-off', ...lab.machines);
      await lab.run('boot', 1);
      await sleep(run.either({ witness: pastBoundMs, device: 2 * pastBoundMs }));
      run.expect(!run.isRunning(), 'the resource started without force-quorum');
      const { out } = await lab.try('cli', 1, 'status');
      run.expect(out.includes('holdfast force-quorum'), `the status does not name holdfast force-quorum:\n${out}`);
      await run.next('cli', 1, 'force-quorum', '--yes');
      await Promise.all([run.awaitStart(afterBootS, 1), run.awaitChange(1, afterBootS)]);
      await lab.run('boot', ...lab.machines.slice(1));
      await lab.untilWhole(rejoinMs);
      await sleep(15_000);
      run.expect(run.isRunning(), 'the resource does not run after the others have rejoined');
    },
  },
  {
    name: 'bmc-cut',
    note: 'the BMC of node2 is validated; then node2 runs the resource, is isolated and is powered off',
    busy: 1,
    settings: { BMC: '1' },
    // With a quorum device, its lease ends before node1 may use the BMC.
    mayReset: [2],
    course: async (run) => {
      await validateBmc(run, 2);
      await placeOn(run.lab, 2);
      await run.inject('cut', 2);
      // With a witness, the aim is 11 s. The start of the resource takes up to one more.
      await expectFailover(run, 1, run.either<Limit>({ witness: 12, device: 'fence device: takeover' }));
    },
  },
  {
    name: 'bmc-validate',
    note: 'the BMC of node1 is validated while node2 runs the resource',
    busy: 2,
    settings: { BMC: '1' },
    course: async (run) => {
      await run.inject('status');
      await validateBmc(run, 1);
      run.expectUndisturbed();
    },
  },
  {
    name: 'survivor-reboots',
    note: 'node2 is off, and node1 reboots cleanly; times count from the reboot',
    busy: 1,
    course: async (run) => {
      await losePartner(run);
      await run.next('reboot', 1);
      await Promise.all([run.awaitStart(afterBootS, 1), run.awaitChange(1, afterBootS)]);
    },
  },
  {
    name: 'third-vote-restarts',
    note: 'node2 is off, and the witness or qnetd is off for 3 s; times count from its return',
    busy: 1,
    course: async (run) => {
      await losePartner(run);
      await run.next(...run.thirdVote('off'));
      await sleep(3_000);
      await run.next(...run.thirdVote('on'));
      await expectNoHarm(run);
    },
  },
  {
    name: 'timeout-changed',
    note: 'node2 is off, and sync_timeout (with a witness: token) is changed and reloaded',
    busy: 1,
    course: async (run) => {
      await losePartner(run);
      const [from, to] = run.either<readonly [string, string]>({
        witness: ['token: 3000', 'token: 2000'],
        device: ['model: net', 'model: net\n    sync_timeout: 20000'],
      });
      await reconfigure(run, (text) => text.replace(from, to));
      await expectNoHarm(run);
    },
  },
  {
    name: 'dead-node-removed',
    note: 'node2 is off, and is removed from corosync.conf, which is reloaded',
    busy: 1,
    only: 'device',
    course: async (run) => {
      await losePartner(run);
      await reconfigure(run, (text) => text.replace(/ {2}node \{\n {4}nodeid: 2\n[^}]*\}\n/, ''));
      await expectNoHarm(run);
    },
  },
  {
    name: 'disk-network-off',
    note: 'with a heartbeat disk, the whole network is off for 120 s; times count from its return',
    busy: 2,
    settings: { PULSE_DISK: '1' },
    course: async (run) => {
      await run.inject('partition', ...run.lab.machines, 'c');
      await sleep(120_000);
      await run.next('heal');
      await run.awaitChange(1, 60);
      await run.lab.untilWhole(rejoinMs);
      run.expectUndisturbed();
    },
  },
  {
    name: 'idle-disk-full',
    note: 'the disk of idle node2 is full, and its agent is restarted',
    busy: 1,
    course: async (run) => {
      await run.inject('disk', 2, 'full');
      await run.next('agent-term', 2);
      const change = sleep(5_000).then(() =>
        run.awaitChange(1, run.either<Limit>({ witness: 20, device: 'failover' })),
      );
      await Promise.all([change, sleep(pastBoundMs)]);
      await run.lab.run('disk', 2, 'free');
      await run.lab.untilWhole(rejoinMs);
      run.expectUndisturbed();
    },
  },
  ...servers.map(powerLoss),
  {
    name: 'link-cut',
    note: 'node2 runs the resource, and the link between the servers is cut; both still reach the third vote',
    busy: 2,
    mayReset: servers,
    course: async (run) => {
      await run.inject('unlink', '1 2');
      if (run.setup === 'device') return expectFailover(run, 1);
      // Either server may leave the ring, and the witness still hears both.
      await sleep(pastBoundMs);
      if (run.isUndisturbed()) run.notes.push('the resource kept running');
      else await run.awaitStart(90);
    },
  },
  ...servers.map(cutWithDisk),
  {
    name: 'shutdown',
    note: 'node2 runs the resource and shuts down cleanly',
    busy: 2,
    course: async (run) => {
      await run.inject('shutdown', 2);
      await Promise.all([run.awaitStart(15, 1), run.awaitChange(1, newView), run.awaitQuorum(1)]);
    },
  },
  {
    name: 'reboot',
    note: 'node1 runs the resource and reboots cleanly; the resource waits for it',
    busy: 1,
    course: async (run) => {
      await run.inject('reboot', 1);
      await run.awaitStart(60, 1);
      await run.lab.untilWhole(rejoinMs);
    },
  },
  {
    name: 'all-off-all-on',
    note: 'all nodes lose power and boot; times count from the boot',
    busy: 2,
    course: async (run) => {
      await run.inject('power-off', ...run.lab.machines);
      await run.next('boot', ...run.lab.machines);
      await Promise.all([run.awaitStart(60), run.awaitChange(1, 60)]);
    },
  },
  {
    name: 'third-vote-off',
    note: 'the witness or qnetd is off for 50 s; the status warns',
    busy: 2,
    course: async (run) => {
      await run.inject(...run.thirdVote('off'));
      await Promise.all([run.awaitChange(1, newView), sleep(50_000)]);
      const warnings = (await run.lab.status(1))?.warnings ?? [];
      const isWarned = warnings.some(({ about }) => about === 'quorum' || about === 'nodes');
      run.expect(isWarned, 'the status has no warning about the quorum or the nodes');
      await run.lab.run(...run.thirdVote('on'));
      await run.lab.untilWhole(rejoinMs);
      run.expectUndisturbed();
    },
  },
];
