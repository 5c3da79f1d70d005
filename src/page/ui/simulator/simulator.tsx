/** The simulator: the page of a live cluster, with the controls of a simulated one beside it. */

import { useState, useSyncExternalStore } from 'react';
import { App } from '../app.js';
import { Alert, EmptyState, Spinner } from '../patternfly.js';
import type { Server } from '../server.js';
import { SimulatorClient } from './client.js';
import { Clock } from './clock.js';
import { Faults } from './faults.js';
import { Notices } from './notices.js';
import { Run } from './run.js';
import { StoryCard } from './story.js';
import './simulator.css';

export function Simulator({ server }: { server: Server | null }) {
  const [client] = useState(() => new SimulatorClient(server));
  const state = useSyncExternalStore(client.subscribe, client.state);
  const { view, run, notice, playedShare } = state;
  if (view === null) {
    return (
      <main>
        {notice?.isRefused ? (
          <Alert isInline variant="danger" component="h1" title={notice.text} />
        ) : (
          <EmptyState icon={Spinner} titleText={`The cluster is starting: ${Math.round(100 * playedShare)} %`} />
        )}
      </main>
    );
  }
  const controls = (
    <aside className="simulator stack" aria-label="Simulator">
      <div className="clock stack tight">
        <Clock client={client} nowMs={view.nowMs} earlierRuns={state.earlierRuns} />
        <Notices client={client} state={state} />
      </div>
      <StoryCard view={view} act={client.act} />
      <Faults view={view} act={client.act} />
      <Run client={client} state={state} />
    </aside>
  );
  const goTo = (toMs: number): void => client.send({ type: 'go', toMs });
  return <App connection={client.connection} simulator={{ controls, history: view, goTo, run }} />;
}
