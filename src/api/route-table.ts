/**
 * Every request that the status server accepts, one row each. The rows for changes come from control/changes/table.ts.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import {
  type ChangePath,
  changePaths,
  changeTable,
  type Mutation,
  parseMutation,
  targetOf,
} from '../control/changes/table.js';
import { applyRequest } from '../control/configuration/configuration-planner.js';
import { maxConfigurationBytes } from '../control/configuration/document.js';
import type { AgentControl, History, ShownResource, StoredDefinition } from '../control/control.js';
import { parseBody } from '../control/parse-body.js';
import { HoldfastError } from '../core/errors.js';
import type { Explanation } from '../core/explain/explanation.js';
import { quoted } from '../core/text.js';
import type { ResetsReport } from '../resets/report.js';
import type { StatusReport } from '../status/report.js';
import { type Changes, serverLimits } from './agent-access.js';
import type { Acts, Reads } from './answers.js';
import { metricsMediaType, metricsText } from './metrics.js';
import { openApiDocument } from './openapi.js';
import { matchPath } from './paths.js';
import {
  actBodies,
  changesIn,
  confirmedDigest,
  decodeName,
  maxRehearsalBytes,
  parseBalance,
  parseChangeList,
  parseCheck,
  parseFenceCheck,
  parseFencePeer,
  parseIds,
  parseNothing,
  parseShutdown,
  rehearse,
} from './requests.js';
import { revealedExplanation, revealedIncident, revealedMessage, revealedStatus } from './revealed.js';
import type { ActRoute, AskRoute, ChangeRoute, Read, ReadRoute, Route } from './route.js';
import { withoutValues } from './shown-resource.js';

function read<Path extends keyof Reads>(
  path: Path,
  description: string,
  answer: Read<Reads[Path]>,
  more: Partial<ReadRoute> = {},
): ReadRoute {
  return { method: 'GET', path, description, read: answer, query: [], replicated: true, confidential: false, ...more };
}

/** Reads the state of this node. */
function local<Path extends keyof Reads>(
  path: Path,
  description: string,
  answer: Read<Reads[Path]>,
  confidential = false,
): ReadRoute {
  return read(path, description, answer, { replicated: false, confidential });
}

function ask<Path extends keyof Reads>(
  path: Path,
  description: string,
  answer: (control: AgentControl, changes: Changes, name: string) => Promise<Reads[Path]>,
): AskRoute {
  return { method: 'GET', path, description, ask: answer };
}

/**
 * Returns the routes for a range of rows in the table of changes, so that `GET /v1` lists them next to the related
 * reads.
 */
function changeRoutes(from: ChangePath | null, before: ChangePath | null): ChangeRoute[] {
  return changePaths
    .slice(from === null ? 0 : changePaths.indexOf(from), before === null ? undefined : changePaths.indexOf(before))
    .map((path) => ({ method: 'POST', path, description: changeTable[path].description, change: path }));
}

function act<Path extends keyof Acts>(
  path: Path,
  description: string,
  answer: (
    body: unknown,
    control: AgentControl,
    changes: Changes,
    user: string,
    query: URLSearchParams,
  ) => Promise<Acts[Path]>,
  more: Pick<ActRoute, 'maxBodyBytes' | 'query'> = {},
): ActRoute {
  return { method: 'POST', path, description, act: answer, body: actBodies[path], ...more };
}

export const routes: readonly Route[] = [
  local('/v1', 'lists all requests', () => ({ routes: listed() })),
  local('/v1/openapi.json', 'describes all requests and answers in OpenAPI 3.1', () => openApiDocument(routes)),
  local('/v1/access', 'whether the caller may make changes', (_control, _name, _query, isAdmin) => ({ isAdmin }), true),
  local('/v1/status', 'the status of the cluster and of this node', status, true),
  {
    ...local('/metrics', 'the Prometheus metrics', (control) => metricsText(control.reports.summary())),
    mediaType: metricsMediaType,
  },
  local('/v1/health', 'one verdict for monitoring: ok, warning or critical', (control) => control.reports.health()),
  local('/v1/timing', 'the time limits behind fencing', (control) => control.reports.timing()),
  local('/v1/disks', 'the heartbeat disk on each node, and the storage that could serve as one', (control) =>
    control.disks(),
  ),
  ask('/v1/host-checks', "the findings of 'holdfast doctor' on each of the other nodes", async (control) => ({
    hosts: (await control.reports.checkHosts?.()) ?? [],
  })),
  ask('/v1/doctor', "the findings of 'holdfast doctor' on all nodes", async (control) => ({
    findings: (await control.reports.doctor?.()) ?? [],
  })),
  { method: 'GET', path: '/v1/events', description: 'a stream of server-sent events', events: true },
  read('/v1/decisions', 'the latest decisions, newest first; ?limit=N&service=&node=&user=&since=&until=', decisions, {
    query: ['limit', 'service', 'node', 'user', 'since', 'until'],
  }),
  read('/v1/history', 'the latest events, oldest first; ?after=N omits those up to number N', history, {
    query: ['after'],
  }),
  read('/v1/tasks', 'the starts, stops and moves in progress, and the newest that have ended', (control) => ({
    tasks: control.tasks(),
  })),
  ask('/v1/warnings', 'the warnings of all nodes', (control) => control.nodeRecords.warnings()),
  ask('/v1/failed-starts', 'the last failed starts on all nodes, with what their commands printed', (control) =>
    control.nodeRecords.failedStarts(),
  ),
  local('/v1/resets', 'the resets of this node with their causes, newest first', resets, true),
  read('/v1/incidents', 'failures and user changes, oldest first; ?since=MILLISECONDS', incidents, {
    query: ['since'],
    confidential: true,
  }),
  act(
    '/v1/incidents/acknowledge',
    'acknowledges these incidents, or all: {ids}',
    async (body, control, _changes, user) => ({ acknowledged: control.acknowledgeIncidents(parseIds(body), user) }),
  ),
  act('/v1/resets/acknowledge', 'acknowledges all resets', acknowledgeResets),
  act(
    '/v1/notifications/test',
    "sends a test message through each of this node's notification channels",
    testNotifications,
  ),
  read('/v1/resources', 'the configuration of all resources', resources, { confidential: true }),
  read('/v1/resources/{sid}', 'the configuration of one resource', resource, { confidential: true }),
  read('/v1/resources/{sid}/definition', 'the definition of a VM that a failover would start', definition, {
    confidential: true,
  }),
  read('/v1/resources/{sid}/explanation', 'why it runs where it does', explanation, {
    confidential: true,
  }),
  act(
    '/v1/check',
    'checks which nodes can run a resource, and can fix findings on this one: {sid, agent, parameters, fix}',
    (body, control, { signal }, user) => control.check(parseCheck(body), user, signal),
  ),
  ...changeRoutes(null, '/v1/groups'),
  ask('/v1/guests', 'the unmanaged VMs and containers of all nodes', (control, changes) =>
    changes.limited(() => control.guests()),
  ),
  ask('/v1/agents', 'the resource agents that are installed on this node', async (control) => ({
    agents: await control.agents(),
  })),
  ask('/v1/agents/{agent}', 'the parameters of a resource agent', (_control, changes, name) =>
    changes.describeAgent(name),
  ),
  read('/v1/groups', 'all node groups', (control) => ({ groups: control.groups() })),
  read('/v1/groups/{group}', 'one group', (control, name) => control.group(name)),
  ...changeRoutes('/v1/groups', '/v1/rules'),
  read('/v1/rules', 'all rules, and whether they are in force', (control) => ({ rules: control.rules() })),
  read('/v1/rules/{rule}', 'one rule', (control, id) => control.rule(id)),
  ...changeRoutes('/v1/rules', '/v1/options'),
  read('/v1/options', 'the cluster options', (control) => control.options()),
  read('/v1/notifications', "the cluster's notification channels, without secrets", (control) => ({
    channels: control.channelNames(),
  })),
  ...changeRoutes('/v1/options', '/v1/nodes/{node}/maintenance'),
  ask('/v1/configuration', 'the whole configuration, and the secrets that it refers to', async (control, changes) => ({
    ...(await changes.limited(() => control.configuration.export(changes.signal))),
    isCurrent: control.isCurrent,
  })),
  act(
    '/v1/configuration/preview',
    'compares a configuration with the cluster: {configuration, secrets, prune, pruneAll, fix, force}',
    (body, control, changes) =>
      changes.limited(() => control.configuration.preview(parseBody(applyRequest, body), changes.signal)),
    { maxBodyBytes: maxConfigurationBytes },
  ),
  act(
    '/v1/configuration/apply',
    'applies a configuration as a whole, or not at all: {configuration, secrets, prune, pruneAll, fix, force, digest}',
    (body, control, changes, user) =>
      changes.limited(() => control.configuration.apply(parseBody(applyRequest, body), user, changes.signal)),
    { maxBodyBytes: maxConfigurationBytes },
  ),
  read('/v1/nodes', 'the nodes, as in the status', (control) => ({ nodes: control.reports.status().nodes })),
  read(
    '/v1/nodes/{node}/loss',
    'the nodes on which its resources would start if it failed now',
    (control, name, _query, _seesAll, signal) => control.loss(name, signal),
  ),
  ask('/v1/nodes/{node}/resets', 'the resets of that node with their causes, newest first', (control, _changes, name) =>
    control.nodeRecords.of(name, 'resets'),
  ),
  ask('/v1/nodes/{node}/history', 'the latest events of that node, oldest first', (control, _changes, name) =>
    control.nodeRecords.of(name, 'history'),
  ),
  ...changeRoutes('/v1/nodes/{node}/maintenance', '/v1/fence-devices'),
  read('/v1/fence-devices', 'the fence devices, and whether they work', (control) => ({
    devices: control.reports.summary().fenceDevices,
  })),
  act(
    '/v1/fence-check',
    'asks the fence devices for the power state now: {node, local}',
    async (body, control, changes) => {
      const { node = null, local } = parseFenceCheck(body);
      return { devices: await changes.limited(() => control.checkFenceDevices(node, local)) };
    },
  ),
  ...changeRoutes('/v1/fence-devices', '/v1/cluster/shutdown'),
  read('/v1/cluster/shutdown', 'the progress of a shutdown or start of the whole cluster', (control) =>
    control.clusterShutdown(),
  ),
  ...changeRoutes('/v1/cluster/shutdown', '/v1/cluster/reboot'),
  read('/v1/cluster/reboot', 'the progress of the rolling reboot, or the outcome of the last one', (control) => ({
    rollingReboot: control.rollingReboot(),
  })),
  ...changeRoutes('/v1/cluster/reboot', '/v1/force-quorum'),
  local('/v1/force-quorum', 'the nodes that must be powered off before quorum is forced, and the risks', (control) =>
    control.forcedQuorumPlan(),
  ),
  ...changeRoutes('/v1/force-quorum', null),
  act(
    '/v1/node/shutdown',
    'prepares the shutdown of this node: {kind: reboot or poweroff}; repeat it until it is prepared',
    (body, control) => prepareShutdown(control, body),
  ),
  act(
    '/v1/drbd/fence-peer',
    'records that this node writes to a DRBD resource without its peer: {name}',
    async (body, control) => ({ sid: await control.fenceDrbdPeer(parseFencePeer(body)) }),
  ),
  act(
    '/v1/store/set-aside',
    "archives this node's log, and restarts its agent with an empty one",
    async (body, control) => {
      parseNothing(body);
      return { archive: await control.setAside() };
    },
  ),
  act('/v1/balance', 'plans the moves that would rebalance the nodes: {interrupt}', async (body, control, { signal }) =>
    control.spread(parseBalance(body), signal),
  ),
  act('/v1/changes', 'makes {changes: [{path, body}]} to resources, in this order and each on its own', changeList, {
    query: ['preview'],
    maxBodyBytes: maxRehearsalBytes,
  }),
  act('/v1/preview', 'previews the combined effect of {changes: [{path, body}]}, without making them', previewList, {
    maxBodyBytes: maxRehearsalBytes,
  }),
  act(
    '/v1/node/shutdown/preview',
    'lists the resources that would stop with this node, because no other node can take them: {kind}',
    async (body, control, { signal }) => ({ staying: await control.previewShutdown(parseShutdown(body), signal) }),
  ),
  act(
    '/v1/rehearsal',
    'checks whether {changes: [{path, body}]} would be accepted in this order, without making them',
    (body, _control, changes) => rehearse(body, changes),
    { maxBodyBytes: maxRehearsalBytes },
  ),
  local(
    '/v1/proxmox',
    'which HA manager is in charge of a Proxmox VE cluster, and whether Holdfast can take over',
    (control) => control.proxmox().status(),
  ),
  act(
    '/v1/proxmox/take-over',
    "begins the take-over from Proxmox VE's HA manager",
    async (body, control, _changes, user) => {
      parseNothing(body);
      return control.proxmox().takeOver(user);
    },
  ),
  act(
    '/v1/proxmox/give-back',
    "begins to give the guests back to Proxmox VE's HA manager",
    async (body, control, _changes, user) => {
      parseNothing(body);
      return control.proxmox().giveBack(user);
    },
  ),
];

function listed(): Reads['/v1']['routes'] {
  return routes.map(({ method, path, description }) => ({ method, path, description }));
}

function status(control: AgentControl, _name: string, _query: URLSearchParams, seesAll: boolean): StatusReport {
  const report = control.reports.status();
  return seesAll ? revealedStatus(report, control) : report;
}

async function explanation(
  control: AgentControl,
  sid: string,
  _query: URLSearchParams,
  seesAll: boolean,
  signal: AbortSignal,
): Promise<Explanation> {
  const all = await control.explain(sid, signal);
  return seesAll ? revealedExplanation(all, control) : all;
}

async function changeList(
  body: unknown,
  control: AgentControl,
  changes: Changes,
  user: string,
  query: URLSearchParams,
): Promise<Acts['/v1/changes']> {
  const mutations = parseChangeList(body).map(({ path, body }) => {
    const mutation = mutationOf(path, body);
    if (mutation.path.includes('{sid}')) return mutation;
    throw new HoldfastError('HF_ARGUMENT', `the path ${quoted(path)} names no resource: send that change on its own`);
  });
  const results = (await changes.commitAll(mutations, user, confirmedDigest(query))).map((result, at) => {
    if (!('error' in result)) {
      const { subject, ...committed } = result;
      return { sid: subject, ...committed };
    }
    const { code, message } = result.error;
    return { error: { code, message: revealedMessage(message, mutations[at]?.name ?? '', control) } };
  });
  return { results };
}

/** Answers with the changes that would be refused, and the effect of the others. */
async function previewList(body: unknown, control: AgentControl, changes: Changes): Promise<Acts['/v1/preview']> {
  const mutations: Mutation[] = [];
  for await (const each of changesIn(body)) mutations.push(mutationOf(each.path, each.body));
  const preview = await changes.previewAll(mutations);
  const refusals = preview.refusals.map((refusal) => {
    const mutation = mutations[refusal.at];
    const sid = mutation !== undefined && changeTable[mutation.path].subject === 'sid' ? targetOf(mutation) : '';
    return { ...refusal, message: revealedMessage(refusal.message, sid, control) };
  });
  return { ...preview, refusals };
}

/** Returns the mutation that a request for this path would ask for. @throws HF_ARGUMENT */
export function mutationOf(path: string, body: unknown): Mutation {
  for (const pattern of changePaths) {
    const match = matchPath(pattern, path);
    if (match !== null) return parseMutation(pattern, match.name === null ? '' : decodeName(match.name), body);
  }
  throw new HoldfastError('HF_ARGUMENT', `the path ${quoted(path)} changes nothing: GET /v1 lists all requests`);
}

function decisions(control: AgentControl, _name: string, query: URLSearchParams): Reads['/v1/decisions'] {
  const text = query.get('limit') ?? '50';
  const limit = Number(text);
  if (!/^\d{1,4}$/.test(text) || limit < 1 || limit > serverLimits.decisions) {
    throw new HoldfastError('HF_ARGUMENT', `limit must be an integer from 1 to ${serverLimits.decisions}`);
  }
  const [sinceMs, untilMs] = [timeIn(query, 'since'), timeIn(query, 'until')];
  const names = Object.fromEntries(
    ['service', 'node', 'user'].flatMap((name) => (query.has(name) ? [[name, query.get(name)]] : [])),
  );
  return control.decisions({
    limit,
    ...names,
    ...(sinceMs === undefined ? {} : { sinceMs }),
    ...(untilMs === undefined ? {} : { untilMs }),
  });
}

/** Returns undefined if the query names no such time. */
function timeIn(query: URLSearchParams, name: 'since' | 'until'): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new HoldfastError('HF_ARGUMENT', `${name} must be a time in milliseconds since 1970`);
}

function history(control: AgentControl, _name: string, query: URLSearchParams): History {
  const text = query.get('after') ?? '0';
  if (!/^\d{1,15}$/.test(text)) throw new HoldfastError('HF_ARGUMENT', 'after must be the number of an event');
  return control.history(Number(text));
}

function incidents(
  control: AgentControl,
  _name: string,
  query: URLSearchParams,
  seesAll: boolean,
): Reads['/v1/incidents'] {
  const known = control.incidents(timeIn(query, 'since') ?? 0);
  return { incidents: seesAll ? known.map((incident) => revealedIncident(incident, control)) : known };
}

/** Other clients do not see the lines of the system log. */
function resets(control: AgentControl, _name: string, _query: URLSearchParams, seesAll: boolean): ResetsReport {
  const report = control.reports.resets();
  if (seesAll) return report;
  return { ...report, resets: report.resets.map((reset) => ({ ...reset, lastLines: [] })) };
}

function resources(
  control: AgentControl,
  _name: string,
  _query: URLSearchParams,
  seesAll: boolean,
): Reads['/v1/resources'] {
  const all = control.resources();
  return { resources: seesAll ? all : all.map(withoutValues) };
}

function resource(control: AgentControl, sid: string, _query: URLSearchParams, seesAll: boolean): ShownResource {
  const config = control.resource(sid);
  return seesAll ? config : withoutValues(config);
}

function definition(control: AgentControl, sid: string, _query: URLSearchParams, seesAll: boolean): StoredDefinition {
  if (seesAll) return control.definition(sid);
  const text = 'only root and members of the admin group may see a definition, because it can contain passwords';
  throw new HoldfastError('HF_FORBIDDEN', `${text}: run this as root`);
}

async function acknowledgeResets(body: unknown, control: AgentControl): Promise<Acts['/v1/resets/acknowledge']> {
  parseNothing(body);
  return { acknowledged: await control.reports.acknowledgeResets() };
}

async function testNotifications(body: unknown, control: AgentControl): Promise<Acts['/v1/notifications/test']> {
  parseNothing(body);
  return { channels: await control.testNotifications() };
}

/** Answers within `limitMs`, whether or not the shutdown is prepared. A client that asks again continues to wait. */
export async function prepareShutdown(
  control: AgentControl,
  body: unknown,
  limitMs: number = serverLimits.shutdownMs,
): Promise<Acts['/v1/node/shutdown']> {
  const kind = parseShutdown(body);
  const giveUp = new AbortController();
  const late = sleep(limitMs, false, { signal: giveUp.signal, ref: false });
  late.catch(() => undefined);
  try {
    return { prepared: await Promise.race([control.prepareShutdown(kind).then(() => true), late]) };
  } finally {
    giveUp.abort();
  }
}
