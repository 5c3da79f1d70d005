/** Orders the parts of the stacks in a document, so that each requires all below it, as control/changes/stacks.ts has it. */

import { identifierRule, isIdentifier } from '../../core/names.js';
import { limits, type ServiceRecord } from '../../core/state/cluster-state.js';
import { type DocumentErrors, KeyError } from './document.js';
import type { WantedResource } from './read.js';

/**
 * Returns the resources with their full `requires`. A part comes after those that it requires, and otherwise in the
 * order of the document.
 * @param present the resources of the cluster that will remain
 */
export function withStacks(
  resources: ReadonlyMap<string, WantedResource>,
  present: readonly ServiceRecord[],
  errors: DocumentErrors,
): ReadonlyMap<string, WantedResource> {
  const stacks = new Map<string, WantedResource[]>();
  for (const resource of resources.values()) {
    const { stack = '' } = resource.settings;
    if (stack !== '') stacks.set(stack, [...(stacks.get(stack) ?? []), resource]);
  }
  refuseIncomplete(resources, stacks, present, errors);
  const result = new Map(resources);
  for (const [stack, parts] of stacks) {
    const below: string[] = [];
    for (const part of inOrder(parts)) {
      const requires = [...new Set([...(part.settings.requires ?? []), ...below])];
      result.set(part.sid, { ...part, settings: { ...part.settings, requires } });
      below.push(part.sid);
      const fault = faultOf(stack, part.sid, requires);
      if (fault === null) continue;
      errors.add(['resources', part.sid], new KeyError(['stack'], 'HF_ARGUMENT', fault));
      break;
    }
  }
  return result;
}

function faultOf(stack: string, sid: string, requires: readonly string[]): string | null {
  if (!isIdentifier(stack)) return `the name of a stack ${identifierRule}`;
  if (requires.length <= limits.dependencies) return null;
  return `${sid} would require more than ${limits.dependencies} resources in stack:${stack}: split the stack`;
}

/** Parts that require each other stay in the order of the document. The check for cycles refuses them later. */
function* inOrder(parts: readonly WantedResource[]): Generator<WantedResource> {
  const open = new Map(parts.map((part) => [part.sid, part]));
  const isLowest = ({ settings }: WantedResource): boolean => !settings.requires?.some((sid) => open.has(sid));
  for (;;) {
    const left = [...open.values()];
    const next = left.find(isLowest) ?? left[0];
    if (next === undefined) return;
    open.delete(next.sid);
    yield next;
  }
}

/** The place of a part that the document omits would be a guess. */
function refuseIncomplete(
  resources: ReadonlyMap<string, WantedResource>,
  stacks: ReadonlyMap<string, readonly WantedResource[]>,
  present: readonly ServiceRecord[],
  errors: DocumentErrors,
): void {
  const listedPart = new Map([...stacks].map(([stack, [first]]) => [stack, first?.sid]));
  for (const { sid, stack } of present) if (stack !== '' && resources.has(sid)) listedPart.set(stack, sid);
  for (const { sid, stack } of present) {
    const listed = listedPart.get(stack);
    if (listed === undefined || resources.has(sid)) continue;
    const text = `${sid} is also part of stack:${stack}, but is not in the file: add it, or remove it with --prune`;
    errors.add(['resources', listed], new KeyError(['stack'], 'HF_CONFLICT', text));
  }
}
