/** Compares a node after its reboot with what it could do before. */

import { canStore } from '../../log/usable-votes.js';
import type { NodeReport } from '../../protocol/messages.js';
import { limits } from '../../state/cluster-state.js';
import type { Baseline, RollingReboot, WorkingPart } from '../../state/rolling-reboot.js';
import { list } from '../../text.js';
import { isWanted, type ManagerInput } from '../input.js';
import type { Round } from '../round.js';
import { type Wait, waitFor } from './waits.js';

/** Returns null while the node's reports are incomplete. */
export function baselineOf({ members, loads, witnessIds }: ManagerInput, nodeId: number): Baseline | null {
  const [heartbeat, report] = [members.get(nodeId), loads.get(nodeId)];
  if (heartbeat === undefined || report === undefined) return null;
  // A witness does not monitor the storage and networks of the resources, so it never finishes looking at them.
  const isLooking = report.staleSupplies !== undefined || report.supplies?.isLooking;
  if (isLooking && !witnessIds.includes(nodeId)) return null;
  const unfitSids = [...new Set(report.obstacles.flatMap(({ sid, prevents }) => (prevents ? sid : [])))];
  const parts = workingParts(report).slice(0, limits.workingParts);
  return { canRun: heartbeat.lrm.canRun, protection: heartbeat.protection, parts, unfitSids };
}

function workingParts({ supplies, storage, migration }: NodeReport): WorkingPart[] {
  const { storage: places = [], bridges = [] } = supplies ?? {};
  const all = (kind: WorkingPart['kind'], names: readonly string[]) => names.map((name) => ({ kind, name }));
  const disk = storage?.pulseDisk;
  return [
    ...all(
      'storage',
      places.flatMap(({ place, silentS, error }) => (silentS === 0 && error === null ? place : [])),
    ),
    ...all(
      'uplink',
      bridges.flatMap(({ bridge, downS }) => (downS === 0 ? bridge : [])),
    ),
    ...all(
      'network',
      bridges.flatMap(({ bridge, downS, deafS }) => (downS === 0 && deafS === 0 ? bridge : [])),
    ),
    ...all('heartbeat-disk', disk != null && disk.problem === null ? [''] : []),
    ...all('migration-network', migration?.address == null ? [] : ['']),
  ];
}

const partWords: Readonly<Record<WorkingPart['kind'], (name: string) => string>> = {
  storage: (name) => `the storage ${name}`,
  uplink: (name) => `the network ${name}`,
  network: (name) => `the network ${name}`,
  'heartbeat-disk': () => 'the heartbeat disk',
  'migration-network': () => 'the migration network',
};

/** Returns what the node still lacks; null if it is as fit as it was. */
export function unfitness(round: Round, { baseline: before, index }: RollingReboot, nodeId: number): Wait | null {
  const { input, state } = round;
  const name = round.nameOf(nodeId);
  const lacks = (cause: string, remedy = `fix that on ${name}`): Wait => waitFor('waiting', cause, remedy);
  const [heartbeat, now] = [input.members.get(nodeId), baselineOf(input, nodeId)];
  const look = "see 'holdfast status' there";
  if (heartbeat === undefined || !canStore(heartbeat)) return lacks(`${name} does not store the log yet`, look);
  if (now === null) return lacks(`${name} is still checking its storage and networks`, look);
  if (before === null) return null;
  if (now.protection !== before.protection && now.protection !== 'protected') {
    const cause = `the watchdog of ${name} does not work as before: the node was ${before.protection}, and is ${now.protection} now`;
    return lacks(cause, "see 'holdfast watchdog list' there");
  }
  if (before.canRun && !now.canRun) return lacks(`${name} cannot run resources`, look);
  const lost = before.parts.filter(
    (had) => !now.parts.some(({ kind, name }) => kind === had.kind && name === had.name),
  );
  if (lost.length > 0)
    return lacks(`${name} cannot use ${list([...new Set(lost.map((part) => partWords[part.kind](part.name)))])}`);
  const isNew = (sid: string): boolean => {
    const resource = state.services[sid];
    return (
      resource !== undefined && isWanted(resource) && resource.addedIndex < index && !before.unfitSids.includes(sid)
    );
  };
  const obstacle = input.loads.get(nodeId)?.obstacles.find(({ sid, prevents }) => prevents && isNew(sid));
  return obstacle === undefined ? null : lacks(`${name} can no longer run ${obstacle.sid}, since ${obstacle.text}`);
}
