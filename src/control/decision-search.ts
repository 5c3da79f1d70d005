/** Searches the decisions of the manager and of users. */

import type { Decision } from '../agent/history.js';
import type { Incident } from '../incidents/story.js';

/** An absent field matches anything. */
export interface DecisionFilter {
  readonly limit: number;
  readonly service?: string;
  readonly node?: string;
  readonly user?: string;
  readonly sinceMs?: number;
  readonly untilMs?: number;
}

export interface DecisionAnswer {
  /** Newest first. */
  readonly decisions: readonly Decision[];
  /** Before this time, only the decisions of users are known. */
  readonly knownSinceMs: number;
}

/**
 * Finds decisions, newest first. The manager's are known for a while, those of users for a year: they are kept with the
 * incidents.
 * @param latest newest first
 * @param nowMs the answer to "since when" if nothing is known
 */
export function findDecisions(
  latest: readonly Decision[],
  changes: readonly Incident[],
  { limit, ...filter }: DecisionFilter,
  nowMs: number,
): DecisionAnswer {
  const oldest = latest.at(-1);
  const earlier = changes
    .filter(({ id }) => Number(id) < (oldest?.index ?? Number.POSITIVE_INFINITY))
    .map(
      ({ id, beganMs, title, resources, node, by }): Decision => ({
        index: Number(id),
        wallMs: beganMs,
        text: title,
        sid: resources[0] ?? null,
        node,
        by,
      }),
    )
    .reverse();
  const found = [...latest, ...earlier].filter((decision) => fits(decision, filter));
  return { decisions: found.slice(0, limit), knownSinceMs: oldest?.wallMs ?? nowMs };
}

function fits(decision: Decision, { service, node, user, sinceMs, untilMs }: Omit<DecisionFilter, 'limit'>): boolean {
  const { sid, sids = sid === null ? [] : [sid], wallMs, by } = decision;
  // `web` for `ocf:web`, and `alice` for `alice as root`.
  const isOfService = service === undefined || sids.some((each) => each === service || each.endsWith(`:${service}`));
  const isByUser = user === undefined || by?.user === user || by?.user.split(' ').includes(user) === true;
  const isInTime = wallMs >= (sinceMs ?? 0) && wallMs <= (untilMs ?? Number.POSITIVE_INFINITY);
  return isOfService && isByUser && isInTime && (node === undefined || decision.node === node);
}
