/** Why the simulated cluster waits: what is happening, what comes next, and the steps of a failover. */

import { useRef } from 'react';
import type { Offer, SimulatedNode, SimulatorView } from '../../simulator/view.js';
import { lifeOf } from '../../text/node-events.js';
import { failingNode, spansOfLoss } from '../../text/story.js';
import { Button, Card, CardBody, Title } from '../patternfly.js';
import { type Act, toggled } from './node-faults.js';

export function StoryCard({ view, act }: { view: SimulatorView; act: Act }) {
  const { headline, more, offer } = view.story;
  const failing = failingNode(view);
  const accept = (accepted: Offer): void => {
    const node = view.nodes.find(({ nodeId }) => 'nodeId' in accepted && nodeId === accepted.nodeId);
    if (accepted.part === 'switch') act({ kind: 'switch', works: true });
    else if (node !== undefined) act(toggled(node, accepted.part));
  };
  return (
    <Card isCompact className="story" component="section" aria-label="What is happening">
      <CardBody className="stack tight">
        <Title headingLevel="h2" size="md">
          {headline}
        </Title>
        <p>
          {more}{' '}
          {offer && (
            <>
              {offer.lead}{' '}
              <Button variant="link" isInline onClick={() => accept(offer)}>
                {offer.text}
              </Button>
              .
            </>
          )}
        </p>
        {failing !== undefined && <Steps node={failing} view={view} />}
        <Announcement text={headline} />
      </CardBody>
    </Card>
  );
}

/** More starts than this are counted. */
const maxStarts = 4;

/** The failover from a node, with what is still to come. */
function Steps({ node, view }: { node: SimulatedNode; view: SimulatorView }) {
  const beginMs = spansOfLoss(node.nodeId, view.spans)[0]?.fromMs ?? view.nowMs;
  const taken = view.starts.filter((start) => start.fromId === node.nodeId && start.atMs >= beginMs);
  const starts =
    taken.length > maxStarts
      ? [{ atMs: Math.max(...taken.map(({ atMs }) => atMs)), text: `${taken.length} resources are running again` }]
      : taken.map(({ atMs, sid }) => ({ atMs, text: `${sid} is running again` }));
  const steps = [
    ...lifeOf(node, view).filter(({ atMs }) => atMs >= beginMs),
    ...starts.map((start) => ({ ...start, isAhead: false })),
  ];
  return (
    <ol
      className="steps"
      aria-label={node.phase === 'proved' ? `Failover from ${node.name}` : `${node.name} is failing`}
    >
      {steps
        .sort((a, b) => a.atMs - b.atMs)
        .map(({ atMs, text, isAhead }) => (
          <li key={isAhead ? text : `${atMs} ${text}`} className={isAhead ? 'subtle' : ''}>
            <span>{((atMs - beginMs) / 1_000).toFixed(1)} s</span>{' '}
            <span>
              {text}
              {isAhead && ' (expected)'}
            </span>
          </li>
        ))}
    </ol>
  );
}

const ages = /\d+ (s|min|h)\b/g;

/** Reads a sentence out when it changes, but not when only its numbers do. */
function Announcement({ text }: { text: string }) {
  const said = useRef(text);
  if (said.current.replace(ages, '') !== text.replace(ages, '')) said.current = text;
  return (
    <p className="pf-v6-screen-reader" aria-live="polite">
      {said.current}
    </p>
  );
}
