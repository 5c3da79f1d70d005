/** What stands above every tab: the cluster's name and health, the tabs, and the alerts. */

import type { ReactNode } from 'react';
import { capitalized } from '../../core/text.js';
import { clusterVerdict } from '../../status/verdicts/cluster.js';
import { Alerts } from './alerts.js';
import { useCluster, useTools } from './context.js';
import { DoctorDialog } from './doctor.js';
import type { Silence } from './follow.js';
import { Heading } from './kit/heading.js';
import { KeysDialog, useKeys } from './kit/keys.js';
import { ActionMenu } from './kit/menu.js';
import { State } from './kit/state.js';
import { Button, PageSection, Tab, Tabs } from './patternfly.js';
import { RebootProgress } from './rolling-reboot/progress.js';
import { hrefs, type TabName, tabs } from './route.js';

interface FrameProps {
  readonly tab: TabName;
  readonly silence: Silence | null;
  /** It has no hosts to check, and a list of keys of its own. */
  readonly isSimulated: boolean;
  readonly children: ReactNode;
}

const verdictTones = { OK: 'good', ATTENTION: 'notable', PROBLEM: 'bad', UNKNOWN: 'bad' } as const;

const keys = [
  ['/', 'Filter the resources'],
  ['← →', 'On the page of a node: show the previous or the next one'],
  ['M', 'On the page of a node: start or end its maintenance'],
  ['Escape', 'On the page of a resource or a node: go back to the list'],
] as const;

export function Frame({ tab, silence, isSimulated, children }: FrameProps) {
  const { status, isAdmin } = useCluster();
  const { connection, propose, open, isOld } = useTools();
  const { mark, text } = clusterVerdict(status);
  const showKeys = (): void => open(<KeysDialog keys={keys} close={() => open(null)} />);
  useKeys(isSimulated ? {} : { '?': showKeys });
  const { links } = connection;
  const local = status.local.name;
  const others = status.nodes.flatMap(({ name }) =>
    links === null || name === local ? [] : { text: `Open on ${name}`, href: links.pageOf(name, local) },
  );
  const check = (): void => open(<DoctorDialog />);
  const actions = !isSimulated && (
    <>
      {others.length > 0 ? (
        <span className="wide">
          <ActionMenu text={`Seen from ${local}`} actions={others} />
        </span>
      ) : (
        <span className="wide subtle">Seen from {local}</span>
      )}
      {isAdmin && !isOld && (
        <Button className="wide" variant="tertiary" onClick={check}>
          Check cluster
        </Button>
      )}
      <ActionMenu
        label="More"
        actions={[
          ...(isAdmin && !isOld ? [{ text: 'Check cluster', act: check }] : []),
          ...others,
          { text: 'Keyboard shortcuts', act: showKeys },
        ]}
      />
    </>
  );
  return (
    <>
      <PageSection>
        <Heading title={`Cluster ${status.cluster.name ?? ''}`} actions={actions}>
          <State tone={verdictTones[mark]}>{capitalized(text)}.</State>
          {propose === null && !isOld && <span className="subtle">Read-only. {connection.howToChange}</span>}
        </Heading>
      </PageSection>
      <PageSection type="tabs" hasBodyWrapper={false}>
        <Tabs activeKey={tab} usePageInsets aria-label="Sections" component="nav">
          {Object.entries(tabs).map(([name, title]) => (
            <Tab key={name} eventKey={name} title={title} href={hrefs.tab(name as TabName)} tabContentId="content" />
          ))}
        </Tabs>
      </PageSection>
      <PageSection>
        <div id="content" className="stack">
          <Alerts silence={silence} />
          <RebootProgress />
          {children}
        </div>
      </PageSection>
    </>
  );
}
