/** The rolling reboot in progress. It stands above every tab, because it moves resources by itself. */

import { capitalized } from '../../../core/text.js';
import { isInProgress } from '../../../status/rolling-reboot/report.js';
import { useCluster, useTools } from '../context.js';
import { NodeLink } from '../kit/links.js';
import { ActionButton } from '../kit/menu.js';
import { Section } from '../kit/section.js';
import { Meter, State } from '../kit/state.js';
import { CardBody } from '../patternfly.js';
import { steeringOf } from './actions.js';

const looks = {
  done: ['good', 'done'],
  current: ['plain', 'its turn'],
  pending: ['off', 'to do'],
  skipped: ['notable', 'skipped'],
} as const;

export function RebootProgress() {
  const { rollingReboot: run } = useCluster().status;
  const { propose, isOld } = useTools();
  if (run === undefined || !isInProgress(run)) return null;
  const { summary, waitsFor, nodes } = run;
  const over = nodes.filter(({ state }) => state === 'done' || state === 'skipped').length;
  const actions = propose && (
    <div className="row">
      {steeringOf(run, propose).map((action) => (
        <ActionButton key={action.text} action={action} isSmall />
      ))}
    </div>
  );
  return (
    <Section title="Rolling reboot" actions={actions}>
      <CardBody className="stack tight">
        <p>
          {isOld && 'Last known: '}
          {run.pause === null ? summary : capitalized(summary)}
          {waitsFor !== null && <span className="subtle">: {waitsFor}</span>}.
        </p>
        <Meter label="Nodes whose turn is over" share={over / nodes.length} />
        <ol className="row" aria-label="Order of the nodes">
          {nodes.map(({ name, state }) => (
            <li key={name}>
              <State tone={looks[state][0]}>
                <NodeLink name={name} /> {looks[state][1]}
              </State>
            </li>
          ))}
        </ol>
      </CardBody>
    </Section>
  );
}
