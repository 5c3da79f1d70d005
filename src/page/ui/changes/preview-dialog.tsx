/** Shows the effect of a change, the interruptions first, and waits for a decision. */

import type { Mutation } from '../../../control/changes/table.js';
import { sentenceOn } from '../../../core/explain/blocked.js';
import type { Preview } from '../../../core/explain/preview.js';
import { counted, list, plural } from '../../../core/text.js';
import { quietChanges } from '../../../status/moves.js';
import { optionDifferences } from '../../entered-options.js';
import { actionWords } from '../../text/actions.js';
import { commandsOf } from '../../text/commands.js';
import { useCluster, useTools } from '../context.js';
import { Busy, Trouble } from '../kit/answer.js';
import { EquivalentCommand } from '../kit/command.js';
import { Dialog } from '../kit/dialog.js';
import { Alert, Button, Form } from '../patternfly.js';
import { Plan } from '../rolling-reboot/plan.js';
import { Moves } from './moves.js';
import type { Changes, Question } from './use-changes.js';

export function PreviewDialog({ question, changes }: { question: Question; changes: Changes }) {
  const { isOld } = useTools();
  const { mutations, proposal, previewed, isRepeated, isConfirmed = false } = question;
  const { Variants } = proposal;
  const isRefused = previewed?.accepted.length === 0;
  const shown = previewed === null || isRefused ? mutations : previewed.accepted;
  const words = actionWords(shown);
  const { refused = null, refusals = [] } = previewed?.preview ?? {};
  const messages = [...new Set([refused ?? [], refusals.map(({ message }) => message)].flat())];
  const isFinal = isRefused && Variants === undefined;
  const button = !isFinal && (
    <Button
      variant={shown[0]?.path.endsWith('/remove') ? 'danger' : 'primary'}
      isDisabled={previewed === null || isRefused || isConfirmed || isOld}
      isLoading={isConfirmed}
      onClick={() => void changes.confirm(question)}
    >
      {words.button}
    </Button>
  );
  return (
    <Dialog
      title={isFinal ? 'This cannot be done' : words.question}
      close={changes.cancel}
      {...{ button, isConfirmed }}
    >
      {isOld && <Trouble text="The agent does not answer, so this preview may be out of date." />}
      {isRepeated && (
        <Trouble variant="warning" text="The cluster has changed, so nothing was done. This is the new preview." />
      )}
      {Variants && (
        <Form isHorizontal onSubmit={(event) => event.preventDefault()}>
          <Variants mutations={mutations} replace={(others) => void changes.propose(others, proposal)} />
        </Form>
      )}
      <Notice
        variant="danger"
        title={isRefused ? 'The cluster refuses this' : 'These are refused, and left out'}
        lines={messages}
      />
      {previewed === null && <Busy text="Previewing the change." />}
      {previewed !== null && !isRefused && <Consequences first={shown[0]} preview={previewed.preview} />}
      {!isRefused && <EquivalentCommand commands={commandsOf(shown)} />}
    </Dialog>
  );
}

function Consequences({ first, preview }: { first: Mutation | undefined; preview: Preview }) {
  const { options } = useCluster().status;
  const { moves, interrupted = [], unplaced, staying, warnings, rollingReboot: plan } = preview;
  const stopped = new Set(interrupted);
  const others = moves.filter(({ sid }) => !stopped.has(sid));
  const quiet = [
    ...(first?.path === '/v1/options' ? optionDifferences(first.body, options) : []),
    ...quietChanges(preview).map(({ sid, text }) => `${sid} ${text}`),
  ];
  return (
    <>
      <Notice
        variant="danger"
        title={`${counted(unplaced.length, 'resource')} would find no node`}
        lines={unplaced.map(({ sid, reason }) => `${sid}: ${reason}`)}
      />
      {stopped.size > 0 && (
        <Alert
          isInline
          variant="warning"
          component="h2"
          title={`${counted(stopped.size, 'resource')} will be interrupted`}
        >
          {plan === undefined ? (
            <Moves label="Interruptions" moves={moves.filter(({ sid }) => stopped.has(sid))} />
          ) : (
            `${list(interrupted)} cannot migrate live, and ${plural(stopped.size, 'restarts', 'restart')} on another node.`
          )}
        </Alert>
      )}
      <Notice
        variant="warning"
        title={`${counted(staying.length, 'resource')} cannot leave`}
        lines={staying.map((each) => sentenceOn(each, each.node).text)}
      />
      <Notice variant="warning" title={counted(warnings.length, 'warning')} lines={warnings} />
      {stopped.size === 0 && plan?.turns.length !== 0 && (
        <p>{moves.length === 0 ? 'No resource stops, starts or moves.' : 'No resource is interrupted.'}</p>
      )}
      {plan !== undefined && <Plan plan={plan} />}
      {plan === undefined && others.length > 0 && <Moves label="Other steps" moves={others} />}
      {quiet.length > 0 && (
        <ul>
          {quiet.map((text) => (
            <li key={text}>{text}.</li>
          ))}
        </ul>
      )}
    </>
  );
}

function Notice({ variant, title, lines }: { variant: 'warning' | 'danger'; title: string; lines: readonly string[] }) {
  if (lines.length === 0) return null;
  return (
    <Alert isInline variant={variant} component="h2" title={title}>
      <ul className="stack tight">
        {lines.map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
    </Alert>
  );
}
