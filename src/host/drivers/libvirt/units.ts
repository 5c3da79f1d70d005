/** Reads the sizes in a VM's definition as libvirt does (`virScaleInteger`). */

const prefixes = 'kmgtpe';

/** Returns NaN for a size that libvirt would reject. Without a unit, it is in KiB. */
export function bytesOf(amount: string | undefined, unit: string | undefined): number {
  if (!/^\s*\+?\d+\s*$/.test(amount ?? '')) return Number.NaN;
  const lower = unit?.toLowerCase() || 'k';
  if (['b', 'byte', 'bytes'].includes(lower)) return Number(amount);
  const [, prefix, ending] = /^([kmgtpe])(|ib|b)$/.exec(lower) ?? [];
  if (prefix === undefined) return Number.NaN;
  return Number(amount) * (ending === 'b' ? 1_000 : 1_024) ** (prefixes.indexOf(prefix) + 1);
}
