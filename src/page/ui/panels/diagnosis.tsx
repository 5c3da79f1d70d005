/** What `holdfast fence list`, `holdfast doctor` and `holdfast why` print. */

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { capitalized } from '../../../core/text.js';
import type { DoctorFinding } from '../../../status/report.js';
import { fenceLines } from '../../text/node-details.js';
import { timeText } from '../../text/times.js';
import type { View } from '../../view.js';
import { useAnswer } from '../asking.js';
import { Dialog } from '../dialog.js';
import { type Connection, get } from '../host.js';
import { Detail } from './node-panel.js';

interface DiagnosisProps {
  readonly view: View;
  readonly connection: Connection;
}

export function FenceDevices({ view: { fenceDevices } }: { view: View }) {
  return (
    <details>
      <summary>Fence devices ({fenceDevices.length})</summary>
      {fenceDevices.length === 0 && <p class="muted">Without one, a failover waits for the lost node's watchdog.</p>}
      {[...new Set(fenceDevices.map(({ node }) => node))].map((node) => (
        <Detail key={node} title={node} lines={fenceLines(fenceDevices.filter((device) => device.node === node))} />
      ))}
    </details>
  );
}

export function Diagnosis({ view, connection }: DiagnosisProps) {
  const [shown, show] = useState<'doctor' | 'why' | null>(null);
  const close = (): void => show(null);
  return (
    <div class="diagnosis">
      <p class="buttons">
        {view.isAdmin && (
          <button type="button" onClick={() => show('doctor')}>
            Check the cluster
          </button>
        )}
        <button type="button" onClick={() => show('why')}>
          Past resets of {view.local}
        </button>
      </p>
      {shown === 'doctor' && (
        <Report title="Checks of the cluster" command="holdfast doctor" close={close}>
          <Doctor connection={connection} />
        </Report>
      )}
      {shown === 'why' && (
        <Report title={`Resets of ${view.local}`} command="holdfast why" close={close}>
          <Resets view={view} connection={connection} />
        </Report>
      )}
    </div>
  );
}

interface ReportProps {
  readonly title: string;
  readonly command: string;
  readonly close: () => void;
  readonly children: ComponentChildren;
}

function Report({ title, command, close, children }: ReportProps) {
  return (
    <Dialog title={title} close={close} isWide>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls */}
      <section class="consequences" tabIndex={0} aria-label="Findings">
        {children}
      </section>
      <div class="command">
        <h4>On the command line</h4>
        <code>{command}</code>
      </div>
      <p class="buttons">
        <button type="button" onClick={close}>
          Close
        </button>
      </p>
    </Dialog>
  );
}

const tones = { problem: 'bad', warning: 'notable', note: 'plain', good: 'good' } as const;

function Doctor({ connection }: Pick<DiagnosisProps, 'connection'>) {
  const answer = useAnswer(() => get(connection, '/v1/doctor'));
  if (answer === null) return <p role="status">Checking all nodes. That can take two minutes …</p>;
  if (typeof answer === 'string') return <p class="grave">{answer}</p>;
  const next = answer.findings.filter(({ check }) => check === 'next');
  const outlooks = answer.findings.filter(({ survives }) => survives !== undefined);
  const checks = answer.findings.filter((each) => !next.includes(each) && !outlooks.includes(each));
  const of = (wanted: DoctorFinding['level']) => checks.filter(({ level }) => level === wanted);
  const sections = [
    ['Next step', next],
    ['Problems', of('problem')],
    ['Warnings', of('warning')],
    ['What the cluster would survive', outlooks],
    ['Notes', of('note')],
    ['Good', of('good')],
  ] as const;
  return sections.map(
    ([title, found]) => found.length > 0 && <Detail key={title} title={title} lines={found.map(lineOf)} />,
  );
}

function lineOf({ check, level, text, remedy, survives, isMuted }: DoctorFinding) {
  const label = check === 'next' ? '' : `${check}${survives ? ` (${survives})` : isMuted ? ' (muted)' : ''}: `;
  return { tone: tones[level], text: `${label}${text}${remedy === null ? '' : `. ${capitalized(remedy)}`}` };
}

function Resets({ view, connection }: DiagnosisProps) {
  const answer = useAnswer(() => get(connection, '/v1/resets'));
  if (answer === null) return <p role="status">Asking the agent …</p>;
  if (typeof answer === 'string') return <p class="grave">{answer}</p>;
  const { resets, problem, examining } = answer;
  return (
    <>
      {problem !== null && <p class="grave">{problem}</p>}
      {examining && <p class="notable">The agent is still reading the logs of the last boot.</p>}
      {resets.length === 0 && problem === null && !examining && <p>No reset of {view.local} is known.</p>}
      {resets.map(({ bootId, summary, lastSeenMs, bootedMs, evidence, lastLines }, at) => (
        <details key={bootId} open={at === 0}>
          <summary>
            {timeText(view, lastSeenMs ?? bootedMs)}: {summary}
          </summary>
          <Detail
            title="Evidence"
            lines={evidence.map(({ source, text }) => ({ tone: 'plain', text: `${source}: ${text}` }))}
          />
          {lastLines.length > 0 && (
            <Detail
              title="Last lines of the journal"
              lines={lastLines.map(({ atMs, text }) => ({ tone: 'plain', text: `${timeText(view, atMs)} ${text}` }))}
            />
          )}
        </details>
      ))}
    </>
  );
}
