/** Probes a VM and shuts it down through its QEMU guest agent, which needs no network. */

import type { CommandRunner } from '../../os/process.js';
import { runProgram } from '../../os/programs.js';
import { parseXml } from '../../os/xml.js';
import { childOf, devicesOf } from './domain.js';

const channelName = 'org.qemu.guest_agent.0';
/**
 * libvirt waits this long at most, once for its handshake and once for the answer. It also waits up to 30 s for another
 * client of the guest agent, such as a backup. virsh is ended before that, so that this wait never counts as a failure.
 */
const longestTimeoutS = 10;
const virshMs = 25_000;

export function hasGuestAgentChannel(definition: string): boolean {
  return devicesOf(parseXml(definition)).some(
    (device) => device.name === 'channel' && childOf(device, 'target')?.attributes.get('name') === channelName,
  );
}

export const noChannel = `it has no channel ${channelName}: add one with 'virsh edit', and restart the VM`;

/**
 * Resolves with the reason for a failure; null if the guest has answered. libvirt-dbus does not offer `guest-ping`, and
 * the agent refuses the other commands while a backup has frozen its file systems.
 * Rejects if libvirt itself does not answer
 */
export async function pingGuestAgent(run: CommandRunner, uuid: string, timeoutMs: number): Promise<string | null> {
  const timeoutS = Math.min(longestTimeoutS, Math.ceil(timeoutMs / 1_000));
  const end = await runProgram(
    {
      file: 'virsh',
      args: ['qemu-agent-command', uuid, '--timeout', String(timeoutS), '{"execute":"guest-ping"}'],
      timeoutMs: virshMs,
    },
    run,
  );
  if (end.kind !== 'exit') throw new Error(`virsh failed: ${end.failure}`);
  return end.status === 0 ? null : (end.stderr.split('\n')[0] ?? '').replace(/^error: /, '');
}

/**
 * Never rejects, and says nothing about the result. It runs virsh, because the call lasts until the guest is off, and
 * libvirt-dbus has only a few threads for all VMs.
 */
export async function requestShutdown(run: CommandRunner, uuid: string): Promise<void> {
  const args = ['shutdown', uuid, '--mode', 'agent'];
  await runProgram({ file: 'virsh', args, timeoutMs: virshMs }, run).catch(() => undefined);
}
