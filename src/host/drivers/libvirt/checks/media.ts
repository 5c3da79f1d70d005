/** Names the media without which a VM would start, because a node lacks their files. */

import { type Problem, problem } from '../../../../core/problem.js';
import type { Finding } from '../../../../ports/finding.js';
import type { Vm } from '../definitions/definition.js';
import { type Domain, type Image, readDomain } from '../domain.js';
import { decodeState } from '../state/encoding.js';
import { runningIn, withDevices } from '../state/running.js';
import { isSeed, storedSeed } from '../state/seed.js';
import type { VmHost } from '../vm-host.js';

function optionalOf({ images }: Domain): (Image & { readonly file: string })[] {
  return images.flatMap(({ file, ...image }) =>
    image.isOptional && image.pool === null && file !== null ? { ...image, file } : [],
  );
}

function wordsFor({ file, drive }: Image): string {
  return drive === null ? `its optional disk ${file}` : `the medium ${file} in its drive ${drive}`;
}

function remedyFor({ name }: Domain, { drive }: Image): string {
  const eject = drive === null ? '' : `, or run 'virsh change-media ${name} ${drive} --eject --config --live'`;
  return `put it on shared storage${eject}`;
}

/** Returns what a start on this node would drop. A medium whose server hangs is left to the start, which reports it. */
export async function missingMedia({ requirements }: VmHost, vm: Vm): Promise<Finding[]> {
  const { cluster, resource } = vm;
  const { devices } = runningIn(resource.place === 'elsewhere' ? await decodeState(cluster.state.running) : null);
  const domain = devices === '' ? vm.domain : readDomain(withDevices(cluster.xml, devices));
  const seed = storedSeed(await decodeState(cluster.state.seed), domain)?.file;
  const media = optionalOf(domain).filter(({ file }) => file !== seed);
  const missing: readonly string[] = await requirements.missingFiles(media.map(({ file }) => file)).catch(() => []);
  const defined = vm.domain.images.map(({ file }) => file);
  return media.flatMap((image): Finding[] => {
    if (missing.includes(image.file)) {
      const cause = `${wordsFor(image)} is missing, so it runs here without it`;
      return [{ ...problem(cause, remedyFor(domain, image)), effect: 'starts-incomplete' }];
    }
    if (image.drive === null || defined.includes(image.file)) return [];
    const cause = `${wordsFor(image)} is inserted in the running VM only, so its next start drops it`;
    return [
      {
        ...problem(cause, "insert it with 'virsh change-media --config' too, or eject it"),
        effect: 'starts-incomplete',
      },
    ];
  });
}

/** Returns the media that only this node has, as far as it can tell alone. */
export async function localMedia({ disks, files }: VmHost, domain: Domain): Promise<Problem[]> {
  const remarks: Problem[] = [];
  for (const image of optionalOf(domain)) {
    if (!(await disks.isLocal(image.file))) continue;
    if (await isSeed(image.file, files).catch(() => false)) continue;
    const cause = `${wordsFor(image)} is on this node's own disk, so a move to a node without that file drops it`;
    remarks.push(problem(cause, remedyFor(domain, image)));
  }
  return remarks;
}

/** Returns the media that libvirt has dropped from a VM that it has just started. */
export function droppedMedia(defined: Domain, live: Domain): string[] {
  const kept = new Set(live.images.map(({ file }) => file));
  return optionalOf(defined).flatMap((image) => (kept.has(image.file) ? [] : wordsFor(image)));
}
