/** The side panel while nothing is selected: the failover in progress, and what concerns the whole cluster. */

import { lifeOf } from '../../text/node-events.js';
import { spansOfLoss } from '../../text/story.js';
import type { NodeView, View } from '../../view.js';
import { AddForm } from '../forms/add-form.js';
import type { Propose } from '../forms/changes.js';
import { OptionsForm } from '../forms/options-form.js';
import { Groups, Rules, ShutdownPolicy } from '../forms/policy-forms.js';
import type { Connection } from '../host.js';
import { BmcPanel } from './bmc-panel.js';
import { Diagnosis, FenceDevices } from './diagnosis.js';
import { OutagePanel } from './outage-panel.js';
import { NewCluster, Recording, type RunProps } from './simulated-run.js';

interface ClusterPanelProps extends RunProps {
  readonly view: View;
  /** Null if the page is read-only. */
  readonly propose: Propose | null;
  /** Null in the simulator. */
  readonly connection: Connection | null;
}

export function ClusterPanel({ view, propose, connection, ...run }: ClusterPanelProps) {
  const lost = view.nodes.find(({ phase }) => phase === 'ending' || phase === 'lost' || phase === 'proved');
  return (
    <section class="panel">
      {lost !== undefined && !view.isShutDown && <Steps node={lost} view={view} />}
      {propose !== null && (
        <details>
          <summary>Add a {view.isLive ? 'resource by name' : 'VM'}</summary>
          <AddForm view={view} propose={propose} connection={connection} />
        </details>
      )}
      <Rules view={view} propose={propose} />
      <Groups view={view} propose={propose} />
      <details>
        <summary>When a node shuts down</summary>
        <ShutdownPolicy view={view} propose={propose} />
      </details>
      {connection !== null && (
        <>
          <details>
            <summary>Cluster options</summary>
            <OptionsForm options={view.options} propose={propose} />
          </details>
          <FenceDevices view={view} />
          <Diagnosis view={view} connection={connection} />
        </>
      )}
      {view.shared !== null && (
        <>
          <BmcPanel hasBmcs={view.shared.bmcs} send={run.send} />
          <OutagePanel shared={view.shared} send={run.send} />
          <details>
            <summary>Keep this run</summary>
            <Recording {...run} />
          </details>
          <details>
            <summary>Start a new cluster</summary>
            <NewCluster send={run.send} />
          </details>
        </>
      )}
    </section>
  );
}

// ---- a failover ----

/** The failover from a node, step by step, with what is still to come. */
function Steps({ node, view }: { node: NodeView; view: View }) {
  const beginMs = spansOfLoss(node.nodeId, view.spans)[0]?.fromMs ?? view.nowMs;
  const taken = view.starts.filter((start) => start.fromId === node.nodeId && start.atMs >= beginMs);
  const steps = [
    ...lifeOf(node, view).filter(({ atMs }) => atMs >= beginMs),
    ...taken.map(({ atMs, sid }) => ({ atMs, text: `${sid} is running again`, isAhead: false })),
  ];
  return (
    <>
      <h3>{node.phase === 'proved' ? `Failover from ${node.name}` : `${node.name} is failing`}</h3>
      <ol class="steps">
        {steps
          .sort((a, b) => a.atMs - b.atMs)
          .map(({ atMs, text, isAhead }) => (
            <li key={text} class={isAhead ? 'muted' : ''}>
              <time>{((atMs - beginMs) / 1_000).toFixed(1)} s</time> {text}
            </li>
          ))}
      </ol>
    </>
  );
}
