/** Says what was lost with a replaced log, in the same words for its incident and its notification. */

import type { Loss } from '../core/state/configured.js';
import { counted } from '../core/text.js';

const maxNamed = 5;

export function lossText(node: string | null, archive: string, { count, changes }: Omit<Loss, 'digest'>): string {
  const named = [...changes.slice(0, maxNamed), ...(count > maxNamed ? [`${count - maxNamed} more`] : [])].join('; ');
  const lost = count === 0 ? 'no change was lost' : `${counted(count, 'change')} may be lost (${named})`;
  return `${lost}; 'holdfast export --from ${archive}' on ${node} prints the archived configuration`;
}
