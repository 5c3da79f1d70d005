import type { Command, FencingProof } from './cluster-state.js';

/**
 * Who may put a command into the log. A `user` requests it on any node, and the request is forwarded to the leader. The
 * `leader` decides on it by itself, from the reports of all members.
 *
 * No other node may send the leader's commands. A node that could have another one declared fenced, or a resource
 * recovered, could make a resource run twice.
 */
export type Proposer = 'user' | 'leader';

const proposers: Readonly<Record<Exclude<Command['type'], 'node-fenced' | 'node-power'>, Proposer | 'both'>> = {
  'resource-add': 'user',
  'resource-set': 'user',
  'resource-remove': 'user',
  'resource-stop': 'user',
  'resource-restart': 'user',
  'resource-pause-probe': 'user',
  'resource-move': 'user',
  'resource-accept-older': 'user',
  'group-set': 'user',
  'group-remove': 'user',
  'rule-set': 'user',
  'rule-remove': 'user',
  'options-set': 'user',
  'channels-set': 'user',
  batch: 'user',
  'node-maintenance': 'user',
  'fence-device-set': 'user',
  'fence-device-remove': 'user',
  'fence-devices-check': 'user',
  disarm: 'user',
  arm: 'user',
  // The resource's node requests this, as it does for a changed definition.
  'service-disks-located': 'user',
  'service-claims-changed': 'user',
  'service-observed': 'user',
  'service-tpm-changed': 'user',
  'service-unstored': 'user',
  'service-drbd-changed': 'user',
  // It begins a view, and is never ordered in one.
  'quorum-forced': 'user',
  'cluster-version': 'both',
  'cluster-shutdown': 'user',
  'cluster-start': 'both',
  'cluster-stopped': 'leader',
  'cluster-started': 'leader',
  'rolling-reboot-start': 'user',
  'rolling-reboot-pause': 'user',
  'rolling-reboot-resume': 'user',
  'rolling-reboot-cancel': 'user',
  'rolling-reboot-step': 'leader',
  'rolling-reboot-halt': 'leader',
  'rolling-reboot-cleaned': 'leader',
  electorate: 'leader',
  disarmed: 'leader',
  'node-up': 'leader',
  'node-state': 'leader',
  'node-released': 'leader',
  'node-protected': 'leader',
  'node-unprotected': 'leader',
  'node-suspended': 'leader',
  'node-reading': 'leader',
  'node-forget': 'leader',
  'node-stable': 'leader',
  'fence-device-judged': 'leader',
  'service-state': 'leader',
  'service-order-dropped': 'leader',
  // On Proxmox VE, the bridge knows where an ignored guest is. The command only keeps it from starting elsewhere.
  'service-found': 'both',
  'service-probe': 'leader',
  'service-change-applied': 'leader',
  'service-running': 'leader',
  'service-rescue-expired': 'leader',
  'service-forget': 'leader',
};

/** Who can give each proof that a node is dead. */
const proofGivers: Readonly<Record<FencingProof, Proposer>> = {
  takeover: 'leader',
  reboot: 'leader',
  operator: 'user',
  device: 'leader',
  'found-off': 'leader',
};

export function mayPropose(proposer: Proposer, command: Command): boolean {
  const allowed = proposerOf(command);
  return allowed === proposer || allowed === 'both';
}

function proposerOf(command: Command): Proposer | 'both' {
  if (command.type === 'node-fenced') return proofGivers[command.proof];
  if (command.type === 'cluster-version' && command.clusterId !== undefined) return 'leader';
  // A user may only begin the validation of fence devices.
  if (command.type === 'node-power') return command.phase === 'off' && command.testedLevel !== null ? 'user' : 'leader';
  return proposers[command.type];
}
