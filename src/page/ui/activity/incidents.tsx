/** The failures and changes since yesterday, and all failures that are not acknowledged. */

import { type MouseEvent, useState } from 'react';
import type { Incident } from '../../../incidents/story.js';
import { useCluster, useTools } from '../context.js';
import { get } from '../host.js';
import { Answered, Trouble, useAnswer } from '../kit/answer.js';
import { usePages } from '../kit/paging.js';
import { Section } from '../kit/section.js';
import { Rows } from '../kit/table.js';
import { Button, CardBody, ExpandableSection, Label, Td, Tr } from '../patternfly.js';

const dayMs = 86_400_000;

export function Incidents() {
  const { wallMs } = useCluster().status;
  const { connection, isOld } = useTools();
  const since = `since=${Math.max(0, Math.floor(wallMs - dayMs))}`;
  const answer = useAnswer('incidents', () => get(connection, '/v1/incidents', '', since), connection.pollMs);
  const incidents = answer === null || answer instanceof Error ? [] : [...answer.incidents].reverse();
  const { shown, pager } = usePages(incidents, 'incidents', 10);
  const none = isOld ? (
    'Unknown while the agent does not answer.'
  ) : (
    <Answered answer={answer}>{() => 'Nothing has happened since yesterday.'}</Answered>
  );
  return (
    <Section title="Incidents">
      {incidents.length === 0 ? (
        <CardBody>{none}</CardBody>
      ) : (
        <Rows label="Incidents" columns={['Began', 'What happened', 'By*', '']}>
          {shown.map((incident) => (
            <IncidentRow key={incident.id} incident={incident} />
          ))}
        </Rows>
      )}
      {pager}
    </Section>
  );
}

function IncidentRow({
  incident: { id, kind, beganMs, endedMs, title, outcome, steps, by, acknowledged },
}: {
  incident: Incident;
}) {
  const { timeText } = useTools().connection;
  return (
    <Tr>
      <Td className="subtle">{timeText(beganMs)}</Td>
      <Td>
        {kind === 'failure' && endedMs === null && (
          <>
            <Label status="danger">Ongoing</Label>{' '}
          </>
        )}
        {title}
        {outcome !== null && `; ${outcome}`}
        {steps.length > 0 && (
          <ExpandableSection toggleText="Steps" toggleAriaLabel={`Steps of incident ${id}`}>
            <ol>
              {steps.map(({ atMs, text }) => (
                <li key={`${atMs} ${text}`}>
                  <time className="subtle">{timeText(atMs)}</time> {text}
                </li>
              ))}
            </ol>
          </ExpandableSection>
        )}
      </Td>
      <Td className="wide subtle">{by && `${by.user} on ${by.node}`}</Td>
      <Td>
        <div className="row end">
          {kind === 'failure' && acknowledged === null && <Acknowledge ids={[id]} text="Acknowledge" />}
        </div>
      </Td>
    </Tr>
  );
}

export function Acknowledge({ ids, text }: { ids: readonly string[]; text: string }) {
  const { connection, propose, refresh } = useTools();
  const [failure, setFailure] = useState<string | null>(null);
  const acknowledge = ({ detail: clicks }: MouseEvent): void => {
    // By the second click of a double click, the button may stand for other incidents.
    if (clicks > 1) return;
    connection
      .request('POST', '/v1/incidents/acknowledge', { ids })
      .then(refresh, ({ message }: Error) => setFailure(message));
  };
  if (propose === null) return null;
  return (
    <>
      <Button variant="secondary" size="sm" onClick={acknowledge}>
        {text}
      </Button>
      {failure !== null && <Trouble text={failure} />}
    </>
  );
}
