/** The driver for VMs, while the cluster cannot store what its node has. */

import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { limits } from '../../../../src/core/state/cluster-state.js';
import { custodyOf } from '../../../../src/host/drivers/libvirt/definitions/definition.js';
import { definitionFormat } from '../../../../src/host/drivers/libvirt/definitions/file-format.js';
import type { Custody, ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { runningVm, type VmNode, vmXml } from '../../../fixtures/drivers/vm-nodes.js';

const long = vmXml('', `<description>${'x'.repeat(limits.definition)}</description>`);
const unreadable = vmXml('', '<metadata>');
const digest = definitionFormat.editIn(vmXml(), long) ?? '';

function told(node: VmNode, status: NonNullable<Custody['unstoredEdit']>['status']): ResourceDefinition {
  const resource = node.resource('assigned');
  return { ...resource, custody: { ...custodyOf(resource), unstoredEdit: { digest, status } } };
}

const sync = (node: VmNode, resource = node.resource()) => node.driver.vms.definitions.sync(resource);

/** The VM runs on `a`, and has an edit that is not committed. */
async function edited(t: Test, xml: string) {
  const nodes = await runningVm(t);
  nodes.cluster.isStalled = true;
  nodes.a.domain.definition = xml;
  return nodes;
}

for (const [name, xml] of Object.entries({ long, unreadable })) {
  t.test(`a definition that is ${name} fails no monitor or stop, but the stop for a move does not begin`, async (t) => {
    const { a } = await edited(t, xml);
    t.match(await a.driver.run('monitor', a.resource()), { outcome: 'running' });
    const moved = await a.driver.run('stop', { ...a.resource('assigned'), sparesJob: true });
    t.match([moved, a.domain.live], [{ outcome: 'running', hasJob: true, detail: /not stored/ }, /domain/]);
    t.match(await a.driver.run('stop', a.resource('assigned')), { outcome: 'stopped' });
  });
}

t.test('the stop for a move stores the last edit first, unless an operator has given it up', async (t) => {
  const { cluster, a } = await edited(t, long);
  t.match(await a.driver.run('stop', { ...told(a, 'accepted'), sparesJob: true }), { outcome: 'stopped' });
  await cluster.startOn(a);
  cluster.isStalled = false;
  a.domain.definition = vmXml('', '<title>new</title>');
  t.match(await a.driver.run('stop', { ...a.resource('assigned'), sparesJob: true }), { outcome: 'stopped' });
  t.match(cluster.definition, /<title>new/);
});

t.test('a sync says whether this node has more than the cluster', async (t) => {
  const { cluster, a } = await edited(t, unreadable);
  t.match(await sync(a), { unstored: { cause: 'unreadable' } });
  a.domain.definition = long;
  t.match(await sync(a), { unstored: undefined, change: { definition: /xxx/ } });
  a.domain.definition = cluster.definition;
  t.equal((await sync(a)).unstored, null);
});

t.test('its node starts it from the newer definition, even after the ledger is lost', async (t) => {
  const { cluster, a } = await edited(t, long);
  await cluster.stop();
  rmSync(join(a.root, 'state'), { recursive: true });
  a.restart();
  t.match(await a.driver.run('start', told(a, 'here')), { outcome: 'running' });
  t.match(a.domain.live, /xxx/);
});

t.test('no node falls back to the older definition by itself', async (t) => {
  const { cluster, a, b } = await edited(t, long);
  await cluster.stop();
  t.match(await b.driver.run('start', told(b, 'elsewhere')), { outcome: 'unable' });
  // As after a restore of the node from a backup, and after a new installation.
  for (const lose of [() => a.libvirt.define(vmXml('', '<title>old</title>')), () => a.libvirt.undefine(a.domain)]) {
    lose();
    rmSync(join(a.root, 'state'), { recursive: true, force: true });
    a.restart();
    t.same(await sync(a, told(a, 'here')).then(({ unstored, change }) => [unstored, change]), [undefined, undefined]);
    t.match(await a.driver.run('start', told(a, 'here')), { outcome: 'unable', detail: /is gone.*accept-older/ });
  }
  t.match(await a.driver.run('start', told(a, 'accepted')), { outcome: 'running' });
});

t.test('UEFI variables without room are reported', async (t) => {
  const { cluster, a } = await runningVm(t, vmXml('', "<os firmware='efi'><type>hvm</type></os>"));
  cluster.room = 0;
  a.write('/var/lib/libvirt/qemu/nvram/web_VARS.fd', randomBytes(500));
  await cluster.sync();
  t.match(await sync(a), { unstored: { cause: 'variables' } });
  cluster.room = Number.POSITIVE_INFINITY;
  await cluster.sync();
  t.equal((await sync(a)).unstored, null);
});
