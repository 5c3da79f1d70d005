/** A node with its lease, its resources, and switches that break it. */

import type { Fault } from '../../../sim/faults.js';
import { isBeingPowerFenced } from '../../text/fence-devices.js';
import { rebootAdvice } from '../../text/power-off.js';
import { kindOf } from '../../text/resources.js';
import { seconds } from '../../text/times.js';
import type { NodeView, Part, ServiceView } from '../../view.js';
import type { Choice } from '../choice.js';
import type { Send } from '../simulator.js';
import { ServiceChip } from './service-chip.js';

const labels: Readonly<Record<Part, string>> = {
  power: 'Power',
  network: 'Network',
  corosync: 'Corosync',
  agent: 'Agent',
  watchdog: 'Watchdog',
  disk: 'Disk',
};
const onCard = ['power', 'network', 'corosync', 'agent'] as const;
const inPanel = ['watchdog', 'disk'] as const;

/** Returns the switches for the side panel. The cards of a large cluster have none. */
export function partsInPanel(nodeCount: number): readonly Part[] {
  return nodeCount > mostLargeCards ? [...onCard, ...inPanel] : inPanel;
}

/** The largest number of nodes for which there is room for large cards and lanes. */
export const mostLargeCards = 6;

/** Breaks a part of the node, or repairs it if it is broken. */
export function breakPart({ nodeId, works }: NodeView, part: Part, send: Send): void {
  const isRepair = works?.[part] === false;
  const faults: Readonly<Record<Part, Fault>> = {
    power: isRepair ? { kind: 'power-on', nodes: [nodeId] } : { kind: 'power-off', nodes: [nodeId] },
    network: { kind: 'cable', node: nodeId, plugged: isRepair },
    corosync: { kind: 'corosync', node: nodeId, runs: isRepair },
    agent: isRepair ? { kind: 'start-agent', node: nodeId } : { kind: 'kill-agent', node: nodeId, restartMs: null },
    watchdog: { kind: 'watchdog-fails', node: nodeId, how: isRepair ? null : 'gone' },
    disk: { kind: 'disk-full', node: nodeId, full: !isRepair },
  };
  send({ type: 'act', fault: faults[part] });
}

export function Switch({ node, part, send }: { node: NodeView; part: Part; send: Send }) {
  if (node.works === null) return null;
  const isDead = part !== 'power' && part !== 'network' && !node.works.power;
  return (
    <Toggle
      text={labels[part]}
      label={`${labels[part]} of ${node.name}`}
      isOn={node.works[part]}
      isDead={isDead}
      act={() => breakPart(node, part, send)}
    />
  );
}

interface ToggleProps {
  readonly text: string;
  /** For screen readers. */
  readonly label?: string;
  readonly isOn: boolean;
  readonly isDead?: boolean;
  readonly act: () => void;
}

export function Toggle({ text, label = text, isOn, isDead = false, act }: ToggleProps) {
  return (
    <label class="switch">
      {text}
      <button type="button" role="switch" aria-checked={isOn} aria-label={label} disabled={isDead} onClick={act} />
    </label>
  );
}

interface CardProps {
  readonly node: NodeView;
  /** Those that run here, or are arriving. */
  readonly services: readonly ServiceView[];
  readonly isDense: boolean;
  readonly isOld: boolean;
  readonly choice: Choice;
  readonly choose: (choice: Choice) => void;
  /** Shows all resources of the node in the list. */
  readonly list: (node: string) => void;
  readonly send: Send;
}

/** The most resources on a card. If there are more, it names only those with a fault, and the list has them all. */
const mostChips = { large: 24, dense: 6 } as const;

export function NodeCard({ node, services, isDense, isOld, choice, choose, list, send }: CardProps) {
  const isChosen = choice !== null && 'node' in choice && choice.node === node.name;
  const most = isDense ? mostChips.dense : mostChips.large;
  const isFull = services.length > most;
  const named = isFull ? services.filter((service) => kindOf(service) !== 'running').slice(0, most) : services;
  return (
    <article class={`node ${node.phase}${isChosen ? ' chosen' : ''}`} aria-label={node.name}>
      <button type="button" class="title" aria-pressed={isChosen} onClick={() => choose({ node: node.name })}>
        <strong>{node.name}</strong> {node.state}
      </button>
      {!isOld && <RebootVerdict node={node} isBrief={isDense} />}
      {!isOld && !(isDense && node.phase === 'held') && <Lease node={node} services={services.length} />}
      <ul class="chips" aria-label={`Resources on ${node.name}`}>
        {named.map((service) => (
          <li key={service.sid}>
            <ServiceChip service={service} node={node.name} choice={choice} choose={choose} />
          </li>
        ))}
        {isFull && (
          <li>
            <button type="button" class="link" onClick={() => list(node.name)}>
              {services.length} resources
            </button>
          </li>
        )}
      </ul>
      {node.works !== null && (
        <div class="switches">
          {onCard.map((part) => (
            <Switch key={part} node={node} part={part} send={send} />
          ))}
        </div>
      )}
    </article>
  );
}

/** Says whether a node in maintenance may be rebooted. */
export function RebootVerdict({ node: { powerOff }, isBrief = false }: { node: NodeView; isBrief?: boolean }) {
  if (powerOff === null) return null;
  const { tone, text } = rebootAdvice(powerOff);
  return (
    <div class={`reboot ${tone}`}>
      <b>{text}</b>
      {!isBrief && [powerOff.answer, ...powerOff.warnings].map((line) => <p key={line}>{line}</p>)}
    </div>
  );
}

function Lease({ node, services }: { node: NodeView; services: number }) {
  const { phase, lease } = node;
  const takeoverInMs = phase === 'lost' && !isBeingPowerFenced(node) ? node.takeoverInMs : null;
  if (lease !== null) {
    return (
      <div class="lease">
        <span>{phase === 'apart' ? 'Lease, over the heartbeat disk' : 'Lease'}</span> <b>{seconds(lease.leftMs)}</b>
        <i style={{ '--share': Math.min(1, lease.leftMs / lease.lengthMs) }} />
      </div>
    );
  }
  // In a live cluster, only a node's own agent knows its lease.
  const text = {
    idle: services === 0 ? 'Runs nothing' : 'Nothing resets it if it is lost',
    proved: 'Proved to run nothing',
    lost: isBeingPowerFenced(node) ? 'Being powered off' : 'May still run',
    held: 'Holds a lease',
    apart: 'Kept alive by the heartbeat disk',
    ending: 'Its lease is expiring',
  }[phase];
  return (
    <div class="lease">
      <span>{takeoverInMs === null ? text : 'Failover in'}</span>{' '}
      <b>{takeoverInMs === null ? '' : seconds(takeoverInMs)}</b>
      <i style={{ '--share': phase === 'held' || phase === 'apart' ? 1 : 0 }} />
    </div>
  );
}
