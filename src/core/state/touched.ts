/** Which resources a command may have changed. Several commands are applied in one event, so the state does not tell later. */

import { type ClusterState, type Command, partsOf, type ServiceRecord } from './cluster-state.js';

/** The record is undefined if the resource does not exist. */
export type Touched = readonly (readonly [sid: string, record: ServiceRecord | undefined])[];

/** @param state the state right after the command */
export function touchedBy(command: Command, { services }: ClusterState): Touched {
  const touched: Touched[number][] = [];
  for (const part of partsOf(command)) if ('sid' in part) touched.push([part.sid, services[part.sid]]);
  if (command.type !== 'node-fenced' && command.type !== 'node-released') return touched;
  for (const record of Object.values(services))
    if (record.nodeId === command.nodeId) touched.push([record.sid, record]);
  return touched;
}
