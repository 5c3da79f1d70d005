/** Makes cluster changes, after the user has seen their effect. */

import { useEffect, useRef, useState } from 'preact/hooks';
import type { Mutation } from '../../../control/changes/table.js';
import type { Preview } from '../../../core/explain/preview.js';
import type { ClusterOptions } from '../../../core/state/settings.js';
import { optionDifferences } from '../../entered-options.js';
import type { FromSimulator, Reply, ToSimulator } from '../../simulator/messages.js';
import { isHarmless, moveText, questionOf, quietChanges } from '../../text/consequences.js';
import type { Send } from '../simulator.js';

/** Requests a change. `onDone` runs when it has been made. */
export type Propose = (mutation: Mutation, onDone?: () => void) => void;

export interface Changes {
  readonly propose: Propose;
  /** Retries a resource in error. @param mayRun part of it may still be running, and is stopped first */
  readonly retry: (sid: string, mayRun: boolean) => void;
}

interface Question {
  readonly mutation: Mutation;
  /** Null while it is being made. */
  readonly preview: Preview | null;
  readonly onDone: (() => void) | undefined;
  /** The resource is disabled only to be restarted. */
  readonly isRetry?: boolean;
}

type Asked = Extract<ToSimulator, { readonly id: number }>;
type Unnumbered<Message> = Message extends unknown ? Omit<Message, 'id'> : never;

const refusedPreview = { before: {}, after: {}, moves: [], unplaced: [], staying: [], warnings: [] };

/** @param say shows a message to the user */
export function useChanges(send: Send, say: (text: string, isRefused: boolean) => void) {
  const [question, setQuestion] = useState<Question | null>(null);
  const [isAsking, setAsking] = useState(false);
  const waiting = useRef(new Map<number, (reply: Reply) => void>());
  const last = useRef(0);
  const proposals = useRef(0);

  const ask = (message: Unnumbered<Asked>): Promise<Reply> =>
    new Promise((resolve) => {
      const id = ++last.current;
      waiting.current.set(id, resolve);
      send({ ...message, id } as Asked);
    });
  const showResult = ({ refusal, warnings }: Reply, known: readonly string[] = []): void => {
    const fresh = warnings.filter((warning) => !known.includes(warning));
    if (refusal !== null) say(refusal, true);
    else if (fresh.length > 0) say(fresh.join('. '), false);
  };
  const make = async ({ mutation, preview, onDone, isRetry }: Question): Promise<void> => {
    const reply = await ask(isRetry ? { type: 'retry', sid: mutation.name } : { type: 'change', mutation });
    if (reply.refusal === null) onDone?.();
    showResult(reply, preview?.warnings);
  };
  const consider = async (mutation: Mutation, onDone?: () => void, isRetry = false): Promise<void> => {
    const number = ++proposals.current;
    // The user may edit the change in its dialog. It cannot be confirmed until the new preview has arrived.
    setQuestion((open) => open && { mutation, preview: null, onDone, isRetry });
    setAsking(true);
    const { refusal, preview } = await ask({ type: 'preview', mutation });
    // It has since been cancelled, or replaced by another one.
    if (number !== proposals.current) return;
    setAsking(false);
    const seen = preview ?? { ...refusedPreview, refused: refusal };
    const considered = { mutation, preview: seen, onDone, isRetry };
    const isDecided = isHarmless(mutation, seen);
    setQuestion(isDecided ? null : considered);
    if (isDecided) await make(considered);
  };
  const propose: Propose = (mutation, onDone) => void consider(mutation, onDone);
  const retry = (sid: string, mayRun: boolean): void => {
    const mutation: Mutation = { path: '/v1/resources/{sid}', name: sid, body: { state: 'disabled', unset: [] } };
    if (mayRun) void consider(mutation, undefined, true);
    else void make({ mutation, preview: null, onDone: undefined, isRetry: true });
  };
  return {
    question,
    isAsking,
    changes: { propose, retry },
    onReply: (reply: Extract<FromSimulator, { type: 'reply' }>): void => {
      waiting.current.get(reply.id)?.(reply);
      waiting.current.delete(reply.id);
    },
    answer: (isWanted: boolean): void => {
      if (isWanted && question !== null) void make(question);
      proposals.current++;
      setAsking(false);
      setQuestion(null);
    },
  };
}

/** Shows the effect of a change, and waits for a decision. */
export function ChangeDialog({
  question: { mutation, preview, onDone, isRetry },
  options,
  propose,
  answer,
}: {
  question: Question;
  options: ClusterOptions;
  propose: Propose;
  answer: (isWanted: boolean) => void;
}) {
  const dialog = useRef<HTMLDialogElement>(null);
  const cancel = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    dialog.current?.showModal();
    // A repeated key press must not interrupt anything.
    cancel.current?.focus();
  }, []);
  const isRefused = preview !== null && preview.refused !== null;
  return (
    <dialog ref={dialog} class="change" aria-labelledby="question" onClose={() => answer(false)}>
      <h3 id="question">{isRefused ? 'This cannot be done' : questionOf(mutation)}</h3>
      <div class="consequences">
        {mutation.path === '/v1/options' &&
          optionDifferences(mutation.body, options).map((text) => (
            <p key={text}>
              <b>{text}</b>
            </p>
          ))}
        {preview === null ? (
          <p class="muted">Previewing the change …</p>
        ) : preview.refused !== null ? (
          <p>{preview.refused}</p>
        ) : (
          <Consequences mutation={mutation} preview={preview} />
        )}
      </div>
      {isRetry && !isRefused && <p>Then it is started again.</p>}
      {mutation.path === '/v1/resources/{sid}/remove' && (
        <label class="check">
          <input
            type="checkbox"
            checked={mutation.body.purge}
            onChange={({ currentTarget }) => propose({ ...mutation, body: { purge: currentTarget.checked } }, onDone)}
          />
          Also remove it from rules, and from the dependencies of other resources
        </label>
      )}
      <p class="buttons">
        {!isRefused && (
          <button type="button" disabled={preview === null} onClick={() => answer(true)}>
            Do it
          </button>
        )}
        <button type="button" ref={cancel} onClick={() => answer(false)}>
          {isRefused ? 'Close' : 'Cancel'}
        </button>
      </p>
    </dialog>
  );
}

function Consequences({ mutation, preview }: { mutation: Mutation; preview: Preview }) {
  const { moves, interrupted = [], unplaced, staying, warnings } = preview;
  const quiet = quietChanges(preview);
  return (
    <>
      {mutation.path === '/v1/resources/{sid}/remove' && <p>Its settings are deleted.</p>}
      {moves.length === 0 && quiet.length === 0 && <p>No resource stops, starts or moves.</p>}
      {moves.length > 0 && (
        <>
          <h4>What happens, in this order</h4>
          <ol>
            {moves.map((move, i) => (
              <li key={`${i} ${move.sid}`}>
                <b>{move.sid}</b> {moveText(move)}
                {move.isDelayed && ', minutes later'} <span class="muted">{move.reason}</span>
              </li>
            ))}
          </ol>
        </>
      )}
      <Facts title="Resources that are interrupted" items={interrupted} />
      <Facts title="What else changes" items={quiet} />
      <Facts
        title="Resources without a node"
        items={unplaced.map((service) => `${service.sid} cannot run: ${service.reason}`)}
      />
      <Facts
        title="Resources that cannot leave"
        items={staying.map(({ sid, node, reason }) => `${sid} stays on ${node}, because ${reason}`)}
      />
      <Facts title="Warnings" items={warnings} />
    </>
  );
}

function Facts({ title, items }: { title: string; items: readonly string[] }) {
  if (items.length === 0) return null;
  return (
    <>
      <h4>{title}</h4>
      <ul class="grave">
        {items.map((item) => (
          <li key={item}>{item}</li>
        ))}
      </ul>
    </>
  );
}
