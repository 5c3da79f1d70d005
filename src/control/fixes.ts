/** Mends on this node what would harm a resource, if a client wants that, and says so. */

import { HoldfastError } from '../core/errors.js';
import { withoutRemedy } from '../core/problem.js';
import type { Finding, ResourceDefinition, ResourceDriver } from '../ports/resource-driver.js';

export interface Wish {
  /** The client wants things to be mended. */
  readonly fix: boolean;
  /** False for a preview, which only says what would be mended. */
  readonly isReal: boolean;
}

/** Mends what a check has found, as far as that is possible. Returns a sentence for each thing. */
export async function fixFindings(findings: readonly Finding[], { fix, isReal }: Wish): Promise<string[]> {
  const mended: string[] = [];
  for (const finding of findings) {
    const { mend } = finding;
    if (mend === undefined || !fix) continue;
    if (isReal) await mend().catch(unanswered);
    mended.push(`${isReal ? 'mended' : 'to be mended'}: ${withoutRemedy(finding)}`);
  }
  return mended;
}

/**
 * Looks for a flaw in the definition of a resource, and mends it. Returns the definition that the cluster should have, and
 * what there is to say about it.
 * @param node where it runs, if that is another node: only there can it be mended
 */
export async function fixFlaw(
  driver: ResourceDriver,
  resource: ResourceDefinition,
  { fix, isReal }: Wish,
  node: string | null = null,
): Promise<{ readonly definition: string; readonly warnings: readonly string[] }> {
  const { sid, definition } = resource;
  const flaw = driver.flawOf?.(resource) ?? null;
  if (flaw === null) return { definition, warnings: [] };
  if (!fix || node !== null) {
    const where = node === null ? '' : ` on ${node}`;
    return { definition, warnings: [`${flaw.text}: run 'holdfast check --fix ${sid}'${where}`] };
  }
  if (!isReal) return { definition, warnings: [`to be mended: ${flaw.text}`] };
  const mended = await flaw.mend().catch(unanswered);
  return { definition: mended, warnings: [`mended from its next start on; until then, ${flaw.text}`] };
}

function unanswered(error: unknown): never {
  if (error instanceof HoldfastError) throw error;
  throw new HoldfastError('HF_BUSY', `this node cannot mend it now: ${(error as Error).message}`);
}
