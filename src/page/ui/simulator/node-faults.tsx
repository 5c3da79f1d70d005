/** A simulated node with its lease, and the switches that break it. */

import { useState } from 'react';
import type { Fault } from '../../../sim/faults.js';
import type { NodePart, SimulatedNode } from '../../simulator/view.js';
import { isBeingPowerFenced } from '../../text/fence-devices.js';
import { seconds } from '../../text/times.js';
import { NodeLink } from '../kit/links.js';
import { Meter } from '../kit/state.js';
import { Button, ExpandableSection } from '../patternfly.js';
import { Condition, Toggle } from './toggle.js';

export type Act = (fault: Fault) => void;

/** Returns the fault that breaks a part of the node, or repairs it if it is broken. */
export function toggled({ nodeId, works }: SimulatedNode, part: NodePart): Fault {
  const isRepair = !works[part];
  const faults: Readonly<Record<NodePart, Fault>> = {
    power: { kind: isRepair ? 'power-on' : 'power-off', nodes: [nodeId] },
    network: { kind: 'cable', node: nodeId, plugged: isRepair },
    corosync: { kind: 'corosync', node: nodeId, runs: isRepair },
    agent: isRepair ? { kind: 'start-agent', node: nodeId } : { kind: 'kill-agent', node: nodeId, restartMs: null },
    watchdog: { kind: 'watchdog-fails', node: nodeId, how: isRepair ? null : 'gone' },
    disk: { kind: 'disk-full', node: nodeId, full: !isRepair },
  };
  return faults[part];
}

const labels: Readonly<Record<NodePart, string>> = {
  power: 'Power',
  network: 'Network',
  corosync: 'Corosync',
  agent: 'Agent',
  watchdog: 'Watchdog',
  disk: 'Disk',
};

interface NodeProps {
  readonly node: SimulatedNode;
  readonly act: Act;
}

/** @param isShown the page of this node is beside it */
export function NodeFaults({ node, act, isShown }: NodeProps & { isShown: boolean }) {
  const [choice, setChoice] = useState<boolean | null>(null);
  const isExpanded = choice ?? isShown;
  return (
    <article className="stack tight" aria-label={node.name}>
      <div className="row apart">
        <span>
          <NodeLink name={node.name} /> {node.state}
        </span>
        <span className="subtle lease">{leaseText(node)}</span>
      </div>
      {node.lease !== null && (
        <Meter label={`Lease of ${node.name}`} share={Math.min(1, node.lease.leftMs / node.lease.lengthMs)} />
      )}
      <Parts node={node} act={act} parts={['power', 'network', 'corosync', 'agent']} />
      <ExpandableSection
        toggleText={`Other faults of ${node.name}`}
        isExpanded={isExpanded}
        onToggle={() => setChoice(!isExpanded)}
      >
        {isExpanded && <OtherFaults node={node} act={act} />}
      </ExpandableSection>
    </article>
  );
}

function leaseText(node: SimulatedNode): string {
  const { phase, lease, takeoverInMs, bootsInMs, resources } = node;
  if (lease !== null)
    return `${phase === 'apart' ? 'Lease over the heartbeat disk' : 'Lease'}: ${seconds(lease.leftMs)}`;
  if (phase === 'lost' && isBeingPowerFenced(node)) return 'Being powered off';
  if (phase === 'lost' && takeoverInMs !== null) return `Failover in ${seconds(takeoverInMs)}`;
  if (bootsInMs !== null) return `Boots in ${seconds(bootsInMs)}`;
  if (phase === 'lost') return 'May still run';
  if (phase === 'proved') return 'Proved to run nothing';
  return resources === 0 ? 'Runs nothing' : 'Nothing resets it if it is lost';
}

function Parts({ node, act, parts }: NodeProps & { parts: readonly NodePart[] }) {
  return (
    <div className="switches">
      {parts.map((part) => (
        <Toggle
          key={part}
          text={labels[part]}
          of={`of ${node.name}`}
          isOn={node.works[part]}
          isDisabled={part !== 'power' && part !== 'network' && !node.works.power}
          toggle={() => act(toggled(node, part))}
        />
      ))}
    </div>
  );
}

const rebootOffMs = 20_000;
/** A node that is shut down stays off until the user powers it on. */
const shutdownOffMs = 30 * 24 * 3_600_000;

function OtherFaults({ node, act }: NodeProps) {
  const { name, nodeId, works, links, bmc, pulseDisk } = node;
  const directions = links.flatMap(({ to, toId, sends, receives }) => [
    { text: `To ${to}`, of: `from ${name}`, from: nodeId, end: toId, isOn: sends },
    { text: `From ${to}`, of: `to ${name}`, from: toId, end: nodeId, isOn: receives },
  ]);
  const shutDown = (how: 'reboot' | 'poweroff', offMs: number): void =>
    act({ kind: 'shutdown', nodes: [nodeId], how, offMs });
  return (
    <div className="stack tight">
      <Parts node={node} act={act} parts={['watchdog', 'disk']} />
      {links.length > 0 && <p className="subtle">Messages that get through</p>}
      <div className="switches">
        {directions.map(({ from, end, ...shown }) => (
          <Toggle key={shown.text} {...shown} toggle={() => act({ kind: 'link', from, to: end, works: !shown.isOn })} />
        ))}
      </div>
      {bmc !== null && (
        <Condition
          text="BMC"
          conditions={[
            ['works', 'works'],
            ['silent', 'is silent'],
          ]}
          how={bmc}
          labelOf={(words) => `The BMC of ${name} ${words}`}
          set={(how) => act({ kind: 'bmc', node: nodeId, how })}
        />
      )}
      {pulseDisk !== null && (
        <Condition
          text="Heartbeat disk"
          conditions={[
            ['works', 'works'],
            ['fails', 'fails'],
            ['hangs', 'hangs'],
          ]}
          how={pulseDisk}
          labelOf={(words) => `The heartbeat disk ${words} on ${name}`}
          set={(how) => act({ kind: 'pulse-disk', node: nodeId, how })}
        />
      )}
      <div className="row">
        <Button size="sm" variant="secondary" isDisabled={!works.power} onClick={() => shutDown('reboot', rebootOffMs)}>
          Reboot
        </Button>
        <Button
          size="sm"
          variant="secondary"
          isDisabled={!works.power}
          onClick={() => shutDown('poweroff', shutdownOffMs)}
        >
          Shut down
        </Button>
      </div>
    </div>
  );
}
