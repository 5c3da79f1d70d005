/** Asks systemd-logind whether this node can be put to sleep. It knows both the hardware and systemd-sleep.conf(5). */

import { outputOf } from './corosync-facts.js';

const methods = {
  suspend: 'CanSuspend',
  hibernate: 'CanHibernate',
  'hybrid-sleep': 'CanHybridSleep',
  'suspend-then-hibernate': 'CanSuspendThenHibernate',
} as const;
const manager = ['org.freedesktop.login1', '/org/freedesktop/login1', 'org.freedesktop.login1.Manager'] as const;
/** See org.freedesktop.login1(5). Every other answer means that root could do it. */
const refusals: readonly string[] = ['s "na"', 's "no"'];

/** Returns null if logind does not answer. */
export async function allowedSleepModes(run = outputOf): Promise<readonly string[] | null> {
  const answers = await Promise.all(
    Object.entries(methods).map(async ([mode, method]) => ({
      mode,
      answer: await run('busctl', 'call', ...manager, method),
    })),
  );
  const allowed = answers.filter(({ answer }) => answer !== null && !refusals.includes(answer));
  if (allowed.length === 0 && answers.some(({ answer }) => answer === null)) return null;
  return allowed.map(({ mode }) => mode);
}
