import { isIPv6 } from 'node:net';
import { HoldfastError } from '../../core/errors.js';
import type { NodePriority } from '../../core/state/cluster-state.js';

/**
 * Parses `node1:2,node2`. A node without a name is named by its IPv6 address, which also ends in digits. So that needs
 * brackets if a priority follows: `[fd77::2]:5`. Only the agent knows whether there are such nodes.
 */
export function parseNodes(text: string): readonly NodePriority[] {
  return (text.match(/\[[^\]]*\][^,;\s]*|[^,;\s]+/g) ?? []).map((item) => {
    if (isIPv6(item)) return { name: item, priority: 0 };
    const [, bracketed, plain, priority = '0'] = /^(?:\[([^\]]+)\]|([^:[\]]+))(?::(\d{1,7}))?$/.exec(item) ?? [];
    const name = bracketed ?? plain;
    if (name !== undefined) return { name, priority: Number(priority) };
    const text = `"${item}" must be written NODE or NODE:PRIORITY, with brackets around a name that contains colons`;
    throw new HoldfastError('HF_ARGUMENT', text);
  });
}
