/** The simulator's clock: its speed, going back and forward, and undoing what has discarded a run. */

import { useEffect, useState } from 'react';
import { type EarlierRun, runToUndo } from '../../simulator/earlier-runs.js';
import type { Speed } from '../../simulator/messages.js';
import { timeText } from '../../text/times.js';
import { useKeys } from '../kit/keys.js';
import { Section } from '../kit/section.js';
import { Button, CardBody, ToggleGroup, ToggleGroupItem } from '../patternfly.js';
import type { SimulatorClient } from './client.js';
import { NewCluster } from './new-cluster.js';

/** At a higher speed, more has happened since, so Back goes further. */
const paces = [
  { speed: 1, text: '1×', backMs: 10_000 },
  { speed: 10, text: '10×', backMs: 30_000 },
  { speed: 60, text: '60×', backMs: 60_000 },
  { speed: 'most', text: 'Max', backMs: 300_000 },
] as const satisfies readonly { speed: Speed; text: string; backMs: number }[];

export const discardedBy = { back: 'Back', open: 'Open', new: 'New', undo: 'Undo', resume: 'this visit' } as const;

interface ClockProps {
  readonly client: SimulatorClient;
  readonly nowMs: number;
  readonly earlierRuns: readonly EarlierRun[];
}

export function Clock({ client, nowMs, earlierRuns }: ClockProps) {
  const [pace, setPace] = useState<(typeof paces)[number]>(paces[0]);
  const [isRunning, setRunning] = useState(true);
  const speed = isRunning ? pace.speed : 0;
  useEffect(() => client.send({ type: 'speed', speed }), [client, speed]);
  const undone = runToUndo(earlierRuns);
  const toggle = (): void => setRunning(!isRunning);
  const back = (): void => client.send({ type: 'back', byMs: pace.backMs });
  const step = (): void => client.send({ type: 'step' });
  const undo = (): void => undone && client.returnTo(undone);
  const speedKeys = paces.map((each, at) => [String(at + 1), () => setPace(each)]);
  useKeys({ ' ': toggle, ',': back, '.': step, u: undo, ...Object.fromEntries(speedKeys) });
  return (
    <Section title="Simulator" actions={<time className="name">{timeText({ isLive: false }, nowMs)}</time>}>
      <CardBody className="stack tight">
        <div className="row">
          <Button size="sm" variant="secondary" title={`Go back ${pace.backMs / 1_000} s`} onClick={back}>
            Back
          </Button>
          <Button size="sm" className="run-or-pause" onClick={toggle}>
            {isRunning ? 'Pause' : 'Run'}
          </Button>
          <Button size="sm" variant="secondary" title="Go to the next event" onClick={step}>
            Step
          </Button>
          <NewCluster client={client} />
        </div>
        <div className="row apart">
          <ToggleGroup isCompact aria-label="Speed">
            {paces.map((each) => (
              <ToggleGroupItem
                key={each.text}
                text={each.text}
                isSelected={each === pace}
                onChange={() => setPace(each)}
              />
            ))}
          </ToggleGroup>
          {undone && (
            <Button variant="link" isInline onClick={undo}>
              Undo {discardedBy[undone.why]}
            </Button>
          )}
        </div>
      </CardBody>
    </Section>
  );
}
