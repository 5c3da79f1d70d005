/** The timeline: a lane for each node, on which a failover can be read at a glance. */

import { useEffect, useRef, useState } from 'react';
import { counted, list } from '../../../core/text.js';
import type { History, NodeView, Span, Start } from '../../history.js';
import { isBeingPowerFenced } from '../../text/fence-devices.js';
import { shortLabel } from '../../text/labels.js';
import { type LifeEvent, lifeOf } from '../../text/node-events.js';
import { endOf } from '../../text/outage.js';
import { timeText } from '../../text/times.js';
import { ToggleGroup, ToggleGroupItem } from '../patternfly.js';
import './timeline.css';

const ranges = [
  { text: '2 min', lengthMs: 120_000, gridMs: 15_000 },
  { text: '10 min', lengthMs: 600_000, gridMs: 60_000 },
  { text: '1 h', lengthMs: 3_600_000, gridMs: 600_000 },
] as const;
/** The present stays here, so that there is room for what is to come. */
const presentShare = 2 / 3;
const top = 22;
const mostTallLanes = 6;
/** About the width of a letter, in pixels. */
const letterWidth = 6.4;

/** Maps times and nodes to positions in the picture. */
interface Scale {
  readonly x: (ms: number) => number;
  /** The times at both ends. */
  readonly fromMs: number;
  readonly toMs: number;
  readonly y: (nodeId: number) => number;
  readonly nowMs: number;
  /** There is room for words and durations. */
  readonly isTall: boolean;
}

/** @param goTo takes the simulator back to a time; null: that is not possible */
export function Timeline({ view, goTo }: { view: History; goTo: ((ms: number) => void) | null }) {
  const [range, setRange] = useState<(typeof ranges)[number]>(ranges[0]);
  const frame = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(800);
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry?.contentRect.width ?? 800));
    if (frame.current) observer.observe(frame.current);
    return () => observer.disconnect();
  }, []);
  const { nodes, nowMs } = view;
  const isTall = nodes.length <= mostTallLanes;
  const lane = isTall ? (nodes.length <= 3 ? 92 : 70) : 20;
  const left = isTall ? 96 : 56;
  const fromMs = Math.max(0, nowMs - presentShare * range.lengthMs);
  const x = (ms: number): number => left + ((ms - fromMs) / range.lengthMs) * (width - left);
  const y = (nodeId: number): number => top + (nodes.findIndex((node) => node.nodeId === nodeId) + 0.5) * lane;
  const height = top + nodes.length * lane;
  const scale: Scale = { x, y, fromMs, toMs: fromMs + range.lengthMs, nowMs, isTall };
  // The times before midnight have a date, and need more room.
  const longest = Math.max(...[fromMs, nowMs].map((ms) => timeText(view, ms).length));
  const labelWidth = letterWidth * (longest + 1);
  const spacing = ((width - left) * range.gridMs) / range.lengthMs;
  const gridMs = range.gridMs * Math.max(1, Math.ceil(labelWidth / Math.max(1, spacing)));
  const firstMs = Math.ceil(fromMs / gridMs) * gridMs;
  const grid = Array.from({ length: Math.ceil(range.lengthMs / gridMs) }, (_, i) => firstMs + i * gridMs);
  return (
    <section className="timeline" aria-label="Timeline">
      <div className="legend row subtle">
        <span className="held">{view.isLive ? 'online' : 'lease held'}</span>
        {view.spans.some(({ phase }) => phase === 'apart') && <span className="apart">heartbeat disk only</span>}
        <span className="ending">expiring</span>
        <span className="lost">{view.isLive ? 'may still run' : 'off, not proved'}</span>
        <span className="proved">proved off</span>
        <ToggleGroup isCompact aria-label="Range">
          {ranges.map((each) => (
            <ToggleGroupItem
              key={each.text}
              text={each.text}
              isSelected={each === range}
              onChange={() => setRange(each)}
            />
          ))}
        </ToggleGroup>
      </div>
      <div ref={frame}>
        {/* biome-ignore lint/a11y/useKeyWithClickEvents: the button Back does the same */}
        <svg
          width={width}
          height={height}
          role="img"
          aria-label={summary(view)}
          className={goTo === null ? '' : 'past'}
          onClick={({ nativeEvent: { offsetX } }) => {
            const ms = fromMs + ((offsetX - left) / (width - left)) * range.lengthMs;
            if (offsetX > left && ms < nowMs) goTo?.(ms);
          }}
        >
          <defs>
            <pattern id="hatch" width="7" height="7" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
              <line y2="7" className="hatch" />
            </pattern>
            <clipPath id="lanes">
              <rect x={left} width={Math.max(0, width - left)} height={height} />
            </clipPath>
          </defs>
          {grid.map((ms) => (
            <g key={ms} className="grid">
              <line x1={x(ms)} x2={x(ms)} y1={top} y2={height} />
              {Math.abs(x(ms) - x(nowMs)) > labelWidth && x(ms) < width - labelWidth / 2 && (
                <text x={x(ms)} y={12}>
                  {timeText(view, ms)}
                </text>
              )}
            </g>
          ))}
          {nodes.map(({ name, nodeId, resources }) => (
            <g key={nodeId}>
              <text className="name" x={0} y={y(nodeId) + (isTall ? 0 : 4)}>
                {name}
              </text>
              {isTall && (
                <text className="muted" x={0} y={y(nodeId) + 16}>
                  {counted(resources, 'resource')}
                </text>
              )}
            </g>
          ))}
          <g clipPath="url(#lanes)">
            {view.spans.map((span) => (
              <Life
                key={`${span.nodeId}/${span.fromMs}`}
                span={span}
                scale={scale}
                node={nodes.find(({ nodeId }) => nodeId === span.nodeId)}
              />
            ))}
            {isTall && nodes.map((node) => <Events key={node.nodeId} node={node} view={view} scale={scale} />)}
            {grouped(view.starts).map((starts) => (
              <Takeover key={`${starts[0]?.nodeId}/${starts[0]?.provedMs}`} starts={starts} scale={scale} />
            ))}
          </g>
          <line className="now" x1={x(nowMs)} x2={x(nowMs)} y1={top} y2={height} />
          <text className="now" x={x(nowMs)} y={12}>
            {timeText(view, nowMs)}
          </text>
        </svg>
      </div>
    </section>
  );
}

/** A part of a node's life, with what is to come drawn ahead in a paler colour. */
function Life({ span, node, scale }: { span: Span; node: NodeView | undefined; scale: Scale }) {
  const { x, y, nowMs, isTall } = scale;
  const { phase, fromMs } = span;
  const middle = y(span.nodeId);
  const endMs = span.toMs ?? nowMs;
  const isOpen = span.toMs === null;
  const half = isTall ? 10 : 6;
  if (phase === 'held' || phase === 'proved' || phase === 'apart') {
    return <line className={phase} x1={x(fromMs)} x2={x(endMs)} y1={middle} y2={middle} />;
  }
  const resetMs = phase === 'ending' && isOpen && node !== undefined ? nowMs + endOf(node).inMs : endMs;
  const takeoverMs =
    isOpen && node !== undefined && node.takeoverInMs !== null && !isBeingPowerFenced(node)
      ? nowMs + node.takeoverInMs
      : null;
  if (phase === 'ending') {
    // The wedge is as thick as the share of the lease that is left.
    const at = (ms: number): number => half * (1 - (ms - fromMs) / Math.max(1, resetMs - fromMs));
    const wedge = (a: number, b: number): string =>
      `${x(a)},${middle - at(a)} ${x(b)},${middle - at(b)} ${x(b)},${middle + at(b)} ${x(a)},${middle + at(a)}`;
    return (
      <>
        <polygon className="ending" points={wedge(fromMs, Math.min(endMs, resetMs))} />
        {isOpen && <polygon className="ending ahead" points={wedge(nowMs, resetMs)} />}
        {isTall && <Duration from={fromMs} to={resetMs} middle={middle} scale={scale} isAhead={isOpen} />}
        {isTall && takeoverMs !== null && takeoverMs > resetMs && (
          <Duration from={resetMs} to={takeoverMs} middle={middle} scale={scale} isAhead />
        )}
      </>
    );
  }
  return (
    <>
      <rect
        className="lost"
        x={x(fromMs)}
        width={Math.max(0, x(endMs) - x(fromMs))}
        y={middle - half}
        height={2 * half}
      />
      {isTall && (
        <Duration from={fromMs} to={takeoverMs ?? endMs} middle={middle} scale={scale} isAhead={takeoverMs !== null} />
      )}
    </>
  );
}

interface MarkProps {
  readonly middle: number;
  readonly scale: Scale;
  readonly isAhead?: boolean;
}

/** Events this close together, such as those of power fencing, share a label if there is no room for two. */
const togetherMs = 10_000;

interface Group {
  readonly first: LifeEvent;
  readonly events: LifeEvent[];
}

/** Draws the events of a node. A label that does not fit is shortened. */
function Events({ node, view, scale: { x, y, fromMs, toMs } }: { node: NodeView; view: History; scale: Scale }) {
  const middle = y(node.nodeId);
  const fits = (text: string, from: number, to: number): boolean => x(to) - x(from) > 10 + text.length * letterWidth;
  const groups: Group[] = [];
  for (const event of lifeOf(node, view)) {
    // Half a word at the edge would only confuse.
    if (event.atMs < fromMs) continue;
    const last = groups.at(-1);
    if (last !== undefined && isSoonAfter(last, event) && !fits(textOf(last.events), last.first.atMs, event.atMs)) {
      last.events.push(event);
    } else groups.push({ first: event, events: [event] });
  }
  return groups.map(({ first, events }, i) => {
    const forms = [textOf(events), textOf(events, shortLabel), textOf(events.slice(-1), shortLabel)];
    const endMs = groups[i + 1]?.first.atMs ?? toMs;
    return (
      <g key={first.isAhead ? first.text : first.atMs} className={first.isAhead ? 'cause ahead' : 'cause'}>
        {events.map(({ atMs, text }) => (
          <line key={text} x1={x(atMs)} x2={x(atMs)} y1={middle - 17} y2={middle + 29} />
        ))}
        <text x={x(first.atMs) + 5} y={middle - 15}>
          {forms.find((text) => fits(text, first.atMs, endMs)) ?? ''}
        </text>
      </g>
    );
  });
}

function isSoonAfter({ first, events }: Group, { atMs, isAhead }: LifeEvent): boolean {
  return first.isAhead === isAhead && atMs - (events.at(-1) ?? first).atMs < togetherMs;
}

function textOf(events: readonly LifeEvent[], form = (text: string): string => text): string {
  return events.map(({ text }) => form(text)).join(', ');
}

/** A dimension line with the duration in its middle. */
function Duration({ from, to, middle, scale: { x }, isAhead = false }: MarkProps & { from: number; to: number }) {
  const [a, b, y] = [x(from), x(to), middle + 25];
  const text = `${((to - from) / 1_000).toFixed(to - from < 10_000 ? 1 : 0)} s`;
  if (b - a < 8 + text.length * letterWidth) return null;
  const gap = b - a > 64 ? 20 : (b - a) / 2;
  return (
    <g className={isAhead ? 'duration ahead' : 'duration'}>
      <path
        d={`M${a + 5},${y - 4}l-5,4l5,4M${a},${y}H${(a + b) / 2 - gap}M${(a + b) / 2 + gap},${y}H${b}m-5,-4l5,4l-5,4`}
      />
      <text x={(a + b) / 2} y={y + 4}>
        {text}
      </text>
    </g>
  );
}

/** Resources that have failed over to a node from a lost one. */
function Takeover({ starts, scale: { x, y, isTall } }: { starts: readonly Start[]; scale: Scale }) {
  const last = starts.at(-1);
  if (last === undefined) return null;
  const [fromX, fromY, toX, toY] = [x(last.provedMs), y(last.fromId), x(last.atMs), y(last.nodeId)];
  const bend = (toY - fromY) / 2;
  return (
    <g className="takeover">
      <path d={`M${fromX},${fromY}C${fromX},${fromY + bend} ${toX},${toY - bend} ${toX},${toY}`} />
      <circle cx={toX} cy={toY} r={isTall ? 3.5 : 2.5} />
      {isTall && (
        <text x={toX - 6} y={toY - 9}>
          {starts.length > 4 ? `${starts.length} resources` : list(starts.map(({ sid }) => sid))}
        </text>
      )}
    </g>
  );
}

/** One group for each node and failover. */
function grouped(starts: readonly Start[]): Start[][] {
  const groups = new Map<string, Start[]>();
  for (const start of starts) {
    const key = `${start.nodeId}/${start.fromId}/${start.provedMs}`;
    groups.set(key, [...(groups.get(key) ?? []), start]);
  }
  return [...groups.values()];
}

/** The picture in words. */
function summary({ nodes }: History): string {
  return nodes.map(({ name, state }) => `${name}: ${state}`).join('. ');
}
