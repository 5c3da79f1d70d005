/** Units whose workload runs in other units move between nodes. No part may outlive the stop. */

import { ResourceRecord } from '../cluster/records.js';
import { until } from '../command.js';
import { expectNoDoubleRuns } from '../runner/double-runs.js';
import type { Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

const wrapper = (dependencies: string): string =>
  `[Unit]\n${dependencies}\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n`;

/** It keeps its lock while its stop command runs, and records whether another node had that lock. */
const server = (name: string, dependencies: string, stop = '/bin/sleep 6'): string =>
  `[Unit]\n${dependencies}\n[Service]\nExecStop=${stop}\nTimeoutStopSec=1h\n` +
  `ExecStart=/usr/lib/ocf/resource.d/holdfast/exclusive hold /shared ${name} /run/${name}.pid\n`;

/** By the name of the resource. The last unit of each has the workload. */
const layouts: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  template: {
    'template.service': wrapper('Wants=template@main.service'),
    'template@.service': server('template', 'PartOf=template.service\nBefore=template.service'),
  },
  nested: {
    'nested.service': wrapper('Wants=nested.target'),
    'nested.target': '[Unit]\nPartOf=nested.service\nWants=inner.service\n',
    'inner.service': server('nested', 'PartOf=nested.target\nRefuseManualStop=yes'),
  },
  bound: {
    'bound.service': '[Unit]\nWants=worker.service\n[Service]\nExecStart=/bin/sleep infinity\n',
    'worker.service': server('bound', 'BindsTo=bound.service'),
  },
  required: {
    'required.service': wrapper('Wants=requiring.service'),
    'requiring.service': server('required', 'Requires=required.service'),
  },
  stuck: {
    'stuck.service': wrapper('Wants=deaf.service\nPropagatesStopTo=deaf.service'),
    'deaf.service': server('stuck', '', '/bin/sleep infinity'),
  },
};

export async function unitParts(lab: GuestLab, step: Step): Promise<void> {
  const holdfast = (...args: readonly string[]) => lab.run(1, 'holdfast', ...args);
  const stateOn = async (node: number, unit: string) =>
    (await lab.shell(node, `systemctl is-active ${unit} || :`)).trim();
  const untilActive = (node: number, unit: string) =>
    until(`${unit} on node${node}`, async () => (await stateOn(node, unit)) === 'active', patienceMs);
  const expectState = async (node: number, unit: string, expected: string) => {
    const state = await stateOn(node, unit);
    if (state !== expected) throw new Error(`${unit} is ${state} on node${node}, and not ${expected}`);
  };
  for (const [name, units] of Object.entries(layouts)) {
    const [sid, part = ''] = [`unit:${name}.service`, Object.keys(units).at(-1)?.replace('@', '@main')];
    await step(`${sid} moves only when ${part} has stopped`, async () => {
      for (const [unit, content] of Object.entries(units)) await lab.addUnit(unit, content);
      await holdfast('add', sid, '--node', 'node1', '--stop-timeout', '12');
      await untilActive(1, part);
      await holdfast('relocate', sid, 'node2');
      await untilActive(2, part);
      await expectState(1, part, 'inactive');
      expectNoDoubleRuns([[sid, new ResourceRecord(lab.shared(`${name}.log`))]]);
      await holdfast('remove', sid, '--wait');
      await expectState(2, part, 'inactive');
    });
  }
  await step('a part that runs without its wrapper is stopped before the wrapper starts elsewhere', async () => {
    await lab.run(2, 'systemctl', 'start', 'template@main.service');
    await holdfast('add', 'unit:template.service', '--state', 'stopped');
    await until('the part to stop', async () => (await stateOn(2, 'template@main.service')) === 'inactive', patienceMs);
    await holdfast('remove', 'unit:template.service', '--wait');
  });
  await step('a part that is a resource of its own, or that the unit does not start, is left alone', async () => {
    const daemon = (dependencies: string) => `[Unit]\n${dependencies}\n[Service]\nExecStart=/bin/sleep infinity\n`;
    await lab.addUnit('main.service', daemon('Wants=managed.service'));
    for (const unit of ['managed.service', 'exporter.service']) await lab.addUnit(unit, daemon('PartOf=main.service'));
    await lab.run(3, 'systemctl', 'start', 'exporter.service');
    await holdfast('add', 'unit:managed.service', '--node', 'node2', '--wait');
    const runOfManaged = () => lab.run(2, 'systemctl', 'show', '-P', 'InvocationID', 'managed.service');
    const before = await runOfManaged();
    await holdfast('add', 'unit:main.service', '--node', 'node2', '--wait');
    await expectState(3, 'exporter.service', 'active');
    if ((await runOfManaged()) !== before) throw new Error('managed.service was restarted');
    for (const unit of ['main', 'managed']) await holdfast('remove', `unit:${unit}.service`, '--wait');
  });
}
