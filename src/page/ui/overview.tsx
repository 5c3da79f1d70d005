/** The first tab: the resources, the nodes beside them, and the last few tasks. */

import { TaskTable } from './activity/tasks.js';
import { useCluster } from './context.js';
import { Section } from './kit/section.js';
import { NodeSummary } from './nodes/summary.js';
import { ResourceList } from './resources/list.js';
import { hrefs } from './route.js';

export function Overview() {
  const { status, tasks } = useCluster();
  return (
    <>
      <div className="columns">
        <ResourceList services={status.services} canAdd />
        <NodeSummary />
      </div>
      {tasks.length > 0 && (
        <Section title="Recent activity" actions={<a href={hrefs.tab('activity')}>View all</a>}>
          <TaskTable tasks={tasks.slice(0, 3)} />
        </Section>
      )}
    </>
  );
}
