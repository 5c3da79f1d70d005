/** What the agent asks about the definitions of VMs: when one is added, replaced, exported or probed. */

import { HoldfastError } from '../../../core/errors.js';
import type { HostGuest } from '../../../core/protocol/messages.js';
import type { DefinedVms, FoundResource, ResourceDefinition } from '../../../ports/resource-driver.js';
import { parseXml } from '../../os/xml.js';
import { nameOf } from '../outcomes.js';
import { runningVms } from '../running-guests.js';
import { withoutDaemon } from './checks/check.js';
import { definitionFormat } from './definitions/file-format.js';
import { validateReplacement } from './definitions/replacement.js';
import { findSightings } from './definitions/sightings.js';
import { policyFlawOf, withPolicy } from './disks/error-policy.js';
import { namesIn } from './domain.js';
import { isMissing, isUnreadable, noLibvirt } from './errors.js';
import { hasGuestAgentChannel, noChannel, pingGuestAgent } from './guest-agent.js';
import { pathUuid } from './libvirt.js';
import type { VmHost } from './vm-host.js';

export function definedVms(host: VmHost): DefinedVms & Pick<VmHost, 'definitions'> {
  const { definitions, libvirt } = host;
  return {
    definitions,
    format: definitionFormat,
    guestAgent: {
      obstacleOf: ({ definition }) => (hasGuestAgentChannel(definition) ? null : noChannel),
      ping: (resource, timeoutMs) => pingGuest(host, resource, timeoutMs),
    },
    find: (sid) => find(host, sid),
    sightingsOf: async (vms) => (withoutDaemon(host) === null ? findSightings(libvirt, vms) : []),
    validateReplacement: (before, after) => validateReplacement(host.virsh, before, after),
    titleOf: (sid) => definitions.recordOf(sid)?.domain.title ?? '',
    flawOf: (resource) => {
      const text = policyFlawOf(resource.definition);
      return text === null ? null : { text, fix: () => definitions.redefine(resource, withPolicy) };
    },
  };
}

export async function listVms(host: VmHost): Promise<HostGuest[]> {
  const obstacle = withoutDaemon(host);
  if (obstacle !== null) {
    // VMs outlive their daemon.
    if (runningVms(host.root).length > 0) throw new HoldfastError('HF_DBUS', obstacle);
    return [];
  }
  const { libvirt, definitions } = host;
  const guests: HostGuest[] = [];
  const paths = await libvirt
    .coldStart()
    .list()
    .catch((error) => {
      throw isMissing(error) ? new HoldfastError('HF_DBUS', noLibvirt) : error;
    });
  for (const path of paths) {
    const uuid = pathUuid(path) ?? '';
    if (definitions.sidOf(uuid) !== undefined) continue;
    try {
      const { name, title } = await namesOf(host, path);
      guests.push({ sid: `vm:${name}`, title, isRunning: (await libvirt.statusOf(path)).state !== 'off' });
    } catch (error) {
      // It may have been undefined meanwhile.
      if ((await libvirt.findByUuid(uuid)) !== null) throw error;
    }
  }
  return guests;
}

/** A VM whose XML cannot be read must not hide the others. It may be running, so it is listed too. */
async function namesOf({ libvirt }: VmHost, path: string): Promise<ReturnType<typeof namesIn>> {
  try {
    return namesIn(parseXml(await libvirt.liveXmlOf(path)));
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return { name: await libvirt.nameOf(path), title: '(its definition cannot be read)' };
  }
}

async function find(host: VmHost, sid: string): Promise<FoundResource> {
  const name = nameOf(sid);
  // Its number in 'virsh list' changes with each start, and in Proxmox VE the same number may mean another VM.
  const lookup = host.libvirt.coldStart().findByName(name);
  const path = await lookup.catch((error) => {
    throw isMissing(error) ? new HoldfastError('HF_DBUS', noLibvirt) : error;
  });
  if (path === null) {
    const remedy = "check the name with 'holdfast guests', or define it first with 'virsh define'";
    throw new HoldfastError('HF_NOT_FOUND', `libvirt on this node has no VM named ${name}: ${remedy}`);
  }
  const definition = await host.definitions.forAddition(sid, path);
  return { definition, ...definitionFormat.sizeOf(definition) };
}

/** libvirt reports every failure alike, so one counts only while libvirt answers and the VM executes with its channel. */
async function pingGuest(host: VmHost, resource: ResourceDefinition, timeoutMs: number): Promise<string | null> {
  const { uuid } = host.definitions.parse(resource).domain;
  const failure = await pingGuestAgent(host.runVirsh, uuid, timeoutMs);
  if (failure === null) return null;
  const path = await host.libvirt.findByUuid(uuid);
  if (path === null || (await host.libvirt.statusOf(path)).state !== 'running') throw new Error(failure);
  if (!hasGuestAgentChannel(await host.libvirt.liveXmlOf(path))) throw new Error(noChannel);
  return failure;
}
