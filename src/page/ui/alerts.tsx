/** One alert for each problem of the status, with the buttons that deal with it. */

import { type ReactNode, useState } from 'react';
import { capitalized, counted, durationText, list } from '../../core/text.js';
import type { ClusterProblem } from '../../status/problems/cluster-problem.js';
import { otherIncidents, shownIncidents } from '../../status/problems/incidents.js';
import { Acknowledge } from './activity/incidents.js';
import { useCluster, useTools } from './context.js';
import type { Silence } from './follow.js';
import { type Action, ActionButton } from './kit/menu.js';
import { Alert, Button, CodeBlock, CodeBlockCode, ExpandableSectionToggle } from './patternfly.js';
import { mutingOf, responseTo } from './responses.js';
import { hrefs } from './route.js';

/** More would push the resources off the screen. */
const mostAlerts = 2;
const mostDetails = 1;

/** @param about only the problems for which this holds */
export function Alerts({ silence, about }: { silence: Silence | null; about?: (problem: ClusterProblem) => boolean }) {
  const { status } = useCluster();
  const [showsAll, setShowsAll] = useState(false);
  // What the agent last said about the next minute is no longer true.
  if (silence !== null) return <SilenceAlert silence={silence} />;
  const problems = status.problems.filter(about ?? (() => true));
  const hidden = showsAll ? [] : problems.slice(mostAlerts);
  return (
    <>
      {problems.slice(0, problems.length - hidden.length).map((problem) => (
        <ProblemAlert key={problem.id} problem={problem} />
      ))}
      {hidden.length > 0 && (
        <p>
          <Button variant="link" isInline onClick={() => setShowsAll(true)}>
            Show {counted(hidden.length, 'more alert')}
          </Button>
        </p>
      )}
      {about === undefined && <IncidentAlert />}
    </>
  );
}

const variants = { problem: 'danger', warning: 'warning', note: 'info' } as const;

function ProblemAlert({ problem }: { problem: ClusterProblem }) {
  const { status } = useCluster();
  const tools = useTools();
  const [isOpen, setOpen] = useState(false);
  const { level, title, details, next, errors, codes } = problem;
  const { actions, remedies } = responseTo(problem, status, tools);
  const folded = [
    ...details.slice(mostDetails),
    ...remedies.slice(1),
    ...errors,
    ...(codes.length === 0 ? [] : [`Codes: ${codes.join(', ')}`]),
  ];
  return (
    <Alert isInline variant={variants[level]} component="h2" title={title}>
      <div className="stack tight">
        <p>
          {details.slice(0, mostDetails).join(' ')} <strong>{next.join(' ')}</strong>
          {remedies.length > 0 && <br />}
          {remedies[0]}
        </p>
        <Buttons actions={[...actions, ...(isOpen ? mutingOf(problem, status, tools) : [])]}>
          {folded.length > 0 && (
            <ExpandableSectionToggle isExpanded={isOpen} onToggle={setOpen}>
              Details
            </ExpandableSectionToggle>
          )}
        </Buttons>
        {isOpen && (
          <CodeBlock>
            <CodeBlockCode>{folded.join('\n')}</CodeBlockCode>
          </CodeBlock>
        )}
      </div>
    </Alert>
  );
}

function Buttons({ actions, children }: { actions: readonly Action[]; children?: ReactNode }) {
  return (
    <div className="row">
      {actions.map((action) => (
        <ActionButton key={action.text} action={action} isSmall />
      ))}
      {children}
    </div>
  );
}

function IncidentAlert() {
  const { connection } = useTools();
  const incidents = otherIncidents(useCluster().status);
  const shown = incidents.slice(-shownIncidents).reverse();
  if (incidents.length === 0) return null;
  return (
    <Alert
      isInline
      variant="info"
      component="h2"
      title={`${counted(incidents.length, 'incident is', 'incidents are')} not acknowledged`}
    >
      <div className="stack tight">
        <ul>
          {shown.map(({ id, beganMs, title, outcome }) => (
            <li key={id}>
              <time className="subtle">{connection.timeText(beganMs)}</time> {title}
              {outcome === null ? '' : `; ${outcome}`}.
            </li>
          ))}
        </ul>
        <div className="row">
          <Acknowledge
            ids={shown.map(({ id }) => id)}
            text={shown.length === 1 ? 'Acknowledge' : `Acknowledge these ${shown.length}`}
          />
          <a href={hrefs.tab('activity')}>Show all incidents</a>
        </div>
      </div>
    </Alert>
  );
}

function SilenceAlert({ silence: { ageMs, why } }: { silence: Silence }) {
  const { nodes, local } = useCluster().status;
  const { links } = useTools().connection;
  const others = nodes.flatMap(({ name }) => (name === local.name ? [] : name));
  return (
    <Alert
      isInline
      variant="danger"
      component="h2"
      title={`No answer from ${local.name ?? 'the agent'} for ${durationText(ageMs)}`}
    >
      <div className="stack tight">
        <p>
          <strong>This page shows the last known state.</strong> {capitalized(why)}
          {links === null && others.length > 0 && (
            <>
              <br />
              The other nodes may know more: {list(others)}.
            </>
          )}
        </p>
        {links !== null && (
          <Buttons
            actions={others.map((name) => ({ text: `Continue on ${name}`, href: links.pageOf(name, local.name) }))}
          />
        )}
      </div>
    </Alert>
  );
}
