/** The resource that shows whether Holdfast ever runs something twice, and the reader of its record. */

import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { ResourceRecord } from '../../scripts/labs/cluster/records.js';
import { root } from '../../scripts/labs/command.js';
import { patienceMs } from '../fixtures/patience.js';

const agent = join(root, 'scripts/labs/cluster/ocf/exclusive');
const [success, failed, configured, notRunning] = [0, 1, 6, 7];

/** Two nodes that share a directory. `run` returns the exit code of the resource agent on one of them. */
function machines(t: Test) {
  const dir = mkdtempSync(join(tmpdir(), 'holdfast-test-'));
  const shared = join(dir, 'shared');
  for (const name of ['shared', 'one', 'two']) mkdirSync(join(dir, name));
  const run = (machine: string, action: string, directory = shared) => {
    const env = {
      PATH: process.env.PATH,
      HA_RSCTMP: join(dir, machine),
      OCF_RESOURCE_INSTANCE: 'test',
      OCF_RESKEY_record: directory,
    };
    return spawnSync(agent, [action], { env, timeout: patienceMs }).status;
  };
  t.teardown(() => {
    for (const machine of ['one', 'two']) run(machine, 'stop');
    rmSync(dir, { recursive: true, force: true });
  });
  return { run, record: new ResourceRecord(join(shared, 'test.log')) };
}

t.test('it runs once and can be moved', async (t) => {
  const { run, record } = machines(t);
  t.equal(run('one', 'monitor'), notRunning);
  t.equal(run('one', 'start'), success);
  t.equal(run('one', 'start'), success, 'a second start does nothing');
  t.equal(run('one', 'monitor'), success);
  t.equal(run('two', 'monitor'), notRunning);
  t.equal(run('one', 'stop'), success);
  t.equal(run('one', 'monitor'), notRunning);
  t.equal(run('one', 'stop'), success, 'a second stop does nothing');
  t.equal(run('two', 'start'), success);
  t.equal(record.instances().length, 2);
  t.same(record.doubleRuns(), []);
});

t.test('a second process is refused, and recorded as a double run', async (t) => {
  const { run, record } = machines(t);
  t.equal(run('one', 'start'), success);
  t.equal(run('two', 'start'), failed);
  t.equal(run('two', 'monitor'), notRunning);
  t.equal(run('one', 'monitor'), success, 'the first process still runs');
  t.match(record.doubleRuns(), [/^started on .* while it ran elsewhere$/]);
});

t.test('a missing directory is a configuration error', async (t) => {
  const { run } = machines(t);
  t.equal(run('one', 'start', '/nonexistent'), configured);
});

t.test('processes that overlap are double runs, in whatever order they wrote', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'holdfast-test-'));
  t.teardown(() => rmSync(dir, { recursive: true }));
  const doubleRuns = (...signs: readonly (readonly [number, string, string])[]) => {
    const path = join(dir, 'record');
    writeFileSync(path, '');
    const record = new ResourceRecord(path);
    const lines = signs.map(([bootMs, event, instance]) => ({
      bootMs,
      event,
      instance,
      node: `node-${instance}`,
      pid: 1,
    }));
    writeFileSync(path, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
    return record.doubleRuns();
  };
  t.same(doubleRuns([1, 'start', 'a'], [9, 'alive', 'a'], [10, 'start', 'b'], [11, 'alive', 'b']), []);
  t.same(doubleRuns([10, 'start', 'b'], [1, 'start', 'a'], [10, 'alive', 'a']), [
    'ran on node-a until 10 and on node-b from 10',
  ]);
  t.equal(doubleRuns([1, 'start', 'a'], [2, 'start', 'b'], [3, 'start', 'c'], [9, 'alive', 'a']).length, 2);
});
