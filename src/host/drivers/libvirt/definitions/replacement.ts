/** Checks a definition that an operator has written, before it replaces a working one in the cluster. */

import { HoldfastError } from '../../../../core/errors.js';
import type { runProcess } from '../../../os/process.js';
import { splitDefinition } from './definition.js';

const limitMs = 30_000;
/** libvirt-dbus does not offer this call. The input of a child of Node is a socket, which virsh could not open. */
const translate = 'cat | virsh domxml-to-native qemu-argv --xml /dev/stdin >/dev/null';

/**
 * libvirt cannot validate a definition without storing it, but it can translate one into QEMU's command line. That also
 * fails for some valid ones, so a failure counts only if the present definition passes.
 * @throws HF_ARGUMENT, HF_BUSY
 */
export async function validateReplacement(run: typeof runProcess, before: string, after: string): Promise<void> {
  const failureOf = async (script: string, definition?: string): Promise<string | null> => {
    const end = await run({
      file: '/bin/sh',
      args: ['-c', script],
      environment: { PATH: process.env.PATH ?? '', LC_ALL: 'C' },
      input: definition === undefined ? '' : splitDefinition(definition).xml,
      timeoutMs: limitMs,
      killGraceMs: 1_000,
      keepBytes: 4_096,
    });
    if (end.kind !== 'exit') throw unchecked(`virsh ended with ${end.kind}`);
    // Further lines quote the XML, which may have a password.
    return end.status === 0 ? null : (end.stderr.split('\n')[0] ?? '');
  };
  const failure = await failureOf(translate, after);
  if (failure === null) return;
  if ((await failureOf(translate, before)) === null) {
    const remedy = "correct it, or make this change with 'virsh edit' on the VM's node";
    throw new HoldfastError('HF_ARGUMENT', `libvirt rejects the new definition (${failure}): ${remedy}`);
  }
  if ((await failureOf('virsh version')) !== null) throw unchecked(failure);
}

function unchecked(why: string): HoldfastError {
  const text = `libvirt on this node cannot check the new definition (${why}): apply the file on another node`;
  return new HoldfastError('HF_BUSY', text);
}
