/** The rolling reboot in progress. It stands above every tab, because it moves resources by itself. */

import { capitalized } from '../../../core/text.js';
import { isInProgress, type RollingRebootStatus } from '../../../status/rolling-reboot/report.js';
import { useCluster, useTools } from '../context.js';
import { NodeLink } from '../kit/links.js';
import { ActionButton } from '../kit/menu.js';
import { Section } from '../kit/section.js';
import { State } from '../kit/state.js';
import { CardBody, ProgressStep, ProgressStepper } from '../patternfly.js';
import { steeringOf } from './actions.js';

const looks = {
  done: ['good', 'is done'],
  current: ['plain', 'has its turn'],
  pending: ['off', 'is waiting'],
  skipped: ['notable', 'was skipped'],
} as const;

export function RebootProgress() {
  const { rollingReboot: run } = useCluster().status;
  const { propose, isOld } = useTools();
  if (run === undefined || !isInProgress(run)) return null;
  const { summary, waitsFor, nodes, pause } = run;
  const actions = propose && (
    <div className="row">
      {steeringOf(run, propose).map((action) => (
        <ActionButton key={action.text} action={action} isSmall />
      ))}
    </div>
  );
  // During a turn, the summary begins with the name of a node. An alert explains a pause.
  const sentence = run.node === null ? capitalized(summary) : summary;
  return (
    <Section title={pause === null ? 'Rolling reboot' : 'Rolling reboot (paused)'} actions={actions}>
      <CardBody className="stack">
        {pause === null && (
          <p>
            {isOld && 'Last known: '}
            {sentence}
            {waitsFor !== null && `: ${waitsFor}`}.{' '}
            <span className="subtle">The run continues if you close this page.</span>
          </p>
        )}
        {run.node !== null && <Turn run={run} />}
        <ul className="row" aria-label="Order of the nodes">
          {nodes.map(({ name, state }) => (
            <li key={name}>
              <State tone={looks[state][0]}>
                <NodeLink name={name} /> {looks[state][1]}
              </State>
            </li>
          ))}
        </ul>
      </CardBody>
    </Section>
  );
}

const steps = [
  ['evacuating', 'Evacuate'],
  ['preparing', 'Prepare'],
  ['rebooting', 'Reboot'],
  ['checking', 'Check'],
] as const;

function Turn({ run: { node, phase, pause } }: { run: RollingRebootStatus }) {
  const now = steps.findIndex(([each]) => each === phase);
  return (
    <ProgressStepper isCenterAligned aria-label={`Turn of ${node}`}>
      {steps.map(([each, title], at) => {
        const current = pause === null ? (['info', 'in progress'] as const) : (['warning', 'paused'] as const);
        const other = at < now ? (['success', 'done'] as const) : (['pending', 'to do'] as const);
        const [variant, state] = at === now ? current : other;
        return (
          <ProgressStep key={each} variant={variant} isCurrent={at === now} aria-label={`${title}: ${state}`}>
            {title}
          </ProgressStep>
        );
      })}
    </ProgressStepper>
  );
}
