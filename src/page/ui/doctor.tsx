/** The findings of `holdfast doctor`. */

import { capitalized } from '../../core/text.js';
import type { DoctorFinding } from '../../status/report.js';
import { useTools } from './context.js';
import { get } from './host.js';
import { Answered, useAnswer } from './kit/answer.js';
import { EquivalentCommand } from './kit/command.js';
import { Dialog } from './kit/dialog.js';
import { Lines } from './kit/state.js';
import { ExpandableSection, Title } from './patternfly.js';

const tones = { problem: 'bad', warning: 'notable', note: 'plain', good: 'good' } as const;

export function DoctorDialog() {
  const { connection, open } = useTools();
  const answer = useAnswer('doctor', () => get(connection, '/v1/doctor'));
  return (
    <Dialog title="Checks of the cluster" close={() => open(null)} isWide>
      <Answered answer={answer} waiting="Checking all nodes. That can take two minutes.">
        {({ findings }) => <Findings findings={findings} />}
      </Answered>
      <EquivalentCommand commands={['holdfast doctor']} />
    </Dialog>
  );
}

function Findings({ findings }: { findings: readonly DoctorFinding[] }) {
  const next = findings.filter(({ check }) => check === 'next');
  const outlooks = findings.filter(({ survives }) => survives !== undefined);
  const of = (wanted: DoctorFinding['level']) =>
    findings.filter((each) => each.level === wanted && !next.includes(each) && !outlooks.includes(each));
  const parts = Object.entries({
    'Next step': next,
    Problems: of('problem'),
    Warnings: of('warning'),
    'What the cluster would survive': outlooks,
    Notes: of('note'),
  });
  return (
    <>
      {parts.map(
        ([title, found]) =>
          found.length > 0 && (
            <div key={title} className="stack tight">
              <Title headingLevel="h2" size="md">
                {title}
              </Title>
              <Lines label={title} lines={found.map(lineOf)} />
            </div>
          ),
      )}
      <ExpandableSection toggleText={`Checks that have passed: ${of('good').length}`}>
        <Lines label="Good" lines={of('good').map(lineOf)} />
      </ExpandableSection>
    </>
  );
}

function lineOf({ check, level, text, remedy, survives, isMuted }: DoctorFinding) {
  const label = check === 'next' ? '' : `${check}${survives ? ` (${survives})` : isMuted ? ' (muted)' : ''}: `;
  return { tone: tones[level], text: `${label}${text}${remedy === null ? '' : `. ${capitalized(remedy)}`}` };
}
