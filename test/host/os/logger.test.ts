import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';

/** Logs `count` lines, then one more for each chunk of standard input until that ends. */
const program = `
  const { createLogger } = await import(process.argv[1]);
  const log = createLogger('info', process.argv[2] === 'journal' ? () => 2 : null);
  for (let number = 0; number < Number(process.argv[3]); number++) log.info({ number, filling: 'x'.repeat(5_000) }, 'flood');
  process.stderr.write('done\\n');
  process.stdin.on('data', () => log.error({ number: -1 }, 'last'));
`;

/** Number of lines. Together they are far larger than a pipe's buffer (64 KiB). */
const flood = 2_000;

function logging(kind: string, count: number) {
  const logger = new URL('../../../src/host/os/logger.js', import.meta.url).href;
  return spawn(process.execPath, ['--input-type=module', '-e', program, logger, kind, String(count)]);
}

/**
 * Logs into a pipe that is not read until `done` says that all lines were written. Unlike a socket, a pipe accepts part
 * of a line that does not fit.
 */
function loggingIntoPipe(count: number, done: string) {
  const logger = new URL('../../../src/host/os/logger.js', import.meta.url).href;
  const command =
    '"$0" --input-type=module -e "$1" "$2" plain "$3" 2>"$4" | { until [ -s "$4" ]; do sleep 0.1; done; cat; }';
  return spawn('sh', ['-c', command, process.execPath, program, logger, String(count), done]);
}

/**
 * Collects lines until one with "last" arrives. It is requested repeatedly, because a line that meets a full pipe is
 * lost.
 */
async function linesUntilLast(child: ReturnType<typeof logging>): Promise<string[]> {
  let all = '';
  child.stdout.setEncoding('utf8').on('data', (chunk) => {
    all += chunk;
  });
  while (!all.includes('last')) {
    child.stdin.write('again');
    await sleep(10);
  }
  child.stdin.end();
  await once(child, 'close');
  return all.trim().split('\n');
}

/** Enough to start Node on a loaded host. A logger that waits for its reader would never finish. */
const promptMs = 10_000;

t.test('a hung reader loses lines but does not block the agent', async (t) => {
  const child = logging('plain', flood);
  t.teardown(() => child.kill('SIGKILL'));
  const done = await Promise.race([once(child.stderr, 'data'), sleep(promptMs, ['blocked'], { ref: false })]);
  t.equal(String(done[0]), 'done\n');
  const lines = await linesUntilLast(child);
  t.ok(lines.length < flood, 'some lines are lost');
  t.match(JSON.parse(lines[0] ?? ''), { number: 0, level: 30, msg: 'flood' });
  t.match(JSON.parse(lines.at(-1) ?? ''), { number: -1, msg: 'last' }, 'the next line is intact');
});

t.test('the line after a torn line and several lost ones is intact', async (t) => {
  const child = loggingIntoPipe(100, join(t.testdir({}), 'done'));
  t.teardown(() => child.kill('SIGKILL'));
  const lines = await linesUntilLast(child);
  t.equal(lines.filter((line) => line.startsWith('{') && !line.endsWith('}')).length, 1, 'one line is torn');
  t.match(JSON.parse(lines.at(-1) ?? ''), { number: -1, msg: 'last' });
});

t.test("if journald's socket cannot be used, each line is text with a priority", async (t) => {
  const child = logging('journal', 1);
  t.teardown(() => child.kill('SIGKILL'));
  const lines = await linesUntilLast(child);
  t.strictSame([lines[0], lines.at(-1)], ['<6>flood', '<3>last']);
});
