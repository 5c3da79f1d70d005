/**
 * Finds out where the workload of a service runs, and so what the end of its unit proves. An empty control group says
 * nothing about a container that an engine runs elsewhere: only the unit's stop command does.
 */

import { basename } from 'node:path';
import * as z from 'zod';
import { list } from '../../../core/text.js';
import type { Systemd, UnitState } from './systemd.js';

/** A command line of a service, and how its last run has ended. */
interface UnitCommand {
  readonly words: readonly string[];
  /** It has the prefix `-`, so the unit does not rely on its success. */
  readonly isOptional: boolean;
  /** On systemd's monotonic clock. */
  readonly startedUs: number;
  /** Null if it has succeeded or not run. A `daemon-reload` makes systemd forget this. */
  readonly failure: 'has failed' | 'was killed' | null;
}

export type Workload =
  /** Its processes are in the unit's control group. */
  | { readonly place: 'inside' }
  /** The unit's program only asks a daemon to run it. */
  | { readonly place: 'engine'; readonly client: string }
  /** The unit has no main process. */
  | { readonly place: 'unknown' };

const engineClients: ReadonlySet<string> = new Set([
  ...['docker', 'docker-compose', 'podman', 'podman-compose', 'nerdctl', 'ctr'],
  ...['lxc', 'incus', 'machinectl', 'systemd-run', 'virsh'],
]);
const launchers: ReadonlySet<string> = new Set(['sh', 'bash', 'dash', 'env']);
/** With this option, which Quadlet sets, Podman puts the container below the unit's control group. */
const splitOption = /--cgroups[= ]split\b/;
/** CLD_EXITED of waitid(2). */
const exited = 1;

const number = z.coerce.number();
/** The signature is a(sasbttttuii). */
const commandsSchema = z.array(
  z.tuple([z.string(), z.array(z.string()), z.boolean(), number, number, number, number, number, number, number]),
);

async function commandsOf(systemd: Systemd, state: UnitState, name: string): Promise<UnitCommand[]> {
  const rows = commandsSchema.parse(await systemd.property(state, 'Service', name));
  return rows.map(([path, [, ...args], isOptional, , startedUs, , , , code, status]) => ({
    words: [path, ...args],
    isOptional,
    startedUs,
    failure: code > exited ? 'was killed' : code === exited && status !== 0 ? 'has failed' : null,
  }));
}

/** Returns the words of each start command. Those of a shell are split, and may be several commands. */
export async function startWordsOf(
  systemd: Systemd,
  state: UnitState,
  list = 'ExecStart',
): Promise<(readonly string[])[]> {
  if (!state.id.endsWith('.service') || state.load !== 'loaded') return [];
  return (await commandsOf(systemd, state, list)).map(({ words }) =>
    launchers.has(basename(words[0] ?? '')) ? words.join(' ').split(/[\s;&|()'"]+/) : words,
  );
}

function clientIn({ words }: UnitCommand): string[] {
  const [program = ''] = words;
  const line = words.join(' ');
  const programs = launchers.has(basename(program)) ? line.split(/[\s;&|()]+/) : [program];
  return splitOption.test(line) ? [] : programs.map((each) => basename(each)).filter((each) => engineClients.has(each));
}

export async function workloadOf(systemd: Systemd, state: UnitState): Promise<Workload> {
  if (!state.id.endsWith('.service')) return { place: 'inside' };
  const [client] = (await commandsOf(systemd, state, 'ExecStart')).flatMap(clientIn);
  if (client !== undefined) return { place: 'engine', client };
  return { place: (await systemd.property(state, 'Service', 'Type')) === 'oneshot' ? 'unknown' : 'inside' };
}

/** Returns why the end of a unit in the state `failed` does not prove that its workload has stopped; null if it does. */
export async function whyStopFailed(systemd: Systemd, state: UnitState): Promise<string | null> {
  if (!state.id.endsWith('.service')) return null;
  const read = async (kind: string, name: string) => Number(await systemd.property(state, kind, name));
  const isInside = (await workloadOf(systemd, state)).place === 'inside';
  const lists = isInside ? ['ExecStop'] : ['ExecStop', 'ExecStopPost'];
  const commands = (await Promise.all(lists.map((name) => commandsOf(systemd, state, name)))).flat();
  const failed = commands.find(
    ({ failure, isOptional }) => failure !== null && (!isOptional || (!isInside && failure === 'was killed')),
  );
  const hasMain = (await systemd.property(state, 'Service', 'Type')) !== 'oneshot';
  if (failed !== undefined) {
    // After a crash, a stop command finds nothing to stop, and many then fail. A killed client leaves its container.
    const endedUs = hasMain ? await read('Service', 'ExecMainExitTimestampMonotonic') : 0;
    const hasCrashed = endedUs > 0 && endedUs <= failed.startedUs;
    const isHarmless =
      isInside || (failed.failure === 'has failed' && (await read('Service', 'ExecMainCode')) === exited);
    return hasCrashed && isHarmless ? null : `its stop command ${failed.failure}`;
  }
  if (isInside) return null;
  // This outlasts a `daemon-reload`.
  const leftUs = await read('Unit', 'ActiveExitTimestampMonotonic');
  if (leftUs === 0 || leftUs < (await read('Unit', 'InactiveExitTimestampMonotonic'))) return null;
  if (!hasMain) return 'its stop command has failed';
  return (await systemd.property(state, 'Service', 'Result')) === 'timeout' ? 'its stop has timed out' : null;
}

/** True if the unit has neither a main process nor a stop command, so that only its parts can have a workload. */
export async function isWrapper(systemd: Systemd, state: UnitState): Promise<boolean> {
  if (state.load !== 'loaded' || (await workloadOf(systemd, state)).place !== 'unknown') return false;
  const stops = await Promise.all(['ExecStop', 'ExecStopPost'].map((name) => commandsOf(systemd, state, name)));
  return stops.flat().length === 0;
}

export async function namesIn(systemd: Systemd, state: UnitState, property: string): Promise<string[]> {
  return z.array(z.string()).parse(await systemd.property(state, 'Unit', property));
}

/** The name of a resource cannot have the `@` of an instance. */
function additionOf(unit: string): string {
  const sid = `unit:${unit.replace(/\.\w+$/, '').replace(/[^\w.-]+/g, '-')}`;
  return /^[\w.-]+$/.test(unit) ? `unit:${unit}` : `'${sid} unit=${unit}'`;
}

/**
 * Returns what Holdfast cannot see of a loaded unit with these parts, as sentences with a remedy.
 * @param isSupervised Holdfast finds its containers, and sees them crash
 */
export async function workloadRemarks(
  systemd: Systemd,
  state: UnitState,
  parts: readonly string[],
  isSupervised: boolean,
): Promise<string[]> {
  const { id } = state;
  const workload = await workloadOf(systemd, state);
  if (workload.place === 'inside') return [];
  const recipe = 'see holdfast-containers(7)';
  if (workload.place === 'engine') {
    const what = `${id} runs its workload through ${workload.client}, outside its control group`;
    if ((await commandsOf(systemd, state, 'ExecStopPost')).length === 0)
      return [`${what}, and a failed start may leave that running: stop it with ExecStopPost=, ${recipe}`];
    const hasMain = (await systemd.property(state, 'Service', 'Type')) !== 'oneshot';
    return hasMain || isSupervised ? [] : [`${what}, so a crash goes unnoticed without a health probe: ${recipe}`];
  }
  if (parts.length > 0 && (await isWrapper(systemd, state)))
    return [
      `${id} is only a wrapper, and counts as running when its server has crashed: add ${list(parts.map(additionOf))} instead`,
    ];
  return [
    `${id} has no main process, so a crash goes unnoticed without a health probe, and only its stop command shows that it has stopped: ${recipe}`,
  ];
}
