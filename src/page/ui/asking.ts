/** Asks the agent once for something that is not polled. */

import { useEffect, useState } from 'preact/hooks';

/** Returns the answer, the reason why there is none, or null while it is awaited. */
export function useAnswer<Answer extends object>(ask: () => Promise<Answer>): Answer | string | null {
  const [answer, setAnswer] = useState<Answer | string | null>(null);
  useEffect(() => {
    ask().then(setAnswer, (error: Error) => setAnswer(error.message));
  }, []);
  return answer;
}
