/**
 * Debian starts corosync as a cluster of one node, so each new host has a log before it joins a real cluster. Those logs
 * have the same epochs and indexes, and different entries. The protocol would take them for copies of one log, and the
 * nodes would disagree about the state for good. So a node drops such a log when corosync gives it other nodes.
 */

import { HoldfastError } from '../errors.js';
import type { Effect } from '../protocol/effects.js';
import { type ClusterState, isSameHost } from '../state/cluster-state.js';
import type { Electorate } from '../state/electorate.js';
import { defaultOptions } from '../state/settings.js';
import { archive } from './archiving.js';
import { blankRecord, type Log, openLog } from './log.js';

/**
 * Returns true if the log was dropped. One that an operator has configured is kept by its own node, whose cluster is
 * growing.
 * @throws HF_STORE
 */
export function dropSolitaryLog(
  log: Log,
  configured: Electorate,
  selfId: number,
  bootId: string,
  effects: Effect[] = [],
): boolean {
  const { electorate, committed, record } = log;
  const [voter, ...others] = electorate?.nodes ?? [];
  if (voter === undefined || others.length > 0 || electorate?.former || electorate?.isForced) return false;
  const isOther = ({ nodeId }: { readonly nodeId: number }): boolean => nodeId !== voter.nodeId;
  if (!configured.nodes.some(isOther) || Object.values(committed.nodes).some(isOther)) return false;
  if (Object.keys(committed.services).length > 0) {
    if (voter.nodeId === selfId || !isSameHost(committed.nodes[voter.nodeId]?.bootId ?? '', bootId)) return false;
    const remedy = "stop them and holdfast, and run 'holdfast store set-aside --offline'";
    throw new HoldfastError('HF_STORE', `this host still has the resources of a cluster of its own: ${remedy}`);
  }
  if (voter.nodeId === selfId && hasSettings(committed)) return false;
  if (hasSettings(committed)) archive(log, 'solitary', null, effects);
  const { enteredEpoch, enteredFor } = record;
  Object.assign(log, openLog({ ...blankRecord(false), enteredEpoch, enteredFor }, log.options));
  return true;
}

function hasSettings({ groups, rules, fenceDevices, channels, options }: ClusterState): boolean {
  const isSet = Object.entries(defaultOptions).some(([name, value]) => Reflect.get(options, name) !== value);
  return isSet || channels !== undefined || Object.keys({ ...groups, ...rules, ...fenceDevices }).length > 0;
}
