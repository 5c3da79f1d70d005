/** Checks whether this node can run a VM under Holdfast's control. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { problem } from '../../../../core/problem.js';
import type { Finding, ResourceDefinition } from '../../../../ports/resource-driver.js';
import { readDomain } from '../domain.js';
import { isMissing } from '../errors.js';
import type { VmHost } from '../vm-host.js';

export async function checkVm(host: VmHost, resource: ResourceDefinition): Promise<readonly Finding[]> {
  const { sid, definition, place } = resource;
  const domain = readDomain(definition);
  let path: string | null;
  try {
    path = await host.libvirt.findByUuid(domain.uuid);
  } catch (error) {
    const text = isMissing(error) ? 'libvirt-dbus is missing: install the package' : withoutDaemon(host);
    if (text === null) throw error;
    return [{ text, prevents: true }];
  }
  const missing: Finding[] = await host.preflight.findings(domain, resource);
  missing.push(...(await host.definitions.findings(sid, domain, path)));
  if (path === null) return missing;
  const { state } = await host.libvirt.statusOf(path);
  if (place === 'being-added' && state === 'off' && (await host.libvirt.hasSavedState(path))) {
    const remedy = `run 'virsh start ${domain.name}' if it has not run elsewhere since, and otherwise 'virsh managedsave-remove ${domain.name}'`;
    missing.push({
      text: `it has a saved memory state on this node, which Holdfast would discard: ${remedy}`,
      prevents: false,
    });
  }
  if (!(await host.libvirt.startsAtBoot(path))) return missing;
  const why = 'libvirt would start it whenever the node boots, even if it runs elsewhere';
  const atBoot = problem(why, `run 'virsh autostart --disable ${domain.name}'`);
  const known = path;
  return [...missing, { ...atBoot, prevents: false, fix: () => host.libvirt.keepOffAtBoot(known) }];
}

/** Returns why libvirt cannot answer here, or null if it may answer later. */
export function withoutDaemon(host: VmHost): string | null {
  const sockets = ['libvirt-sock', 'virtqemud-sock'].map((name) => join(host.root, 'run/libvirt', name));
  return sockets.some((socket) => existsSync(socket)) ? null : 'libvirt is not running: install or start it';
}
