/** Follows holdfast-vm-nodes(7) as it is printed. */

import assert from 'node:assert/strict';
import type { StatusReport } from '../../../src/status/report.js';
import { commandsOf, examplesOf, manualPage } from '../hosts/manual.js';
import { lostConnection } from '../hosts/reader.js';
import type { Step } from '../steps.js';
import { quoted, type Workstation } from './workstation.js';

const section = 'THREE VMS ON A WORKSTATION';

/** Returns the blocks of the page by their purpose. Throws if it has others. */
export function blocksOf(page = manualPage('holdfast-vm-nodes.7')) {
  const blocks = examplesOf(page).flatMap((each) => (each.section === section && !each.isInline ? each.text : []));
  const [libvirt, vms, login, cluster, pause, ...more] = blocks;
  if (!libvirt || !vms || !login?.endsWith("'") || !cluster || !pause || more.length > 0)
    throw new Error(`the lab knows five blocks of commands in ${section}, and the page has ${blocks.length}`);
  return { libvirt, vms, login, cluster: commandsOf(cluster), pause };
}

/** True if every node is back and has a validated device, and everything runs. */
export function isWhole({ nodes, fenceDevices, services }: StatusReport): boolean {
  return (
    nodes.every(({ state, power, mode }) => state === 'online' && power === null && mode === 'active') &&
    fenceDevices.filter(({ state }) => state === 'validated').length === nodes.length &&
    services.every(({ state, running }) => state === 'started' && running)
  );
}

function warnsOfVm({ warnings }: StatusReport): boolean {
  return warnings.some(({ code }) => code === 'node-is-vm');
}

export async function followPage(workstation: Workstation, step: Step): Promise<void> {
  const { libvirt, vms, login, cluster, pause } = blocksOf();
  await step('libvirt is set up', () => workstation.run(libvirt));
  await step('three VMs boot, and install the package', () => workstation.run(vms));
  for (const command of cluster) {
    if (command.includes('fence scan'))
      assert.ok(warnsOfVm(await workstation.untilStatus(1, 'the status', () => true)));
    const typed = `${login.slice(0, -1)} "$0"' ${quoted(command)}`;
    await step(command, () => workstation.run(typed, command === cluster.at(-1) ? [lostConnection] : [0]));
  }
  const whole = await step('node1 is back', () => workstation.untilStatus(2, 'the last validation', isWhole));
  assert.ok(!warnsOfVm(whole), 'the warning about VMs has gone');
  assert.equal(whole.services[0]?.node, 'node2');
  const status = await step('node2 is paused, and its address answers again', () => workstation.run(pause));
  assert.match(status, /^service ocf:ip \(node[13],/m);
  await step('doctor names the hypervisor and the stall', async () => {
    await workstation.untilStatus(1, 'node2 to return', isWhole);
    const findings = await workstation.run(workstation.on(1, 'holdfast doctor'), [0, 1, 7]);
    assert.match(findings.replace(/\s+/g, ' '), /with 3 of 3 votes.*survives a stall of [\d.]+ s/);
  });
}
