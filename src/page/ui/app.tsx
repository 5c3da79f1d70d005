/** The page: what it shows, and the keys that change it. */

import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { FromSimulator, Speed } from '../simulator/messages.js';
import { everything, gradeOf, type Search } from '../text/resources.js';
import type { NodeView, ServiceView, View } from '../view.js';
import { type Choice, useChoice } from './choice.js';
import { ChangeDialog, FailureDialog } from './forms/change-dialog.js';
import { useChanges } from './forms/changes.js';
import type { Address, Connection } from './host.js';
import { Help, useKeys } from './keys.js';
import { Bar, backMs, type Pace, speeds } from './overview/bar.js';
import { Headline } from './overview/headline.js';
import { Incidents } from './overview/incidents.js';
import { Log } from './overview/log.js';
import { breakPart, mostLargeCards, NodeCard } from './overview/node-card.js';
import { ServiceChip } from './overview/service-chip.js';
import { ServiceList } from './overview/service-list.js';
import { Tasks } from './overview/tasks.js';
import { TimeLine } from './overview/timeline.js';
import { ClusterPanel } from './panels/cluster-panel.js';
import { NodePanel, otherMaintenance } from './panels/node-panel.js';
import { ServicePanel } from './panels/service-panel.js';
import type { Send } from './simulator.js';

interface AppProps {
  /** Null in the simulator. */
  readonly connection: Connection | null;
  readonly address: Address;
  /** A link to a run can be opened only where the page is not served to one browser alone. */
  readonly hasLinks: boolean;
  readonly start: (receive: (message: FromSimulator) => void) => Send;
}

interface Answer {
  readonly text: string;
  readonly isRefused: boolean;
}

export function App({ connection, address, hasLinks, start }: AppProps) {
  const isLive = connection !== null;
  const [view, setView] = useState<View | null>(null);
  const [answer, setAnswer] = useState<Answer | null>(null);
  const [playedShare, setPlayedShare] = useState(1);
  const [lastChoice, choose] = useChoice(address);
  const [search, setSearch] = useState<Search>(everything);
  const choice = isThere(view, lastChoice) ? lastChoice : null;
  const help = useRef<HTMLDialogElement>(null);
  const sender = useRef<Send>(() => undefined);
  const onRecording = useRef<(recording: string) => void>(() => undefined);
  const send: Send = (message) => sender.current(message);
  const asked = useChanges(send, (text) => setAnswer({ text, isRefused: false }));
  const mayChange = view?.isAdmin === true && connection?.allowsChanges !== false;
  const propose = mayChange ? asked.propose : null;
  const onReply = useRef(asked.onReply);

  useEffect(() => {
    sender.current = start((message) => {
      if (message.type === 'view') setView(message.view);
      if (message.type === 'answer') setAnswer(message);
      if (message.type === 'playing') setPlayedShare(message.share);
      if (message.type === 'recording') onRecording.current(message.recording);
      if (message.type === 'reply') onReply.current(message);
    });
  }, []);
  const pace = usePace(send);
  const chosenSid = choice !== null && 'sid' in choice ? choice.sid : null;
  const chosenNode = view?.nodes.find(({ name }) => choice !== null && 'node' in choice && name === choice.node);
  const subject = { sid: chosenSid, node: chosenNode?.name ?? null };
  useEffect(() => send({ type: 'explain', subject }), [subject.sid, subject.node]);
  useEffect(() => {
    if (isLive && view !== null) document.title = `${view.cluster ?? 'Cluster'} on ${view.local} - Holdfast`;
  }, [view?.cluster, view?.local]);
  useEffect(() => {
    // A refusal stays until the user closes it.
    const timer = answer?.isRefused ? undefined : setTimeout(() => setAnswer(null), 12_000);
    return () => clearTimeout(timer);
  }, [answer]);

  const save = (then: (recording: string) => void): void => {
    onRecording.current = then;
    send({ type: 'save', to: 'person' });
  };
  const close = (): void => choose(null);
  useKeys({
    ...(isLive ? {} : paceKeys(pace)),
    '?': () => help.current?.showModal(),
    '/': () => {
      // The list needs room below the field.
      showList();
      document.querySelector<HTMLInputElement>('input[type=search]')?.focus({ preventScroll: true });
    },
    ArrowRight: () => choose(neighbour(view, chosenNode, 1)),
    ArrowLeft: () => choose(neighbour(view, chosenNode, -1)),
    Escape: close,
    ...(chosenNode === undefined || propose === null ? {} : { m: () => propose(otherMaintenance(chosenNode)) }),
    ...(chosenNode === undefined || isLive ? {} : breakingKeys(chosenNode, send)),
  });
  const places = useMemo(() => byNode(view?.services ?? []), [view?.services]);

  // Screen readers announce only changes in a region that they already know.
  const answered = (
    <div role="status">
      {answer && (
        <p class={answer.isRefused ? 'answer refused' : 'answer'}>
          {answer.text}{' '}
          <button type="button" class="link" onClick={() => setAnswer(null)}>
            Close
          </button>
        </p>
      )}
    </div>
  );
  if (view === null) {
    const percent = Math.round(100 * playedShare);
    return (
      <main class="empty">
        {answer === null && (isLive ? 'Asking the agent …' : `The cluster is starting … ${percent} %`)}
        {answered}
      </main>
    );
  }
  const isDense = view.nodes.length > mostLargeCards;
  const isOld = view.silence !== null;
  const list = (changed: Partial<Search>): void => {
    setSearch({ ...everything, ...changed });
    showList();
  };
  return (
    <>
      <Bar
        view={view}
        connection={connection}
        mayChange={mayChange}
        pace={isLive ? null : pace}
        send={send}
        help={() => help.current?.showModal()}
      />
      <div class={isOld ? 'page old' : 'page'}>
        <main>
          <Headline view={view} connection={connection} send={send} />
          {connection !== null && <Incidents view={view} connection={connection} mayChange={mayChange} />}
          <section class={isDense ? 'nodes dense' : 'nodes'} aria-label="Nodes">
            {view.nodes.map((node) => (
              <NodeCard
                key={node.nodeId}
                node={node}
                services={places.get(node.name) ?? []}
                isDense={isDense}
                isOld={isOld}
                choice={choice}
                choose={choose}
                list={(name) => list({ node: name })}
                send={send}
              />
            ))}
          </section>
          <Idle services={places.get(null) ?? []} choice={choice} choose={choose} list={() => list({ by: 'state' })} />
          <Tasks view={view} choose={choose} />
          <ServiceList
            view={view}
            search={search}
            setSearch={setSearch}
            choice={choice}
            choose={choose}
            propose={propose}
            connection={connection}
          />
          <TimeLine view={view} goTo={isLive ? null : (ms) => send({ type: 'back', byMs: view.nowMs - ms })} />
        </main>
        <aside class={choice === null ? '' : 'chosen'}>
          {choice === null && (
            <ClusterPanel
              view={view}
              propose={propose}
              connection={connection}
              hasLinks={hasLinks}
              send={send}
              save={save}
            />
          )}
          {chosenSid !== null && (
            <ServicePanel
              key={chosenSid}
              view={view}
              sid={chosenSid}
              propose={propose}
              connection={connection}
              close={close}
              send={send}
            />
          )}
          {chosenNode && (
            <NodePanel
              node={chosenNode}
              nodeCount={view.nodes.length}
              propose={propose}
              loss={view.losses.find(({ node }) => node === chosenNode.name)}
              isOld={isOld}
              close={close}
              send={send}
            />
          )}
          <Log view={view} choice={choice} showAll={close} />
        </aside>
      </div>
      {answered}
      {playedShare < 1 && <p class="answer late">The simulator is catching up: {Math.round(100 * playedShare)} %</p>}
      {asked.progress !== null && asked.question === null && <Progress text={asked.progress} />}
      {asked.failure !== null && <FailureDialog failure={asked.failure} close={asked.dismiss} />}
      {asked.question !== null && (
        <ChangeDialog question={asked.question} options={view.options} propose={asked.propose} answer={asked.answer} />
      )}
      <Help dialog={help} isLive={isLive} mayChange={mayChange} />
    </>
  );
}

/** As a popover it is above an editor's dialog, which stays open until its change is made. */
function Progress({ text }: { text: string }) {
  const element = useRef<HTMLParagraphElement>(null);
  useEffect(() => element.current?.showPopover(), []);
  return (
    <p ref={element} popover="manual" role="status" class="answer late">
      {text}
    </p>
  );
}

function showList(): void {
  document.getElementById('services')?.scrollIntoView();
}

/** The largest number of them that is shown by name. */
const mostIdle = 24;

/** Resources that run nowhere are on no card. */
function Idle({
  services,
  choice,
  choose,
  list,
}: {
  services: readonly ServiceView[];
  choice: Choice;
  choose: (choice: Choice) => void;
  list: () => void;
}) {
  if (services.length === 0) return null;
  return (
    <section class="nowhere" aria-label="Resources that are not running">
      <h3>Not running</h3>
      <ul class="chips">
        {services.slice(0, mostIdle).map((service) => (
          <li key={service.sid}>
            <ServiceChip service={service} choice={choice} choose={choose} hasState />
          </li>
        ))}
        {services.length > mostIdle && (
          <li>
            <button type="button" class="link" onClick={list}>
              {services.length - mostIdle} more
            </button>
          </li>
        )}
      </ul>
    </section>
  );
}

/** Returns the resources by the nodes that they are on, or by null if they run nowhere. Those with a fault come first. */
function byNode(services: readonly ServiceView[]): ReadonlyMap<string | null, readonly ServiceView[]> {
  const places = new Map<string | null, ServiceView[]>();
  for (const service of services) {
    const { runsOn, arrivesOn, state } = service;
    const nodes = new Set([runsOn ?? arrivesOn, arrivesOn ?? runsOn]);
    // An unmanaged resource may be running anywhere, so only the list has it.
    if (state === 'ignored') nodes.delete(null);
    for (const node of nodes) {
      const here = places.get(node);
      if (here === undefined) places.set(node, [service]);
      else here.push(service);
    }
  }
  places.get(null)?.sort((a, b) => gradeOf(a) - gradeOf(b));
  return places;
}

/** Advances simulated time. */
function usePace(send: Send): Pace {
  const [speed, setSpeed] = useState<Speed>(1);
  const [isRunning, setRunning] = useState(true);
  useEffect(() => send({ type: 'speed', speed: isRunning ? speed : 0 }), [speed, isRunning]);
  return {
    speed,
    setSpeed,
    isRunning,
    toggle: () => setRunning(!isRunning),
    back: () => send({ type: 'back', byMs: backMs[speed] }),
    step: () => send({ type: 'step' }),
  };
}

function paceKeys(pace: Pace): Record<string, () => void> {
  return {
    ' ': pace.toggle,
    ',': pace.back,
    '.': pace.step,
    ...Object.fromEntries(speeds.map(([each], i) => [String(i + 1), () => pace.setSpeed(each)])),
  };
}

/** True if the selected resource or node still exists. */
function isThere(view: View | null, choice: Choice): boolean {
  if (view === null || choice === null) return false;
  if ('sid' in choice) return view.services.some(({ sid }) => sid === choice.sid);
  return view.nodes.some(({ name }) => name === choice.node);
}

function neighbour(view: View | null, chosen: NodeView | undefined, by: number): Choice {
  const nodes = view?.nodes ?? [];
  const at = chosen === undefined ? (by > 0 ? -1 : 0) : nodes.indexOf(chosen);
  const next = nodes.at((at + by + nodes.length) % Math.max(1, nodes.length));
  return next === undefined ? null : { node: next.name };
}

function breakingKeys(node: NodeView, send: Send): Record<string, () => void> {
  return {
    p: () => breakPart(node, 'power', send),
    n: () => breakPart(node, 'network', send),
    c: () => breakPart(node, 'corosync', send),
    a: () => breakPart(node, 'agent', send),
  };
}
