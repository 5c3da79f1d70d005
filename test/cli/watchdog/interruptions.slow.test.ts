/** Ctrl-C, signals and lost terminals during `holdfast watchdog validate`. */

import { hostname } from 'node:os';
import t, { type Test } from 'tap';
import type { Step } from '../../../src/host/watchdog/validation-record.js';
import { needsRoot } from '../../fixtures/needs-root.js';
import { type Command, ValidatedNode } from '../../fixtures/watchdog/validated-node.js';

/** The characters that the keys send. The terminal turns them into signals. */
const keys = { 'Ctrl-C': '\u0003', 'Ctrl-Z': '\u001a', 'Ctrl-\\': '\u001c' } as const;
/** A timeout longer than each of these runs, so that nothing is reset. */
const patient = ['--timeout', '60'] as const;

/** Starts a validation at a terminal, and confirms it. */
async function confirmed(node: ValidatedNode): Promise<Command> {
  const command = node.atTerminal('watchdog', 'validate', ...patient);
  await command.says(/Type the name of this node to continue: /);
  command.type(`${hostname()}\n`);
  return command;
}

async function isDisarmed(t: Test, { machine }: ValidatedNode): Promise<void> {
  t.match(await machine.control('status'), { state: 'inactive' });
  t.ok(machine.alive);
}

t.test('Ctrl-C at the prompt', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  const command = node.atTerminal('watchdog', 'validate');
  await command.says(/Type the name of this node to continue: /);
  command.type(keys['Ctrl-C']);
  t.equal(await command.ended, 2);
  t.match(command.text, /not confirmed: nothing was done/);
  t.ok(node.untouched);
});

t.test('Ctrl-C before the device is opened leaves no trace', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  node.holdFlush();
  const command = await confirmed(node);
  await command.says(/validating \/dev\/watchdog1/);
  command.type(keys['Ctrl-C']);
  t.equal(await command.ended, 1);
  t.match(command.text, /ended before the watchdog was opened: ended by .*SIGINT/);
  t.equal(node.machine.events('open').length, 0);
  t.equal(await node.files.run(), null);
  t.same(await node.files.results(), []);
});

t.test('an interruption after the last pet disarms the watchdog, and there is no verdict', needsRoot, async (t) => {
  for (const [key, signal] of [
    ['Ctrl-C', 'SIGINT'],
    ['Ctrl-Z', 'SIGTSTP'],
    ['Ctrl-\\', 'SIGQUIT'],
  ] as const) {
    t.test(key, async (t) => {
      const node = await ValidatedNode.start(t);
      const command = await confirmed(node);
      await node.alive(2);
      command.type(keys[key]);
      t.equal(await command.ended, 1, 'the process has ended, it is not stopped');
      t.match(command.text, new RegExp(`interrupted: ended by .*${signal}`));
      await isDisarmed(t, node);
      t.equal(await node.files.run(), null);
      t.match(await node.files.results(), [{ verdict: 'unfinished', sentence: new RegExp(signal) }]);
    });
  }
});

function pidOf([begin]: readonly Step[]): number {
  if (begin?.step !== 'begin' || !(begin.pid > 1)) throw new Error('a run begins with the pid of its command');
  return begin.pid;
}

t.test('a lost terminal does not end the validation', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  const command = await confirmed(node);
  const pid = pidOf(await node.alive(1));
  command.child.kill('SIGKILL');
  await command.ended;
  await node.stillAlive();
  process.kill(pid, 'SIGHUP');
  await node.stillAlive();
  t.match(await node.machine.control('status'), { state: 'active' });
  process.kill(pid, 'SIGTERM');
  t.match(await node.verdict(), { verdict: 'unfinished', sentence: /SIGTERM/ });
  await isDisarmed(t, node);
});

t.test('with nowayout Ctrl-C comes too late, but SIGTERM ends the command', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t, '--nowayout');
  node.root.watchdog('watchdog1', { nowayout: '1' });
  const command = node.holdfast('watchdog', 'validate', '--yes', ...patient);
  await node.alive(1);
  t.match(command.text, /its driver has nowayout set: from now on only a reset stops the watchdog/);
  command.child.kill('SIGTSTP');
  await command.says(/too late: the driver has nowayout set, so only a reset ends this/);
  for (const signal of ['SIGINT', 'SIGQUIT'] as const) {
    command.child.kill(signal);
    await node.stillAlive();
  }
  command.child.kill('SIGTERM');
  // A later Ctrl-C does not cancel the SIGTERM.
  command.child.kill('SIGINT');
  t.equal(await command.ended, 1);
  t.match(command.text, /interrupted: ended by SIGTERM.*\n.*nowayout set: the watchdog will reset this node/);
  t.match(await node.machine.control('status'), { state: 'active' });
  t.match(await node.files.results(), [{ verdict: 'unfinished', sentence: /SIGTERM/ }]);
});

t.test('a killed validation leaves its watchdog armed, and every command warns of it', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  node.root.watchdog('watchdog1', { state: 'active' });
  const command = node.holdfast('watchdog', 'validate', '--yes', ...patient);
  await node.alive(2);
  const during = node.holdfast('watchdog', 'list');
  t.equal(await during.ended, 0);
  t.match(during.text, /watchdog1 is being validated/);
  t.notMatch(during.text, /at any moment/);
  command.child.kill('SIGKILL');
  await command.ended;
  const counts =
    /\/dev\/watchdog1 is still armed .*may reset this node at any moment, until 20[\d-]+ [\d:]+ (UTC|[+-]\d\d:\d\d)/;
  for (const [args, exitCode] of [
    [['list'], 0],
    // Writes the verdict, from which the next command learns of the watchdog.
    [['validate', '--result'], 1],
    [['list'], 0],
    // It asks for confirmation, and gets no answer.
    [['validate'], 2],
  ] as const) {
    const told = node.holdfast('watchdog', ...args);
    t.equal(await told.ended, exitCode);
    t.match(told.text, counts, args.join(' '));
    t.notMatch(told.text, /no new validation was started/, 'which applies only to a new validation');
  }
  node.root.watchdog('watchdog1', { state: 'inactive' });
  const stopped = node.holdfast('watchdog', 'list');
  await stopped.ended;
  t.notMatch(stopped.text, counts);
});
