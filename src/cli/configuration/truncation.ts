/** Recognizes an export that was cut off, as by a full disk. Most beginnings of one are valid TOML. */

import { HoldfastError } from '../../core/errors.js';
import { clusterOptions } from '../../core/state/settings.js';

export const heading = "# A Holdfast cluster, for 'holdfast apply'. See holdfast-cluster.toml(5).";
export const lastLine = '# End of the export.';
/** It precedes all keys, so a file that has any of them has this too. */
export const announcement = `# Keep the line '${lastLine}', which shows that the file is complete.`;

/** @throws HF_ARGUMENT */
export function refuseTruncated(name: string, text: string, content: Readonly<Record<string, unknown>>): void {
  const lines = text.split('\n').map((line) => line.trim());
  const isAnnounced = lines.includes(announcement);
  if (isAnnounced ? lines.includes(lastLine) : !(lines.includes(heading) && endsInOptions(content))) return;
  const otherwise = isAnnounced ? `add the line '${lastLine}'` : 'delete its first line';
  const remedy = `restore it or export it again; if you have shortened it on purpose, ${otherwise}`;
  throw new HoldfastError('HF_ARGUMENT', `${name} is an export that has been cut off: ${remedy}`);
}

/** The exports of version 0.2.0 have no last line, but begin with all its options in this order. */
function endsInOptions({ format: _, options = {}, ...later }: Readonly<Record<string, unknown>>): boolean {
  const all = Object.values(clusterOptions).flatMap(({ pveName, since }) => (since <= 3 ? pveName : []));
  const given = Object.keys(options ?? {});
  return Object.keys(later).length === 0 && given.length < all.length && given.every((key, at) => key === all[at]);
}
