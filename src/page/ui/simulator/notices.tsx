/** What the simulator has to tell: a run that is not saved, the answer to an action, and the progress of a replay. */

import { useEffect } from 'react';
import { capitalized } from '../../../core/text.js';
import { Alert, AlertActionCloseButton, Progress } from '../patternfly.js';
import type { SimulatorClient, SimulatorState } from './client.js';

const shownMs = 12_000;

export function Notices({
  client,
  state: { notice, saveProblem, playedShare },
}: {
  client: SimulatorClient;
  state: SimulatorState;
}) {
  useEffect(() => {
    // A refusal stays until the user closes it.
    const timer = notice?.isRefused === false ? setTimeout(() => client.notify(null), shownMs) : undefined;
    return () => clearTimeout(timer);
  }, [client, notice]);
  const close = <AlertActionCloseButton aria-label="Close the notice" onClose={() => client.notify(null)} />;
  // Screen readers announce only changes in a region that they already know.
  return (
    <>
      <div role="status" className="stack tight">
        {saveProblem !== null && (
          <Alert isInline variant="danger" component="h3" title="This run is not saved">
            {capitalized(saveProblem)}
          </Alert>
        )}
        {notice !== null && (
          <Alert
            isInline
            variant={notice.isRefused ? 'danger' : 'info'}
            component="h3"
            title={capitalized(notice.text)}
            actionClose={close}
          />
        )}
      </div>
      {playedShare < 1 && <Progress size="sm" title="Replaying the run" value={Math.round(100 * playedShare)} />}
    </>
  );
}
