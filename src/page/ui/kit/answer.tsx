/** Asks the agent for what only one screen needs. */

import { type ReactNode, useEffect, useRef, useState } from 'react';
import { capitalized } from '../../../core/text.js';
import { Alert, Spinner } from '../patternfly.js';

/** The answer, the reason why there is none, or null while the first one is awaited. */
export type Pending<Answer> = Answer | Error | null;

/**
 * @param key names the question. Another one forgets the answer.
 * @param everyMs asks again after this pause. A slow answer makes it longer, so that the agent has time for its work.
 */
export function useAnswer<Answer>(key: string, ask: () => Promise<Answer>, everyMs?: number): Pending<Answer> {
  const [known, setKnown] = useState<{ readonly key: string; readonly answer: Answer | Error } | null>(null);
  const latest = useRef(ask);
  latest.current = ask;
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isWanted = true;
    const read = async (): Promise<void> => {
      const askedMs = Date.now();
      const answer = await latest.current().catch((error: Error) => error);
      if (!isWanted) return;
      setKnown({ key, answer });
      if (everyMs !== undefined) timer = setTimeout(read, Math.max(everyMs, 5 * (Date.now() - askedMs)));
    };
    void read();
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [key, everyMs]);
  return known?.key === key ? known.answer : null;
}

interface AnsweredProps<Answer> {
  readonly answer: Pending<Answer>;
  readonly waiting?: string;
  readonly children: (answer: Answer) => ReactNode;
}

export function Answered<Answer>({ answer, waiting = 'Asking the agent.', children }: AnsweredProps<Answer>) {
  if (answer instanceof Error) return <Trouble text={answer.message} />;
  return answer === null ? <Busy text={waiting} /> : children(answer);
}

export function Busy({ text }: { text: string }) {
  return (
    <p className="row subtle" role="status">
      <Spinner size="md" aria-label="Waiting" /> {text}
    </p>
  );
}

export function Trouble({ text, variant = 'danger' }: { text: string; variant?: 'danger' | 'warning' }) {
  return (
    <Alert
      isInline
      isPlain
      variant={variant}
      component="p"
      role="alert"
      title={/^[a-z]+ /.test(text) ? capitalized(text) : text}
    />
  );
}
