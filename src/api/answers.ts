/**
 * The answers of the status socket, keyed by the paths of the route table. The server and the clients share these
 * types.
 */

import type { ErrorAnswer } from '../control/changes/change-list.js';
import type { ListPreview, Rehearsal } from '../control/changes/change-planner.js';
import type { Committed } from '../control/changes/cluster-changes.js';
import type { ForcedQuorumPlan } from '../control/changes/forced-quorum.js';
import type { Applied, ApplyPreview } from '../control/configuration/configuration-planner.js';
import type { Exported } from '../control/configuration/export.js';
import type {
  AgentControl,
  AgentDescription,
  History,
  RuleReport,
  ShownResource,
  StoredDefinition,
} from '../control/control.js';
import type { DecisionAnswer } from '../control/decision-search.js';
import type { NameKind } from '../control/fields.js';
import type { GuestList } from '../control/guests.js';
import type { ClusterWarnings, FailedStarts } from '../control/node-records.js';
import type { CheckReport } from '../control/resource-check.js';
import type { Explanation } from '../core/explain/explanation.js';
import type { Preview } from '../core/explain/preview.js';
import type { Spread } from '../core/explain/spreading.js';
import type { Group } from '../core/state/cluster-state.js';
import type { ClusterOptions } from '../core/state/settings.js';
import type { Incident } from '../incidents/story.js';
import type { ResetsReport } from '../resets/report.js';
import type { ShutdownStatus } from '../status/cluster-shutdown.js';
import type { Health } from '../status/health-check.js';
import type { ProxmoxStatus } from '../status/proxmox.js';
import type {
  AgentEvent,
  CheckedHost,
  DiskReport,
  DoctorFinding,
  FenceDeviceStatus,
  LossReport,
  NodeStatus,
  StatusReport,
  TimingReport,
} from '../status/report.js';
import type { RollingRebootStatus } from '../status/rolling-reboot/report.js';
import type { Task } from '../status/tasks.js';

/** The answers to GET. */
export interface Reads {
  '/v1': {
    readonly routes: readonly { readonly method: string; readonly path: string; readonly description: string }[];
  };
  '/v1/openapi.json': Readonly<Record<string, unknown>>;
  '/metrics': string;
  '/v1/access': { readonly isAdmin: boolean };
  '/v1/status': StatusReport;
  '/v1/health': Health;
  '/v1/timing': TimingReport;
  '/v1/disks': DiskReport;
  '/v1/host-checks': { readonly hosts: readonly CheckedHost[] };
  '/v1/doctor': { readonly findings: readonly DoctorFinding[] };
  '/v1/guests': GuestList;
  '/v1/proxmox': ProxmoxStatus;
  '/v1/cluster/shutdown': ShutdownStatus;
  '/v1/cluster/reboot': { readonly rollingReboot: RollingRebootStatus | null };
  '/v1/force-quorum': ForcedQuorumPlan;
  '/v1/fence-devices': { readonly devices: readonly FenceDeviceStatus[] };
  '/v1/decisions': DecisionAnswer;
  '/v1/history': History;
  '/v1/tasks': { readonly tasks: readonly Task[] };
  '/v1/failed-starts': FailedStarts;
  '/v1/warnings': ClusterWarnings;
  '/v1/resets': ResetsReport;
  '/v1/incidents': { readonly incidents: readonly Incident[] };
  '/v1/resources': { readonly resources: readonly ShownResource[] };
  '/v1/resources/{sid}': ShownResource;
  '/v1/resources/{sid}/definition': StoredDefinition;
  '/v1/resources/{sid}/explanation': Explanation;
  '/v1/agents': { readonly agents: readonly string[] };
  '/v1/agents/{agent}': AgentDescription;
  '/v1/groups': { readonly groups: readonly Group[] };
  '/v1/groups/{group}': Group;
  '/v1/rules': { readonly rules: readonly RuleReport[] };
  '/v1/rules/{rule}': RuleReport;
  '/v1/options': ClusterOptions;
  '/v1/notifications': { readonly channels: readonly string[] };
  '/v1/configuration': Exported & { readonly isCurrent: boolean };
  '/v1/nodes': { readonly nodes: readonly NodeStatus[] };
  '/v1/nodes/{node}/loss': LossReport;
  '/v1/nodes/{node}/resets': ResetsReport;
  '/v1/nodes/{node}/history': History;
}

/** The answers to those POST requests that are not in the table of changes. */
export interface Acts {
  '/v1/resets/acknowledge': { readonly acknowledged: number };
  '/v1/incidents/acknowledge': { readonly acknowledged: number };
  '/v1/notifications/test': { readonly channels: Awaited<ReturnType<AgentControl['testNotifications']>> };
  '/v1/balance': Spread;
  '/v1/store/set-aside': { readonly archive: string | null };
  '/v1/fence-check': { readonly devices: Awaited<ReturnType<AgentControl['checkFenceDevices']>> };
  '/v1/check': CheckReport;
  '/v1/drbd/fence-peer': { readonly sid: string };
  '/v1/node/shutdown': { readonly prepared: boolean };
  '/v1/node/shutdown/preview': { readonly staying: Awaited<ReturnType<AgentControl['previewShutdown']>> };
  '/v1/configuration/preview': ApplyPreview;
  '/v1/configuration/apply': Applied;
  '/v1/changes': { readonly results: readonly (ChangeAnswer | ErrorAnswer)[] };
  '/v1/preview': ListPreview;
  '/v1/rehearsal': Rehearsal;
  '/v1/proxmox/take-over': ProxmoxStatus;
  '/v1/proxmox/give-back': ProxmoxStatus;
}

/** The answer to a committed change. The full name of what was changed is in the field for its kind. */
export type ChangeAnswer = Omit<Committed, 'subject'> & { readonly [Kind in NameKind]?: string };

/** What the other routes answer. Only the OpenAPI document needs them in one place. */
export interface OtherAnswers {
  readonly change: ChangeAnswer;
  /** With `dry-run=1`. */
  readonly preview: Preview;
  /** The `data` of each event. */
  readonly event: AgentEvent;
  readonly error: ErrorAnswer;
}
