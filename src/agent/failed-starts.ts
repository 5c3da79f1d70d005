/**
 * The last failed starts on this node, and the other operations whose program has failed, with what that has printed. It may
 * contain secrets, so it is not in the log.
 */

import { z } from 'zod';
import { isSecret } from '../core/secrets.js';
import type { ServiceRecord } from '../core/state/cluster-state.js';
import { secretMarksOf } from '../core/state/settings.js';
import type { KeptList } from '../ports/kept-list.js';
import type { DriverOutcome } from '../ports/resource-driver.js';

export const failedStartSchema = z.object({
  sid: z.string(),
  atMs: z.number(),
  detail: z.string(),
  /** Null if no command has failed, as for a VM. */
  command: z.string().nullable(),
  /** Null if the command has not exited by itself. */
  exitStatus: z.number().nullable(),
  lastLines: z.array(z.string()).readonly(),
});

export type FailedStart = z.infer<typeof failedStartSchema>;

/** All of them fit into one forwarded answer. A resource that keeps failing displaces only itself. */
const limits = { starts: 30, ofOneResource: 3, lines: 15, characters: 300 } as const;

const repeatMs = 600_000;

export function noteFailedStart(
  list: KeptList<FailedStart>,
  resource: ServiceRecord,
  atMs: number,
  { detail, failure }: Pick<DriverOutcome, 'detail' | 'failure'>,
  isStart = true,
): void {
  const [{ sid, parameters }, marks] = [resource, secretMarksOf(resource.sid, resource)];
  // Half a secret would no longer be recognized.
  const cut = (text: string): string =>
    text.length <= limits.characters ? text : text.slice(0, limits.characters).replace(/\S*$/, '…');
  const { command = null, exitStatus = null, output = '' } = failure ?? {};
  // The list outlasts the resource, after which nothing knows its secrets.
  const secrets = Object.entries(parameters).filter(([name, value]) => value !== '' && isSecret(name, value, marks));
  const masked = secrets.reduce((text, [name, value]) => text.replaceAll(value, () => `(${name})`), output);
  const lines = masked.split('\n').filter((line) => line.trim() !== '');
  const lastLines = lines.slice(-limits.lines).map(cut);
  const earlier = list.items.filter((each) => each.sid === sid);
  const failed = { sid, atMs, detail: cut(detail), command: command && cut(command), exitStatus, lastLines };
  // A monitor may fail in the same way for days.
  const last = earlier.at(-1);
  if (!isStart && last?.detail === failed.detail && atMs - last.atMs < repeatMs) return;
  const displaced = earlier.at(-limits.ofOneResource);
  list.replace([...list.items.filter((each) => each !== displaced), failed].slice(-limits.starts));
}
