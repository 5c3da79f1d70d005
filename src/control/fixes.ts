/** Fixes what would harm a resource on this node, if a client asks for that, and reports it. */

import { HoldfastError } from '../core/errors.js';
import { withoutRemedy } from '../core/problem.js';
import type { Finding } from '../ports/finding.js';
import type { ResourceDefinition, ResourceDriver } from '../ports/resource-driver.js';

export interface Wish {
  /** The client asks for fixes. */
  readonly fix: boolean;
  /** False for a preview, which only reports what would be fixed. */
  readonly isReal: boolean;
}

/** Fixes what a check has found, as far as possible. Returns a sentence for each fix. */
export async function fixFindings(findings: readonly Finding[], { fix, isReal }: Wish): Promise<string[]> {
  const fixed: string[] = [];
  for (const finding of findings) {
    if (finding.fix === undefined || !fix) continue;
    if (isReal) await finding.fix().catch(unanswered);
    fixed.push(`${isReal ? 'fixed' : 'would be fixed'}: ${withoutRemedy(finding)}`);
  }
  return fixed;
}

/**
 * Checks the definition of a resource for a flaw, and fixes it. Returns the definition that the cluster should have,
 * and the warnings about it.
 * @param node where it runs, if that is another node: it can be fixed only there
 */
export async function fixFlaw(
  driver: ResourceDriver,
  resource: ResourceDefinition,
  { fix, isReal }: Wish,
  node: string | null = null,
): Promise<{ readonly definition: string; readonly warnings: readonly string[] }> {
  const { sid, definition } = resource;
  const flaw = driver.vms?.flawOf(resource) ?? null;
  if (flaw === null) return { definition, warnings: [] };
  if (!fix || node !== null) {
    const where = node === null ? '' : ` on ${node}`;
    return { definition, warnings: [`${flaw.text}: run 'holdfast check --fix ${sid}'${where}`] };
  }
  if (!isReal) return { definition, warnings: [`would be fixed: ${flaw.text}`] };
  const fixed = await flaw.fix().catch(unanswered);
  const done = (await mayRunHere(driver, resource)) ? 'fixed, effective at the next start; until then,' : 'fixed:';
  return { definition: fixed, warnings: [`${done} ${flaw.text}`] };
}

/** Looks for its usage, because a monitor may act on the resource, and must not overlap with another operation. */
async function mayRunHere(driver: ResourceDriver, resource: ResourceDefinition): Promise<boolean> {
  return (await driver.findUsage?.(resource).catch(() => undefined)) !== null;
}

function unanswered(error: unknown): never {
  if (error instanceof HoldfastError) throw error;
  throw new HoldfastError('HF_BUSY', `this node cannot fix it now: ${(error as Error).message}`);
}
