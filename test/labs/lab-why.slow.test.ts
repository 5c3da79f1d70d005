/** Resets nodes of a lab cluster in different ways, and checks the cause that each gives after it has booted. */

import { mkdirSync } from 'node:fs';
import t, { type Test } from 'tap';
import { type Lab, machines } from '../../scripts/labs/cluster/lab.js';
import { until } from '../../scripts/labs/command.js';
import type { ResetReport, ResetsReport } from '../../src/resets/report.js';
import { labFor } from '../fixtures/labs/lab-cluster.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually } from '../fixtures/patience.js';

async function resets(lab: Lab, node: number): Promise<readonly ResetReport[]> {
  const { code, out } = await lab.try('cli', node, 'why', '--all', '--json');
  return code === 0 ? (JSON.parse(out) as ResetsReport).resets : [];
}

async function untilOff(lab: Lab, node: number, limitMs: number): Promise<void> {
  const isOff = async () => (await lab.run('status')).split('\n').some((line) => line.startsWith(`node${node}  off`));
  await until(`node${node} to be reset`, isOff, limitMs);
}

/** Returns a lab in which each node runs a service, so that each has an armed watchdog. */
async function busyLab(t: Test): Promise<Lab> {
  const lab = labFor(t, { NOAGENT: '' });
  await lab.up();
  for (const node of machines) {
    const record = lab.shared(String(node));
    mkdirSync(record);
    await lab.run('cli', 1, 'add', `ocf:r${node}`, '--agent', 'ocf:holdfast:exclusive', `record=${record}`);
  }
  const areArmed = async () => (await lab.statuses()).every((status) => status?.watchdog.state === 'armed');
  await eventually('every watchdog to be armed', areArmed);
  return lab;
}

/** Boots the node and returns its last reset, once that includes what the other nodes saw. */
async function whyAfterBoot(lab: Lab, node: number, known: number): Promise<ResetReport | undefined> {
  await lab.run('boot', node);
  const isComplete = async () => {
    const all = await resets(lab, node);
    return (
      all.length > known && all[0]?.evidence.some(({ text }) => /^they saw this node come back/.test(text)) === true
    );
  };
  await eventually(`the reset of node${node} to be explained`, isComplete);
  return (await resets(lab, node))[0];
}

async function isShown(lab: Lab, node: number): Promise<boolean> {
  const warnings = (await lab.status(node))?.warnings ?? [];
  return warnings.some(({ text }) => text.startsWith('this node was reset'));
}

t.test('isolated, stopped, powered off and shut down', needsRoot, async (t) => {
  const lab = await busyLab(t);

  await lab.run('cut', 3);
  await untilOff(lab, 3, 25_000);
  await lab.run('uncut', 3);
  const cut = await whyAfterBoot(lab, 3, 0);
  t.match(cut, { cause: 'self-fenced', summary: /because it had no quorum/ });
  t.ok(cut?.evidence.some(({ source, text }) => source === 'peers' && /^they lost contact/.test(text)));
  t.ok(await isShown(lab, 3));
  t.match(await lab.run('cli', 3, 'why', '--ack'), 'acknowledged 1 reset');
  t.notOk(await isShown(lab, 3));

  await lab.run('agent-pause', 2);
  await untilOff(lab, 2, 15_000);
  t.match(await whyAfterBoot(lab, 2, 0), { cause: 'watchdog-fired' });

  await lab.run('power-off', 1);
  t.match(await whyAfterBoot(lab, 1, 0), { cause: 'unknown', summary: /power loss/ });

  await lab.run('shutdown', 3);
  t.match(await whyAfterBoot(lab, 3, 1), { cause: 'shutdown' });
  t.notOk(await isShown(lab, 3), 'a shutdown needs no acknowledgement');
  t.match(await resets(lab, 3), [{ cause: 'shutdown' }, { cause: 'self-fenced', acknowledgedMs: Number }]);
});
