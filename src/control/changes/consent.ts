/** Sums up what a user agrees to by confirming a preview, so that the change can be refused once that no longer holds. */

import { HoldfastError } from '../../core/errors.js';
import type { Preview } from '../../core/explain/preview.js';

/**
 * Leaves out what varies in a healthy cluster: target nodes, reasons, warnings, the order among resources, and the moves
 * that would happen anyway. It also leaves out the refused changes of a list, so that a client may drop them from it.
 * @param alsoAgreed see `PlannedChange`
 */
export function previewDigest(preview: Preview, alsoAgreed: readonly string[] = []): string {
  const { before, after, moves, interrupted = [], unplaced, staying } = preview;
  const routes = new Map<string, string>();
  for (const { sid, how, isPending } of moves) if (!isPending) routes.set(sid, `${routes.get(sid) ?? sid} ${how}`);
  const facts = new Set([
    ...routes.values(),
    ...interrupted.map((sid) => `${sid} is interrupted`),
    ...Object.keys(before).flatMap((sid) => (sid in after ? [] : `${sid} is removed`)),
    ...unplaced.map(({ sid }) => `${sid} has no node`),
    ...staying.map(({ sid }) => `${sid} is blocked`),
    ...alsoAgreed,
  ]);
  return hashOf([...facts].sort().join('\n'));
}

/** FNV-1a with 64 bits. It guards against accidents, not attackers, and has to run in browsers, which lack `node:crypto`. */
function hashOf(text: string): string {
  let hash = 0xcbf29ce484222325n;
  for (const byte of new TextEncoder().encode(text)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash.toString(16).padStart(16, '0');
}

/** @throws HF_PREVIEW_OUTDATED unless the present preview has the digest that was confirmed */
export function refuseOutdated(present: Pick<Preview, 'digest'>, confirmed: string): void {
  if (present.digest !== confirmed) throw previewOutdated();
}

export function previewOutdated(): HoldfastError {
  return new HoldfastError(
    'HF_PREVIEW_OUTDATED',
    'nothing was changed, because the cluster has changed since the preview, and the effect would now be different: preview the change again',
  );
}
