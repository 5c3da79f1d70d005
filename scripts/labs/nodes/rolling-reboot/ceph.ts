/** Rolling reboots of nodes that run Ceph, on which their own VMs write. */

import { deepStrictEqual, equal, match } from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../command.js';
import { patienceMs } from '../../guests/guests.js';
import { untilRun } from '../../runner/rolling-reboot.js';
import { step } from '../../steps.js';
import { NodeCeph, restrictedNode } from './ceph-nodes.js';
import { dryRun, rebootAll, Session, show } from './commands.js';
import type { Site } from './site.js';

/** An operator has set noout for this OSD, so it has to keep the flag. */
const operatorsOsd = 3;
const untouched = { flagged: [operatorsOsd], keys: [] };
/** The hook is asked again twice in this time. */
const refusalMs = 40_000;

const recordFlags = `
user=admin
[ ! -e /etc/ceph/ceph.client.holdfast.keyring ] || user=holdfast
echo $HOLDFAST_HOOK $HOLDFAST_NODE $(ceph --id $user osd dump | awk '/^osd.*noout/ { print $1 }') >>/shared/flags`;

export async function withCeph(site: Site): Promise<void> {
  const ceph = new NodeCeph(site.lab);
  await site.createCluster();
  await step('Ceph starts on the nodes', () => ceph.deploy());
  await site.startVms(site.lab.machines, (name) => ceph.volumeOf(name));
  await ceph.shell(`ceph osd set-group noout ${operatorsOsd}`);
  await completed(site, ceph);
  await maintenance(site, ceph);
  site.addHook('before-reboot', '50-hold', 'while [ -e /shared/hold ]; do sleep 1; done');
  await site.observe([], () => cancelled(site, ceph, restrictedNode, false));
  await site.observe([1], () => cancelled(site, ceph, 1, true));
}

/** Stops an OSD of another node, so that Ceph cannot do without that of `node`. */
async function stopOther({ lab }: Site, ceph: NodeCeph, node: number): Promise<() => Promise<unknown>> {
  const [other = 1] = lab.othersOf(node);
  await ceph.untilClean();
  await lab.shell(other, `systemctl stop ceph-osd@${other}`);
  const isNeeded = async () => (await ceph.shell(`ceph osd ok-to-stop ${node} >&2 || echo $?`)).trim() === '16';
  await until(`Ceph to need osd.${node}`, isNeeded, patienceMs);
  return () => lab.shell(other, `systemctl reset-failed; systemctl start ceph-osd@${other}`);
}

/** Resolves once the node is empty, and its hook has said no for a while. */
async function untilRefused({ lab }: Site, node: number): Promise<void> {
  const entry = async () => (await lab.status(node))?.nodes.find(({ name }) => name === `node${node}`);
  const refusal = async () => {
    const { empty, okToStop } = (await entry()) ?? {};
    return empty === true && okToStop?.answer === 'no' ? okToStop.problem.text : sleep(1_000, null);
  };
  await until(`the hook of node${node} to say no`, refusal, patienceMs);
  await sleep(refusalMs);
  match(await until('it to still say no', refusal, refusalMs), new RegExp(`cannot do without osd\\.${node} `));
}

async function completed(site: Site, ceph: NodeCeph): Promise<void> {
  for (const hook of ['before-reboot', 'after-reboot'] as const) site.addHook(hook, '10-flags', recordFlags);
  const plan = await dryRun(site);
  const [first = 1] = plan.order;
  const startOther = await step('an OSD is stopped', () => stopOther(site, ceph, first));
  await rebootAll(site, plan, async () => {
    await step(`the run waits while Ceph needs node${first}`, async () => {
      await untilRefused(site, first);
      await untilRun(site.lab, 'it to wait', (run) => run.phase === 'evacuating' && run.node === `node${first}`, 0);
      deepStrictEqual(site.linesOf('flags'), []);
      await show(site.lab, first, 'holdfast cluster reboot --status');
      await startOther();
    });
  });
  await step("each OSD had noout only for its node's reboot, and the operator's flag has stayed", async () => {
    const names = (...ids: number[]) => [...new Set(ids)].sort().map((id) => `osd.${id}`);
    const expected = plan.order.flatMap((node) => [
      ['before-reboot', `node${node}`, ...names(node, operatorsOsd)].join(' '),
      ['after-reboot', `node${node}`, ...names(operatorsOsd)].join(' '),
    ]);
    deepStrictEqual(site.linesOf('flags'), expected);
    deepStrictEqual(await ceph.traces(), untouched);
  });
}

function maintenance(site: Site, ceph: NodeCeph): Promise<void> {
  return step("'maintenance enable --wait' waits while Ceph needs the node", async () => {
    const node = restrictedNode;
    const startOther = await stopOther(site, ceph, node);
    const session = await Session.start(site, 1, `holdfast maintenance enable node${node} --wait`);
    await untilRefused(site, node);
    equal(session.hasEnded, false, 'the command has not waited');
    await startOther();
    await session.untilSuccess();
    await site.lab.shell(1, `holdfast maintenance disable node${node} --wait`);
  });
}

function cancelled(site: Site, ceph: NodeCeph, node: number, isDead: boolean): Promise<void> {
  const { lab } = site;
  const [other = 1] = lab.othersOf(node);
  return step(`noout is unset after a cancellation${isDead ? `, while node${node} is dead` : ''}`, async () => {
    await ceph.untilClean();
    writeFileSync(lab.shared('hold'), '');
    await lab.shell(other, `holdfast cluster reboot node${node} --yes`);
    await untilRun(lab, 'the last hook to begin', ({ waitsFor }) => waitsFor?.includes('50-hold') === true, patienceMs);
    deepStrictEqual(await ceph.traces(), { flagged: [node, operatorsOsd], keys: [`holdfast/noout/lab/node${node}`] });
    if (isDead) {
      await lab.powerOff(node);
      // A change that is sent to a dead leader has an unknown outcome.
      await untilRun(
        lab,
        'the loss to be noticed',
        ({ waitsFor }) => waitsFor?.includes('unreachable') === true,
        patienceMs,
      );
    }
    const session = await Session.start(site, other, 'holdfast cluster reboot --cancel --wait');
    await untilRun(lab, 'the cancellation', ({ phase }) => phase === 'cancelled', patienceMs);
    rmSync(lab.shared('hold'));
    await session.untilSuccess();
    deepStrictEqual(await ceph.traces(), untouched);
    await lab.boot(node);
    await untilRun(
      lab,
      'all after-run hooks',
      ({ phase, cleanups }) => phase === 'cancelled' && cleanups.length === 0,
      patienceMs,
    );
    await lab.shell(other, `holdfast maintenance disable node${node} --wait`);
  });
}
