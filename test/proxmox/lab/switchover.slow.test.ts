/** Observing, the take-over and the give-back, with real agents and corosync beside the double of Proxmox VE. */

import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type { Incident } from '../../../src/incidents/story.js';
import { needsRoot } from '../../fixtures/needs-root.js';
import { proxmoxClusterFor } from '../../fixtures/proxmox/proxmox-cluster.js';

t.test('the switchover between the HA managers', needsRoot, async (t) => {
  const lab = await proxmoxClusterFor(t);
  const { pve } = lab;
  await lab.createGuest('vm:100', 1);
  await lab.createGuest('ct:200', 2);
  await lab.createGuest('vm:101', 2, { running: false }, { state: 'stopped' });
  await lab.untilReady();
  const unitsOf = async (node: number) => Object.values(await pve.units(node));
  const isByProxmox = async () => (await lab.shown('vm:100'))?.uid !== undefined;
  const neverRestarted = async () => [
    await lab.history('vm:100'),
    await lab.history('ct:200'),
    await lab.history('vm:101'),
  ];
  const asAtFirst = [['1 running'], ['2 running'], []];

  await t.test('an agent only observes, even when links fail and a node is lost', async (t) => {
    const status = await lab.status(1);
    t.match(status, { proxmox: 'proxmox', protection: 'not needed (observing)' });
    t.same(
      status?.warnings.filter(({ level }) => level === 'problem'),
      [],
    );
    for (const args of [
      ['add', 'ocf:x', '--agent', 'ocf:holdfast:bulky'],
      ['maintenance', 'enable', 'node2'],
    ])
      t.match(await lab.holdfast(1, ...args), { code: 3, err: /only observes/ });

    await lab.run('unlink', '1 3');
    await lab.untilWarning(/between node1 and node3 are lost/, 2);
    // A managing agent would have left the ring by now.
    await sleep(15_000);
    await lab.run('heal');
    for (const node of lab.machines) t.notMatch(readFileSync(lab.path(node, 'agent.log'), 'utf8'), /stopping it here/);
    await lab.restore();

    await lab.createGuest('vm:103', 3);
    await lab.until('its status', async () => (await lab.shown('vm:103'))?.state === 'started');
    await lab.run('power-off', 3);
    const outcome = async () => {
      const { body } = await lab.ask(1, 'GET', '/v1/incidents');
      return (body as { incidents: Incident[] }).incidents.find(({ outcome }) => outcome !== null)?.outcome;
    };
    t.match(await lab.until('the incident', outcome), /^Holdfast would have recovered 1 guest after \d+ s/);
    t.match(await lab.holdfast(1, 'proxmox', 'take-over'), { code: 3, err: /no agent answers on node3/ });
    await pve.haRemove(103);
    await lab.restore(3);
    t.same(await pve.foreignChanges(), [], 'nothing was written to /etc/pve');
    for (const node of lab.machines) t.notOk(lab.watchdogEvents(node).includes('open'), 'no watchdog was opened');
  });

  await t.test('an error in the configuration prevents the take-over', async (t) => {
    await pve.write('ha/rules.cfg', 'node-affinity: r\n\tresources vm:100\n\tnodes node1\n\tfuture 1\n');
    const check = () => lab.holdfast(2, 'proxmox', 'check');
    await lab.until('the error', async () => /rules.cfg:4/.test((await check()).out));
    t.equal((await check()).code, 1);
    t.equal((await lab.holdfast(2, 'proxmox', 'take-over')).code, 3);
    await pve.remove('ha/rules.cfg');
    await lab.untilReady();
    t.same(await pve.foreignChanges(), []);
  });

  await t.test('a take-over that is stuck says so, and can be undone', async (t) => {
    await pve.setTimes({ unitStopMs: 4_000 });
    await lab.run('agent-hold', 3);
    await lab.change(1, '/v1/proxmox/take-over', {});
    await lab.run('agent-kill', 3);
    await lab.untilWarning(/UNPROTECTED while the take-over is waiting for the agent of node3/);
    t.match(await lab.holdfast(1, 'proxmox', 'take-over', '--timeout', '8'), { code: 4, err: /continues without/ });
    t.match(await pve.units(1), { 'pve-ha-crm': { active: 'active' } }, 'a CRM is kept while any LRM may run');
    t.equal((await lab.holdfast(2, 'proxmox', 'give-back')).code, 0);
    await lab.run('agent-start', 3);
    await lab.restore();
    await lab.untilReady();
    for (const node of lab.machines)
      await lab.until('the daemons', async () =>
        (await unitsOf(node)).every((unit) => unit.active === 'active' && unit.load === 'loaded'),
      );
    t.same(await neverRestarted(), asAtFirst);
    await pve.setTimes({ unitStopMs: 1_000 });
  });

  await t.test('a take-over survives the loss of its command and of every agent', async (t) => {
    await pve.crmCommand('enable-node-maintenance node3');
    await lab.until('maintenance', async () => (await pve.managerStatus())?.node_request?.node3?.maintenance);
    await lab.change(1, '/v1/proxmox/take-over', {});
    await lab.until('the first step', async () => (await pve.units(2))['pve-ha-lrm'].active !== 'active');
    for (const node of lab.machines) await lab.run('agent-kill', node);
    await lab.until('the agent', async () => (await lab.status(3)) !== null);
    t.match(await lab.holdfast(3, 'proxmox', 'take-over'), { code: 0, out: /Holdfast manages 3 resources/ });
    for (const node of lab.machines)
      t.ok((await unitsOf(node)).every((unit) => unit.load === 'masked' && unit.active === 'inactive'));
    await lab.untilStarted('vm:100', 1);
    await lab.untilStarted('ct:200', 2);
    t.match(await pve.managerStatus(), { node_status: { node1: 'online', node2: 'online', node3: 'maintenance' } });
    const locks = ['ha_agent_node1_lock', 'ha_agent_node2_lock', 'ha_agent_node3_lock', 'ha_manager_lock'];
    t.same((await pve.list('priv/lock')).sort(), locks, 'all locks are plain files');
    t.equal((await lab.status(1))?.watchdog.state, 'armed');
    t.same(await neverRestarted(), asAtFirst);
  });

  await t.test('a give-back is refused while Holdfast runs resources of its own', async (t) => {
    await lab.run('cli', 1, 'add', 'ocf:own', '--agent', 'ocf:holdfast:bulky');
    await lab.until('its start', () => lab.runsOn('ocf:own'));
    t.notOk(await lab.shown('ocf:own'), 'the GUI does not list it');
    t.match(await lab.holdfast(1, 'proxmox', 'give-back'), { code: 3, err: /ocf:own/ });
    await lab.run('cli', 1, 'remove', 'ocf:own');
    await lab.until('its removal', async () => (await lab.service('ocf:own')) === undefined);
  });

  await t.test('a give-back keeps the guests running, even from a disarmed cluster and without one node', async (t) => {
    await lab.run('power-off', 3);
    await pve.crmCommand('disarm-ha freeze');
    await lab.until('the disarm', async () => (await lab.status(1))?.disarm?.phase === 'disarmed');
    t.match(await lab.holdfast(2, 'proxmox', 'give-back'), { code: 0, out: /Proxmox VE's HA manager is in charge/ });
    await lab.until("Proxmox VE's manager", isByProxmox);
    t.ok((await pve.managerStatus())?.node_request?.node3?.maintenance, 'maintenance is kept');
    await lab.restore(3);
    for (const node of lab.machines)
      await lab.until('the daemons', async () =>
        (await unitsOf(node)).every((unit) => unit.active === 'active' && unit.load === 'loaded'),
      );
    t.same((await lab.status(3))?.services, []);
    t.same(await neverRestarted(), asAtFirst);
    t.same(lab.resetNodes(), []);
  });
});
