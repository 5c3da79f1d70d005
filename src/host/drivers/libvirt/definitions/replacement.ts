/** Checks a definition that an operator has written, before it replaces a working one in the cluster. */

import { HoldfastError } from '../../../../core/errors.js';
import type { Virsh } from '../virsh.js';
import { splitDefinition } from './definition.js';

/**
 * libvirt cannot validate a definition without storing it, but it can translate one into QEMU's command line. That also
 * fails for some valid ones, so a failure counts only if the present definition passes.
 * @throws HF_ARGUMENT, HF_BUSY
 */
export async function validateReplacement(virsh: Virsh, before: string, after: string): Promise<void> {
  const failureOf = (definition: string): Promise<string | null> =>
    virsh.whyUntranslatable(splitDefinition(definition).xml).catch(({ message }: Error) => {
      const text = `libvirt on this node cannot check the new definition (${message}): apply the file on another node`;
      throw new HoldfastError('HF_BUSY', text);
    });
  const failure = await failureOf(after);
  if (failure === null || (await failureOf(before)) !== null) return;
  const remedy = "correct it, or make this change with 'virsh edit' on the VM's node";
  throw new HoldfastError('HF_ARGUMENT', `libvirt rejects the new definition (${failure}): ${remedy}`);
}
