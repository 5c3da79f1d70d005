/** The page: it follows the cluster, and shows the screen that the address names. */

import { type ReactNode, useEffect, useMemo, useState } from 'react';
import { ActivityTab, type SimulatedHistory } from './activity/tab.js';
import { ChangeFeedback } from './changes/feedback.js';
import { useChanges } from './changes/use-changes.js';
import { ClusterContext, type PageTools, ToolsContext } from './context.js';
import { NoAgent, NoCluster, rememberNodes, Waiting } from './empty-states.js';
import { type Silence, useFollowing } from './follow.js';
import { Frame } from './frame.js';
import type { Connection } from './host.js';
import { NodePage } from './nodes/page.js';
import { NodesTab } from './nodes/tab.js';
import { Overview } from './overview.js';
import { Page } from './patternfly.js';
import { ResourcePage } from './resources/page.js';
import { useRoute } from './route.js';
import { RulesTab } from './rules/tab.js';
import { SettingsTab } from './settings/tab.js';
import './style.css';

interface AppProps {
  readonly connection: Connection;
  readonly simulator?: SimulatedHistory & {
    readonly controls: ReactNode;
    /** It changes when the simulator begins another run, or goes back in this one. */
    readonly run: number;
  };
}

export function App({ connection, simulator }: AppProps) {
  const { cluster, silence, refresh } = useFollowing(connection, simulator?.run ?? 0);
  const changes = useChanges(connection, refresh);
  const [dialog, open] = useState<ReactNode>(null);
  const [isOld, isAsking] = [silence !== null, changes.question !== null];
  const propose = cluster?.isAdmin && connection.allowsChanges && !isOld ? changes.propose : null;
  const tools = useMemo(
    (): PageTools => ({ connection, propose, open, isAsking, isOld, refresh }),
    [connection, propose, isAsking, isOld, refresh],
  );
  const status = cluster?.status;
  useEffect(() => {
    if (status === undefined || simulator !== undefined) return;
    document.title = `${status.cluster.name ?? 'Cluster'} on ${status.local.name ?? 'this host'} - Holdfast`;
    rememberNodes(status);
  }, [status, simulator]);
  const isAlone = status?.services.length === 0 && status.problems.some(({ codes }) => codes.includes('no-cluster'));
  const withoutCluster = silence === null ? <Waiting /> : <NoAgent why={silence.why} />;
  return (
    <ToolsContext.Provider value={tools}>
      <div className={simulator ? 'whole with-controls' : 'whole'}>
        <Page sidebar={null} isContentFilled mainTabIndex={0}>
          {cluster === null ? (
            withoutCluster
          ) : (
            <ClusterContext.Provider value={cluster}>
              {isAlone && !isOld ? <NoCluster /> : <Screen silence={silence} simulated={simulator} />}
              {dialog}
              <ChangeFeedback changes={changes} />
            </ClusterContext.Provider>
          )}
        </Page>
        {simulator?.controls}
      </div>
    </ToolsContext.Provider>
  );
}

function Screen({ silence, simulated }: { silence: Silence | null; simulated: SimulatedHistory | undefined }) {
  const { tab, sid, node } = useRoute();
  if (sid !== null) return <ResourcePage key={sid} sid={sid} silence={silence} />;
  if (node !== null) return <NodePage key={node} name={node} silence={silence} />;
  const screens = {
    overview: <Overview />,
    nodes: <NodesTab />,
    rules: <RulesTab />,
    activity: <ActivityTab simulated={simulated} />,
    settings: <SettingsTab />,
  };
  return (
    <Frame tab={tab} silence={silence} isSimulated={simulated !== undefined}>
      {screens[tab]}
    </Frame>
  );
}
