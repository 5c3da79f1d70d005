/** What the commands of a node do: the helper, systemctl, dpkg-query and lxc-stop. `command.pl` is their front end. */

import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf, until } from '../command.js';
import { log } from './cluster.js';
import type { Double } from './double.js';
import { type HaDaemons, units } from './ha-daemons.js';
import type { Host } from './host.js';
import { messages } from './messages.js';
import { Migration } from './migration.js';
import { shutDown, start } from './operations.js';
import { preconditions } from './preconditions.js';
import { Task } from './task.js';

/** One running command. */
export interface Call {
  readonly host: Host;
  readonly args: readonly string[];
  isGone: boolean;
  isCancelled: boolean;
  /** Sends a verb of `command.pl`. */
  say(verb: 'out' | 'print' | 'err' | 'progress' | 'answer' | 'task' | 'crash', text?: string): void;
}

/** An exit code, or `pass` if the real program is to run instead. */
type End = number | 'pass';

export async function runCommand(double: Double, name: string, call: Call): Promise<End> {
  if (name === 'systemctl') return systemctl(double.daemonsOf(call.host.node), call);
  if (name === 'dpkg-query') return dpkgQuery(call);
  if (name === 'lxc-stop') return lxcStop(double, call);
  if (name !== 'proxmox-helper') return fail(call, `${name} only marks this node as a Proxmox VE host`, 1);
  log(`${call.host.name} helper ${call.args.join(' ')}`);
  const result = await helper(double, call).catch(messageOf);
  call.say('out', result);
  return result === 'OK' ? 0 : 1;
}

function fail(call: Call, text: string, code: number): number {
  call.say('err', text);
  return code;
}

async function helper({ cluster, guests, daemons }: Double, call: Call): Promise<string> {
  const { host } = call;
  const [verb = '', sid = '', , ...rest] = call.args;
  const [, kind, id] = /^(vm|ct):(\d+)$/.exec(sid) ?? [];
  const isValid = {
    start: /^$/,
    stop: /^$/,
    shutdown: /^\d+$/,
    migrate: /^\S+ o(n|ff)line$/,
    volumes: /^/,
    preconditions: /^/,
  }[verb];
  const isQuestion = verb === 'preconditions';
  if ((id === undefined && !isQuestion) || call.args.length < 3 || !isValid?.test(rest.join(' ')))
    return 'wrong arguments';
  const habit = isQuestion || (host.habits.nextRequest === 'dies' && verb !== 'start') ? null : host.habits.nextRequest;
  if (habit) host.habits.nextRequest = null;
  await sleep(cluster.times.moduleLoadMs);
  while (!call.isGone && (habit === 'hangs' || host.readsWait)) await sleep(100);
  if (call.isGone) return messages.killed;
  if (host.isEmpty) return messages.noPmxcfs;
  if (verb === 'volumes') {
    cluster.checkVolumes(rest, host.node);
    const times = rest.flatMap((volume) => cluster.replicatedMs.get(volume) ?? []);
    call.say(
      'answer',
      JSON.stringify({ replicatedS: times.length === 0 ? null : Math.floor(Math.min(...times) / 1_000) }),
    );
    return 'OK';
  }
  if (isQuestion) {
    call.say('answer', JSON.stringify(preconditions(host, rest)));
    return 'OK';
  }
  const task = new Task(host, { id: Number(id), type: kind === 'vm' ? 'qemu' : 'lxc' });
  task.onLog = (line) => call.say('progress', line);
  const canceller = setInterval(() => {
    task.isCancelled ||= call.isCancelled;
  }, 50);
  await task.process.started;
  call.say('task', String(task.process.pid));
  if (habit === 'dies') call.say('crash');
  const work = async () => {
    if (verb === 'start') return start(task, guests);
    if (verb === 'stop') return shutDown(task, guests, 0, true);
    if (verb === 'shutdown') return shutDown(task, guests, Number(rest[0]), true);
    const target = daemons.find((each) => each.host.name === rest[0])?.host;
    if (target === undefined) throw new Error(messages.noSuchNode(rest[0] ?? ''));
    return new Migration(task, guests, target).run(rest[1] === 'online');
  };
  return task.run(verb, work).finally(() => clearInterval(canceller));
}

async function systemctl(daemons: HaDaemons, call: Call): Promise<End> {
  const [verb = '', ...names] = call.args.filter((arg) => !arg.startsWith('-'));
  const named = names.flatMap((name) => units.filter((unit) => name === unit || name === `${unit}.service`));
  const isKnown = ['show', 'start', 'stop', 'mask', 'unmask'].includes(verb);
  if (!isKnown || named.length === 0 || named.length < names.length) return 'pass';
  if (verb === 'show') {
    const wanted = call.args.flatMap((arg) => /^--property=(.*)/.exec(arg)?.[1]?.split(',') ?? []);
    for (const [i, unit] of named.entries()) {
      const { load, active } = daemons.states[unit];
      if (i > 0) call.say('out');
      for (const [key, value] of Object.entries({ Id: `${unit}.service`, LoadState: load, ActiveState: active })) {
        if (wanted.length === 0 || wanted.includes(key)) call.say('out', `${key}=${value}`);
      }
    }
    return 0;
  }
  log(`${call.host.name} systemctl ${call.args.join(' ')}`);
  const isNow = call.args.includes('--now');
  let code = 0;
  for (const unit of units.filter((each) => named.includes(each))) {
    if (verb === 'mask' || verb === 'unmask') daemons.states[unit].load = verb === 'mask' ? 'masked' : 'loaded';
    if (verb === 'stop' || (verb === 'mask' && isNow)) await daemons.stop(unit);
    if (verb === 'start' && !daemons.start(unit)) {
      code = fail(call, `Failed to start ${unit}.service: Unit ${unit}.service is masked.`, 1);
    }
  }
  return code;
}

function dpkgQuery(call: Call): End {
  if (call.args.at(-1) !== 'pve-ha-manager') return 'pass';
  call.say('print', call.host.habits.version ?? '5.2.0');
  return 0;
}

async function lxcStop({ guests }: Double, call: Call): Promise<End> {
  const id = Number(call.args[call.args.indexOf('-n') + 1]);
  const guest = guests.on(call.host, id);
  log(`${call.host.name} lxc-stop ${call.args.join(' ')}`);
  if (guest?.file.type !== 'lxc') return fail(call, `${id} is not running`, 2);
  if (call.args.includes('--kill')) guest.process.send('crash');
  else void guest.powerDown();
  if (call.args.includes('--nowait')) return 0;
  return until('the container to stop', () => guest.process.isGone, 60_000).then(
    () => 0,
    () => 1,
  );
}
