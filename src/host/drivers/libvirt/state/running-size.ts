/**
 * A VM whose definition has shrunk keeps its size until its next start. That size is a part of its running configuration
 * (running.ts), and counts as long as it is the larger one.
 */

import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';
import { joinDefinition, splitDefinition } from '../definitions/definition.js';
import { type Domain, readDomain } from '../domain.js';

type Size = Pick<Domain, 'cpus' | 'memoryMiB'>;

const element = /<size cpus='(\d+)' memory='(\d+)'\/>/;

/** Returns the running configuration with the size of the run, if that exceeds the defined one. Null: the VM is off. */
export function withRunningSize(running: string, size: Size | null, defined: Size): string {
  const isLarger = size !== null && (size.cpus > defined.cpus || size.memoryMiB > defined.memoryMiB);
  const own = isLarger ? `<size cpus='${size.cpus}' memory='${size.memoryMiB}'/>` : '';
  return running.replace(element, '').replace('<running>', `<running>${own}`);
}

/** Returns the size with which a VM counts. */
export function sizeOf(definition: string): Size {
  const defined = readDomain(definition);
  const [, cpus = 0, memoryMiB = 0] = element.exec(runningOf(splitDefinition(definition).state.running)) ?? [];
  return { cpus: Math.max(defined.cpus, Number(cpus)), memoryMiB: Math.max(defined.memoryMiB, Number(memoryMiB)) };
}

/**
 * Returns an operator's new definition, which counts with the size of the old one until its owner finds the VM off.
 * @param before null if the VM does not run
 */
export function withSizeOf(before: string | null, definition: string): string {
  const { xml, state } = splitDefinition(definition);
  const was = runningOf(state.running);
  const running = withRunningSize(was, before === null ? null : sizeOf(before), readDomain(xml));
  if (running === was) return definition;
  return joinDefinition({ xml, state: { ...state, running: brotliCompressSync(running).toString('base64') } });
}

export const asDefined = '<running><devices></devices></running>';

/** It has a few hundred bytes, so it is decoded in place. */
function runningOf(stored: string | undefined): string {
  return stored === undefined ? asDefined : brotliDecompressSync(Buffer.from(stored, 'base64')).toString();
}
