/** Checks whether this node can run a VM under Holdfast's control. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { problem } from '../../../../core/problem.js';
import { type Finding, preventsStart } from '../../../../ports/finding.js';
import type { ResourceDefinition } from '../../../../ports/resource-driver.js';
import { parseVm, type Vm } from '../definitions/definition.js';
import { runningWithoutPolicy } from '../disks/error-policy.js';
import { isMissing } from '../errors.js';
import type { VmHost } from '../vm-host.js';
import { missingMedia } from './media.js';
import { migrationFindings } from './migratability.js';

export async function checkVm(host: VmHost, resource: ResourceDefinition): Promise<readonly Finding[]> {
  const { sid, place } = resource;
  const vm = parseVm(resource);
  const { domain } = vm;
  let path: string | null;
  try {
    path = await host.libvirt.findByUuid(domain.uuid);
  } catch (error) {
    const text = isMissing(error) ? 'libvirt-dbus is missing: install the package' : withoutDaemon(host);
    if (text === null) throw error;
    return [{ text, effect: 'cannot-run-yet' }];
  }
  const state = path === null ? 'off' : (await host.libvirt.statusOf(path)).state;
  const missing = [
    ...(await host.preflight.findings(domain, resource)),
    ...(await host.definitions.findings(sid, domain, path)),
  ];
  // The findings so far name their remedies, and libvirt would only repeat them.
  if (path === null && !missing.some(preventsStart)) missing.push(...(await rejection(host, vm)));
  missing.push(
    ...(await migrationFindings(host, vm, path, state === 'off')),
    ...(await host.answers.findings(vm)),
    ...(await missingMedia(host, vm)),
  );
  if (path === null) return missing;
  const unprotected = state === 'off' ? null : runningWithoutPolicy(sid, await host.libvirt.liveXmlOf(path));
  if (unprotected !== null) missing.push({ ...unprotected, effect: 'advice' });
  if (place === 'being-added' && state === 'off' && (await host.libvirt.hasSavedState(path))) {
    const remedy = `run 'virsh start ${domain.name}' if it has not run elsewhere since, and otherwise 'virsh managedsave-remove ${domain.name}'`;
    missing.push({
      text: `it has a saved memory state on this node, which Holdfast would discard: ${remedy}`,
      effect: 'unsafe',
    });
  }
  if (!(await host.libvirt.startsAtBoot(path))) return missing;
  const why = 'libvirt would start it whenever the node boots, even if it runs elsewhere';
  const atBoot = problem(why, `run 'virsh autostart --disable ${domain.name}'`);
  const known = path;
  return [...missing, { ...atBoot, effect: 'unsafe', fix: () => host.libvirt.keepOffAtBoot(known) }];
}

/**
 * Lets libvirt validate the definition. Only defining it is conclusive, and the translation into QEMU's command line, which
 * stores nothing, fails for all that libvirt rejects and for a few others. So the first is tried only if the second fails.
 */
async function rejection({ answers, virsh, definitions }: VmHost, vm: Vm): Promise<Finding[]> {
  const { xml } = vm.cluster;
  const reason = await answers.to(xml, async () =>
    (await virsh.whyUntranslatable(xml)) === null ? null : definitions.whyRejected(vm),
  );
  const remedy = "install what it lacks, or change the VM with 'virsh edit'";
  if (reason === null) return [];
  return [{ ...problem(`libvirt on this node rejects its definition (${reason})`, remedy), effect: 'cannot-run' }];
}

/** Returns why libvirt cannot answer here, or null if it may answer later. */
export function withoutDaemon(host: VmHost): string | null {
  const sockets = ['libvirt-sock', 'virtqemud-sock'].map((name) => join(host.root, 'run/libvirt', name));
  return sockets.some((socket) => existsSync(socket)) ? null : 'libvirt is not running: install or start it';
}
