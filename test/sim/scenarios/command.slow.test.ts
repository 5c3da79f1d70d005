import type { ChildProcess } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { holdfastProgram, startProgram } from '../../fixtures/host/node-program.js';

const scenarios = fileURLToPath(new URL('../../../scripts/labs/scenarios.js', import.meta.url));
const directory = mkdtempSync(join(tmpdir(), 'scenario-command-'));
process.chdir(directory);
t.teardown(() => rmSync(directory, { recursive: true, force: true }));

function run(program: string, args: readonly string[], begin: (child: ChildProcess) => void = () => {}) {
  const { child, ended } = startProgram(program, args, { cwd: directory });
  begin(child);
  return ended;
}

/** Writes a scenario in which two of three nodes stay off. */
function write(name: string, files: Readonly<Record<string, string>> = {}): void {
  const all = {
    cmdlist: '[["power node1 on"]]',
    hardware_status: '{"node1":{},"node2":{},"node3":{}}',
    service_config: '{"vm:1":{"node":"node1","state":"started","colour":"red"}}',
    'expect.json': '{"services":{},"fenced":[],"reset":[]}',
    ...files,
  };
  mkdirSync(join(directory, name), { recursive: true });
  for (const [file, text] of Object.entries(all)) writeFileSync(join(directory, name, file), text);
}

t.test('an empty directory name is a wrong argument, and an unusable directory is a failure', async (t) => {
  write('full');
  const cases: readonly (readonly [readonly string[], number, RegExp])[] = [
    [[''], 2, /the directory name must not be empty: use "." for the current directory/],
    [['--init', ''], 2, /the directory name must not be empty/],
    [['--init', 'full'], 1, /full is not empty: choose a new directory/],
    [
      ['--init', 'full/cmdlist'],
      1,
      /cannot create a scenario in full\/cmdlist: it or one of its parents is not a directory/,
    ],
    [['--init', '/proc/holdfast'], 1, /no directory can be created there: choose another location/],
  ];
  for (const [args, exitCode, stderr] of cases) {
    t.match(await runHoldfast(['simulate', ...args]), { exitCode, stdout: /^$/, stderr }, args.join(' '));
  }
});

t.test('the summary says why a resource does not run, and --json prints notes on standard error as well', async (t) => {
  write('alone');
  const { stdout } = await runHoldfast(['simulate', 'alone']);
  t.match(stdout, /service_config: vm:1: "colour" is not supported/);
  t.match(stdout, /there was never a leader, so these resources are as they were configured:/);
  t.match(stdout, /vm:1 +node1 +request_start runs nowhere: there is no leader, so nothing is started/);
  const json = await runHoldfast(['simulate', 'alone', '--json']);
  t.match(JSON.parse(json.stdout), {
    services: {},
    unmanaged: { 'vm:1': { node: 'node1', state: 'request_start', running: [], reason: /there is no leader/ } },
    notes: ['service_config: vm:1: "colour" is not supported'],
  });
  t.match(json.stderr, /warning: service_config: vm:1: "colour" is not supported/);
});

t.test('results are counted, and nothing runs if one of the directories is wrong', async (t) => {
  write('suite/one');
  const ends = /^1 scenario: 1 as expected, 0 differ on purpose, 0 differ, 0 failed$/m;
  t.match(await run(scenarios, ['suite']), { exitCode: 0, stdout: ends });
  const wrong = await run(scenarios, ['suite', 'nowhere']);
  t.match(wrong, {
    exitCode: 2,
    stdout: /^$/,
    stderr: /^scenarios: .*nowhere for scenarios: it does not exist: check the name\n$/,
  });
  t.match(await run(scenarios, ['']), { exitCode: 2, stdout: /^$/, stderr: /^usage: / });
});

t.test('the exit code is right even if the output is not read', async (t) => {
  write('suite/one');
  write('suite/two', { 'expect.json': '{"services":{},"fenced":["node1"],"reset":[]}' });
  const leave = ({ stdout }: ChildProcess): void => void stdout?.destroy();
  t.match(await run(scenarios, ['suite/one'], leave), { exitCode: 0, stderr: /^$/ });
  t.match(await run(scenarios, ['suite'], leave), { exitCode: 1, stderr: /^$/ });
});

t.test('interrupted random runs do not count as a success', async (t) => {
  const interrupt = (child: ChildProcess): void => {
    child.stderr?.once('data', () => child.kill('SIGINT'));
  };
  const { exitCode, stdout } = await run(
    holdfastProgram,
    ['simulate', '--fuzz', '--seeds', '1-300000', '--json'],
    interrupt,
  );
  t.equal(exitCode, 130);
  const { seeds, ...rest } = JSON.parse(stdout);
  t.match(rest, { from: 1, to: 300_000, interrupted: true, violations: [] });
  t.ok(seeds > 0 && seeds < 300_000, `${seeds} seeds`);
  const inWords = await run(holdfastProgram, ['simulate', '--fuzz', '--seeds', '1-300000', '--jobs', '2'], interrupt);
  t.match(inWords, { exitCode: 130, stdout: /^interrupted after \d+ of 300000 seeds, no violation\n/ });
});
