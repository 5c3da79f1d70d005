/**
 * A stack is the set of resources with the same `stack` setting. Each part requires the ones below it, and placement
 * keeps them together as a rule would (core/placement/rules.ts). A part joins in one command, so it never starts
 * without both constraints.
 */

import { HoldfastError } from '../../core/errors.js';
import { identifierRule, isIdentifier } from '../../core/names.js';
import { type ClusterState, limits, type ServiceRecord } from '../../core/state/cluster-state.js';
import { levelInStack } from '../../core/state/dependencies.js';
import type { ResourceSettings } from '../../core/state/settings.js';
import { list } from '../../core/text.js';

const prefix = 'stack:';

/** Returns `db` for `stack:db`; null for the name of a resource. */
export function stackNamed(name: string): string | null {
  return name.startsWith(prefix) ? name.slice(prefix.length) : null;
}

export function noSuchStack(name: string): HoldfastError {
  return new HoldfastError(
    'HF_NOT_FOUND',
    `there is no stack ${name}: 'holdfast config' shows the stack of each resource`,
  );
}

/** Returns the parts from the lowest to the highest. */
function partsOf(state: ClusterState, name: string): ServiceRecord[] {
  return Object.values(state.services)
    .filter(({ stack, removing }) => stack === name && name !== '' && !removing)
    .sort((a, b) => levelInStack(state, a) - levelInStack(state, b));
}

/** Returns the resource that takes a whole stack along when it moves or restarts. Any other name is returned as it is. */
export function movedFor(state: ClusterState, name: string): string {
  const stack = stackNamed(name);
  if (stack === null) return name;
  const [lowest] = partsOf(state, stack);
  if (lowest === undefined) throw noSuchStack(stack);
  return lowest.sid;
}

/** Returns the `requires` that has to be set with these changes, so that the resource requires all parts below it. */
export function stackedRequires(
  state: ClusterState,
  sid: string,
  { stack: wanted, requires: given }: Partial<Pick<ResourceSettings, 'stack' | 'requires'>>,
): Partial<Pick<ResourceSettings, 'requires'>> {
  const { stack: present = '', requires: before = [] } = state.services[sid] ?? {};
  const stack = wanted ?? present;
  if (stack === present && (stack === '' || given === undefined)) return {};
  if (stack !== '' && !isIdentifier(stack))
    throw new HoldfastError('HF_ARGUMENT', `the name of a stack ${identifierRule}, not "${stack}"`);
  const parts = partsOf(state, present);
  const lower = parts.filter((part) => before.includes(part.sid)).map((part) => part.sid);
  if (stack === present) return { requires: [...new Set([...lower, ...(given ?? [])])] };
  const upper = parts.filter((part) => part.requires.includes(sid)).map((part) => part.sid);
  if (upper.length > 0)
    throw new HoldfastError(
      'HF_CONFLICT',
      `${sid} cannot leave stack:${present} while it is below ${list(upper)}: take the upper parts out of the stack first`,
    );
  const others = given ?? before.filter((each) => !lower.includes(each));
  const requires = [...new Set([...partsOf(state, stack).map((part) => part.sid), ...others])];
  if (requires.length <= limits.dependencies) return { requires };
  throw new HoldfastError(
    'HF_CONFLICT',
    `${sid} would require more than ${limits.dependencies} resources in stack:${stack}: split the stack`,
  );
}
