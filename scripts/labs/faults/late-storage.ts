/** A power cut after which the nodes are back at once, and the storage of a service ten minutes later. */

import { mkdirSync, renameSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { machines } from '../cluster/lab.js';
import { ResourceRecord } from '../cluster/records.js';
import { until } from '../command.js';
import type { Run } from './run.js';

const lateMs = 600_000;
/** Without any command, the resource runs by then. The longest pause between two attempts is three minutes. */
const backMs = 300_000;

export async function lateStorage(run: Run): Promise<void> {
  const { lab } = run;
  const name = `late${run.number}`;
  const [storage, away] = [lab.shared(name), lab.shared(`${name}-away`)];
  mkdirSync(storage);
  const record = new ResourceRecord(lab.shared(`${name}/${name}.log`));
  const sid = `ocf:${name}`;
  await lab.change(1, '/v1/resources', { sid, agent: 'ocf:holdfast:exclusive', parameters: { record: storage } });
  await until(`${sid} to run`, () => record.instances().length > 0, 30_000);
  await run.inject(() => lab.run('power-off', ...machines));
  renameSync(storage, away);
  await lab.run('boot', ...machines);
  await lab.untilWhole();
  await sleep(lateMs);
  renameSync(away, storage);
  const thereMs = run.nowMs();
  const runs = () => record.instances().some(({ fromMs }) => fromMs > thereMs);
  await until(`${sid} to run again`, runs, backMs);
  run.figures.cutToRunningMs = run.nowMs() - thereMs;
  run.notes.push(`runs ${Math.round((run.nowMs() - thereMs) / 1_000)} s after its storage is there`);
  run.failures.push(...record.doubleRuns());
  run.expect(run.instances().length === 2, 'the other resource does not run again');
  await lab.run('cli', 1, 'remove', sid);
}
