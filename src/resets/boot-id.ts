/**
 * Compares boot ids. The agent's have the form `MACHINE.BOOT`, but a boot that has left no notes is known only from the
 * journal, which has only the kernel's part.
 */

export function kernelPartOf(bootId: string): string {
  return bootId.slice(bootId.indexOf('.') + 1);
}

export function isSameBoot(a: string | null | undefined, b: string | null | undefined): boolean {
  return a != null && b != null && kernelPartOf(a) === kernelPartOf(b);
}
