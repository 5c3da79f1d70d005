import type { Obstacle } from '../protocol/messages.js';

/** True if a start on that node is expected to fail. After a refusal it is still tried, as a last resort. */
export function isExpectedToFail({ prevents, concerns }: Pick<Obstacle, 'prevents' | 'concerns'>): boolean {
  return prevents || concerns === 'refusal';
}
