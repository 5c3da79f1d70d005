/** Makes cluster changes, after the user has seen their effect. */

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { ListPreview } from '../../../control/changes/change-planner.js';
import type { Mutation } from '../../../control/changes/table.js';
import { combined } from '../../previews.js';
import type { FromSimulator, Reply, ToSimulator } from '../../simulator/messages.js';
import { actionWords } from '../../text/actions.js';
import { isHarmless } from '../../text/consequences.js';
import type { Send } from '../simulator.js';

/** Requests a change, or several of the same kind. `onDone` runs when all have been made. The result withdraws it, unless it is being made already. */
export type Propose = (wanted: Mutation | readonly Mutation[], onDone?: () => void) => () => void;

/** A change whose dialog was closed must not be made when its preview arrives. */
export function useWhileOpen(propose: Propose): Propose {
  const withdraw = useRef<() => void>(() => undefined);
  useLayoutEffect(() => () => withdraw.current(), []);
  return (wanted, onDone) => {
    withdraw.current = propose(wanted, onDone);
    return withdraw.current;
  };
}

export interface Question {
  readonly mutations: readonly Mutation[];
  /** Null until it has arrived. */
  readonly preview: ListPreview | null;
  readonly onDone: (() => void) | undefined;
}

/** Changes that were confirmed, and then refused or lost. */
export interface Failure {
  readonly made: number;
  readonly messages: readonly string[];
  /** One of them may have been made anyway. */
  readonly isUnknown: boolean;
}

type Asked = Extract<ToSimulator, { readonly id: number }>;
type Unnumbered<Message> = Message extends unknown ? Omit<Message, 'id'> : never;

/** Returns the changes that the preview does not refuse. */
export function acceptedIn({ mutations, preview }: Question): readonly Mutation[] {
  if (preview === null || preview.refused !== null) return [];
  return mutations.filter((_, index) => !preview.refusals.some(({ at }) => at === index));
}

/** @param say confirms a change to the user */
export function useChanges(send: Send, say: (text: string) => void) {
  const [question, setQuestion] = useState<Question | null>(null);
  const [failure, setFailure] = useState<Failure | null>(null);
  /** What the page is waiting for; null if nothing. */
  const [progress, setProgress] = useState<string | null>(null);
  const waiting = useRef(new Map<number, (reply: Reply) => void>());
  const last = useRef(0);
  const proposals = useRef(0);

  const ask = (message: Unnumbered<Asked>): Promise<Reply> =>
    new Promise((resolve) => {
      const id = ++last.current;
      waiting.current.set(id, resolve);
      send({ ...message, id } as Asked);
    });
  const make = async (confirmed: Question): Promise<void> => {
    const accepted = acceptedIn(confirmed);
    const replies: Reply[] = [];
    for (const mutation of accepted) {
      setProgress(`Making the change${accepted.length > 1 ? ` ${replies.length + 1} of ${accepted.length}` : ''} …`);
      replies.push(await ask({ type: 'change', mutation }));
    }
    setProgress(null);
    const messages = replies.flatMap(({ refusal }) => refusal ?? []);
    const made = accepted.filter((_, at) => replies[at]?.refusal === null);
    const fresh = replies
      .flatMap(({ warnings }) => warnings)
      .filter((text) => !confirmed.preview?.warnings.includes(text));
    if (made.length > 0) say([actionWords(made).done, ...new Set(fresh.map((text) => `${text}.`))].join(' '));
    if (messages.length > 0)
      setFailure({ made: made.length, messages, isUnknown: replies.some((each) => each.isUnknown) });
    else confirmed.onDone?.();
  };
  const consider = async (mutations: readonly Mutation[], onDone?: () => void): Promise<void> => {
    const number = ++proposals.current;
    // The user may edit the change in its dialog. It cannot be confirmed until the new preview has arrived.
    setQuestion((open) => open && { mutations, preview: null, onDone });
    setProgress('Previewing the change …');
    const reply = await ask({ type: 'preview', mutations });
    // It has since been cancelled, or replaced by another one.
    if (number !== proposals.current) return;
    setProgress(null);
    const preview = reply.preview ?? { ...combined([]), refused: reply.refusal };
    const [first, ...others] = mutations;
    const isDecided =
      first !== undefined && others.length + preview.refusals.length === 0 && isHarmless(first, preview);
    setQuestion(isDecided ? null : { mutations, preview, onDone });
    if (isDecided) await make({ mutations, preview, onDone });
  };
  const propose: Propose = (wanted, onDone) => {
    void consider([wanted].flat(), onDone);
    const number = proposals.current;
    return () => {
      if (number !== proposals.current) return;
      proposals.current++;
      setProgress(null);
    };
  };
  return {
    question,
    failure,
    progress,
    propose,
    dismiss: (): void => setFailure(null),
    onReply: (reply: Extract<FromSimulator, { type: 'reply' }>): void => {
      waiting.current.get(reply.id)?.(reply);
      waiting.current.delete(reply.id);
    },
    answer: (isWanted: boolean): void => {
      proposals.current++;
      setProgress(null);
      setQuestion(null);
      if (isWanted && question !== null) void make(question);
    },
  };
}
