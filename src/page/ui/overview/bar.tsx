/** The bar at the top: the cluster, the node that serves the page, the leader, the time, and in the simulator its speed. */

import { counted } from '../../../core/text.js';
import { firstCluster, type Speed } from '../../simulator/messages.js';
import { timeText } from '../../text/times.js';
import type { NodeView, View } from '../../view.js';
import type { Connection, NodeLinks } from '../host.js';
import { restart } from '../panels/simulated-run.js';
import type { Send } from '../simulator.js';

export const speeds: readonly (readonly [Speed, string])[] = [
  [1, '1×'],
  [10, '10×'],
  [60, '60×'],
  ['most', 'Max'],
];
/** At a higher speed, more has happened since. */
export const backMs = { 0: 10_000, 1: 10_000, 10: 30_000, 60: 60_000, most: 300_000 } as const;

export interface Pace {
  readonly speed: Speed;
  readonly setSpeed: (speed: Speed) => void;
  readonly isRunning: boolean;
  readonly toggle: () => void;
  readonly back: () => void;
  readonly step: () => void;
}

interface BarProps {
  readonly view: View;
  /** Null in the simulator. */
  readonly connection: Connection | null;
  readonly mayChange: boolean;
  /** Null in a live cluster. */
  readonly pace: Pace | null;
  readonly send: Send;
  readonly help: () => void;
}

export function Bar({ view, connection, mayChange, pace, send, help }: BarProps) {
  const { leader, votes, silence } = view;
  return (
    <header>
      <h1>
        {connection === null ? 'Holdfast' : `Cluster ${view.cluster ?? ''}`}{' '}
        <span>{connection === null ? 'Simulator' : `on ${view.local ?? 'this node'}`}</span>
      </h1>
      <p class="state">
        {silence !== null
          ? 'No answer'
          : leader === null
            ? 'No leader'
            : `${votes.present} of ${counted(votes.expected, 'vote')}, leader ${leader}`}
        {connection !== null && !mayChange && `. Read-only. ${connection.howToChange}`}
      </p>
      {connection?.links && <OtherNodes view={view} links={connection.links} lead="Open on" />}
      {pace !== null && <PaceButtons pace={pace} send={send} />}
      <button type="button" aria-label="Keys" title="Keys (?)" onClick={help}>
        ?
      </button>
      <time>
        {silence !== null && <small>last seen </small>}
        {timeText(view, view.nowMs)}
      </time>
    </header>
  );
}

/** Beyond this, links would fill the bar. One node that is up is enough. */
const mostLinks = 4;

/** Cockpit hides the page once it has lost its connection, so the links are always shown. */
export function OtherNodes({ view: { nodes, local }, links, lead }: { view: View; links: NodeLinks; lead: string }) {
  const isDown = ({ phase, isUnreachable }: NodeView): boolean => phase === 'proved' || isUnreachable === true;
  const others = nodes.filter(({ name }) => name !== local).sort((a, b) => Number(isDown(a)) - Number(isDown(b)));
  if (others.length === 0) return null;
  return (
    <p class="other-nodes">
      {lead}
      {others.slice(0, mostLinks).map(({ name }) => (
        <a key={name} href={links.pageOf(name, local)} target="_top">
          {name}
        </a>
      ))}
    </p>
  );
}

function PaceButtons({ pace, send }: { pace: Pace; send: Send }) {
  const { speed, isRunning } = pace;
  return (
    <>
      <div class="group">
        <button type="button" title={`Go back ${backMs[speed] / 1_000} s (,)`} onClick={pace.back}>
          Back
        </button>
        <button type="button" class="strong" title="Run or pause (space)" onClick={pace.toggle}>
          {isRunning ? 'Pause' : 'Run'}
        </button>
        <button type="button" title="Go to the next event (.)" onClick={pace.step}>
          Step
        </button>
      </div>
      <fieldset class="group" aria-label="Speed">
        {speeds.map(([each, text]) => (
          <button type="button" key={text} aria-pressed={speed === each} onClick={() => pace.setSpeed(each)}>
            {text}
          </button>
        ))}
      </fieldset>
      <button type="button" onClick={() => restart(firstCluster, send)}>
        New
      </button>
    </>
  );
}
