/** Shows the effect of a change, the worst first, and waits for a decision. */

import type { Mutation } from '../../../control/changes/table.js';
import { sentenceOn } from '../../../core/explain/blocked.js';
import type { Preview } from '../../../core/explain/preview.js';
import type { ClusterOptions } from '../../../core/state/settings.js';
import { counted, list } from '../../../core/text.js';
import { moveText, quietChanges } from '../../../status/moves.js';
import { optionDifferences } from '../../entered-options.js';
import { actionWords } from '../../text/actions.js';
import { commandsOf } from '../../text/commands.js';
import { summaryOf } from '../../text/consequences.js';
import { Dialog } from '../dialog.js';
import { acceptedIn, type Failure, type Propose, type Question } from './changes.js';

interface ChangeDialogProps {
  readonly question: Question;
  readonly options: ClusterOptions;
  readonly propose: Propose;
  readonly answer: (isWanted: boolean) => void;
}

export function ChangeDialog({ question, options, propose, answer }: ChangeDialogProps) {
  const { mutations, preview, onDone } = question;
  const accepted = acceptedIn(question);
  const isRefused = preview !== null && accepted.length === 0;
  const shown = preview === null ? mutations : accepted;
  const words = actionWords(shown);
  const [first] = mutations;
  const refusals = [...new Set([preview?.refused ?? [], preview?.refusals.map(({ message }) => message) ?? []].flat())];
  return (
    <Dialog title={isRefused ? 'This cannot be done' : words.question} close={() => answer(false)}>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls */}
      <section class="consequences" tabIndex={0} aria-label="Consequences">
        <Facts title={isRefused ? '' : 'Refused, and left out'} items={refusals} />
        {preview === null && <p class="muted">Previewing the change …</p>}
        {preview !== null && !isRefused && <Consequences mutations={accepted} preview={preview} options={options} />}
      </section>
      {first?.path === '/v1/resources/{sid}/remove' && (
        <label class="check">
          <input
            type="checkbox"
            checked={first.body.purge}
            onChange={({ currentTarget }) => propose({ ...first, body: { purge: currentTarget.checked } }, onDone)}
          />
          Also remove it from rules, and from the dependencies of other resources
        </label>
      )}
      {!isRefused && <Commands mutations={shown} />}
      <p class="buttons">
        {!isRefused && (
          <button type="button" class="primary" disabled={preview === null} onClick={() => answer(true)}>
            {words.button}
          </button>
        )}
        {/* A repeated key press must not interrupt anything. */}
        <button type="button" autofocus onClick={() => answer(false)}>
          {isRefused ? 'Close' : 'Cancel'}
        </button>
      </p>
    </Dialog>
  );
}

export function Commands({ mutations }: { mutations: readonly Mutation[] }) {
  return (
    <div class="command">
      <h4>On the command line</h4>
      {commandsOf(mutations).map((command) => (
        <code key={command}>{command}</code>
      ))}
    </div>
  );
}

interface ConsequencesProps {
  readonly mutations: readonly Mutation[];
  readonly preview: Preview;
  readonly options: ClusterOptions;
}

function Consequences({ mutations: [first], preview, options }: ConsequencesProps) {
  const { moves, interrupted = [], unplaced, staying, warnings } = preview;
  return (
    <>
      <Facts title="Warnings" items={warnings} />
      <Facts
        title="Resources without a node"
        items={unplaced.map(({ sid, reason }) => `${sid} cannot run: ${reason}`)}
      />
      <Facts title="Resources that cannot leave" items={staying.map((each) => sentenceOn(each, each.node).text)} />
      <Facts title="Resources that are interrupted" items={interrupted.length === 0 ? [] : [list(interrupted)]} />
      <Facts title="What else changes" items={quietChanges(preview).map(({ sid, text }) => `${sid} ${text}`)} />
      {first?.path === '/v1/options' &&
        optionDifferences(first.body, options).map((text) => (
          <p key={text}>
            <b>{text}</b>
          </p>
        ))}
      <p>{summaryOf(preview)}</p>
      {first?.path === '/v1/resources/{sid}/remove' && (
        <p>Its settings are deleted. To keep it running, leave it unmanaged first.</p>
      )}
      {moves.length > 0 && (
        <details>
          <summary>What happens, in this order ({counted(moves.length, 'step')})</summary>
          <ol>
            {moves.map((move, i) => (
              <li key={`${i} ${move.sid}`}>
                <b>{move.sid}</b> {moveText(move)}
                {move.isDelayed && ', minutes later'} <span class="muted">{move.reason}</span>
              </li>
            ))}
          </ol>
        </details>
      )}
    </>
  );
}

function Facts({ title, items }: { title: string; items: readonly string[] }) {
  if (items.length === 0) return null;
  return (
    <>
      {title !== '' && <h4>{title}</h4>}
      <ul class="grave">
        {items.map((item) => (
          <li key={item}>{item}</li>
        ))}
      </ul>
    </>
  );
}

export function FailureDialog({
  failure: { made, messages, isUnknown },
  close,
}: {
  failure: Failure;
  close: () => void;
}) {
  const title =
    made === 0 && messages.length === 1
      ? 'The change has failed'
      : `${messages.length} of ${made + messages.length} changes have failed`;
  return (
    <Dialog title={isUnknown ? 'The outcome is unknown' : title} close={close}>
      <Facts title="" items={[...new Set(messages)]} />
      <p class="buttons">
        <button type="button" onClick={close}>
          Close
        </button>
      </p>
    </Dialog>
  );
}
