/**
 * The quirks of `ha-manager`. Scripts for Proxmox VE call this program by that name and expect them. Nothing here
 * applies to `holdfast`.
 */

import type { ChangeAnswer } from '../../api/answers.js';
import type { ShownResource } from '../../control/control.js';
import { remedyForReference } from '../../control/unusable-names.js';
import { HoldfastError } from '../../core/errors.js';
import { sidRule } from '../../core/names.js';
import type { Group } from '../../core/state/cluster-state.js';
import { quoted } from '../../core/text.js';
import type { NodeStatus, ServiceStatus, StatusReport } from '../../status/report.js';
import { nodeList } from '../kit/format.js';
import { printable } from '../kit/output.js';
import { chosenSettings } from '../resources/chosen-settings.js';

/** The resource types that Proxmox VE has. A number stands for one of them. */
export function isGuest(sid: string): boolean {
  return /^(vm:|ct:|\d+$)/.test(sid);
}

/** Only the type determines whether a removed resource keeps running. @throws HF_ARGUMENT for a name without one */
export function checkTyped(sid: string): void {
  if (sid.includes(':') || isGuest(sid)) return;
  throw new HoldfastError(
    'HF_ARGUMENT',
    `the name of the resource ${sidRule}, not ${quoted(sid)}: ${remedyForReference('resource')}`,
  );
}

/** @throws HF_EXISTS for an addition that was made before, as Proxmox VE does */
export function refuseRepeatedAddition(path: string, { unchanged, sid, group, rule }: ChangeAnswer): void {
  if (unchanged && ['/v1/resources', '/v1/groups', '/v1/rules'].includes(path))
    throw new HoldfastError(
      'HF_EXISTS',
      `${sid ?? group ?? rule} already exists with these settings: nothing was changed`,
    );
}

// ---- config ----

/** As `ha-manager config` prints a record: its keys sorted, its values unquoted, and an empty line at its end. */
function managerRecord(title: string, values: Readonly<Record<string, string>>): string[] {
  const keys = Object.keys(values).sort();
  return [printable(title), ...keys.map((key) => `\t${printable(`${key} ${values[key]}`)}`), ''];
}

/** A setting that Proxmox VE lacks has the name of its flag. */
export function renderManagerResource(resource: ShownResource, isProxmox = false): string[] {
  const { sid, state, agent, parameters } = resource;
  const settings = chosenSettings(resource, isProxmox).map(([row, text]) => [row.pveName ?? row.flag, text]);
  const given = Object.entries(parameters).map(([name, value]) => [
    `param ${name}`,
    value ?? '(only root sees the value)',
  ]);
  return managerRecord(sid, { state, ...(agent && { agent }), ...Object.fromEntries([...settings, ...given]) });
}

export function renderManagerGroup({ name, nodes, restricted, nofailback, comment }: Group): string[] {
  const flags = { ...(restricted && { restricted: '1' }), ...(nofailback && { nofailback: '1' }) };
  return managerRecord(`group: ${name}`, { nodes: nodeList(nodes), ...flags, ...(comment && { comment }) });
}

// ---- status ----

/** As `ha-manager status` prints it: the parentheses of a `service` line contain no details beyond the state. */
export function renderManagerStatus(report: StatusReport, verbose: boolean): readonly string[] {
  const { cluster, local, leader, disarm, options, wallMs, services } = report;
  const scheduling = options.scheduler === 'basic' ? '' : ` - ${options.scheduler} load CRS`;
  const disarmed = disarm === null ? '' : ` - ${disarm.phase}, resource mode: ${disarm.mode}`;
  return [
    `quorum ${cluster.quorate ? 'OK' : `No quorum on node '${printable(local.name ?? '')}'!`}`,
    ...(leader === null ? [] : [`master ${printable(leader)} (active, ${timeOf(wallMs)})${disarmed}${scheduling}`]),
    ...report.nodes.map((node) => `lrm ${printable(node.name)} (${lrmState(node)}, ${timeOf(heardMs(node, report))})`),
    ...services.map((service) => {
      return `service ${printable(service.sid)} (${printable(service.node ?? '---')}, ${serviceState(service)})`;
    }),
    ...(verbose ? ['full cluster state:', JSON.stringify(managerStatus(report), null, 3)] : []),
  ];
}

/** The local time as ctime(3) writes it. */
function timeOf(wallMs: number): string {
  const [day, month, date, year, time] = new Date(wallMs).toString().split(' ');
  return `${day} ${month} ${String(Number(date)).padStart(2)} ${time} ${year}`;
}

function heardMs({ lastHeardAgoMs }: NodeStatus, { wallMs }: StatusReport): number {
  return wallMs - (lastHeardAgoMs ?? wallMs);
}

function lrmState({ state, lrm, maintenance, mode }: NodeStatus): string {
  if (maintenance) return 'maintenance mode';
  if (state !== 'online' || lrm === 'unknown') return 'old timestamp - dead?';
  return mode === null || mode === 'active' ? lrm : `${mode} mode`;
}

function serviceState({ state, requested, running, isRemoving }: ServiceStatus): string {
  if (isRemoving) return 'deleting';
  if (requested === 'ignored') return 'ignored';
  if (state === 'stopped' && requested === 'started') return 'starting';
  if (state === 'stopped' && requested === 'disabled') return 'disabled';
  if (state === 'started' && !running) return 'starting';
  if (state === 'started' && requested !== 'started') return 'stopping';
  return state === 'error' && requested === 'disabled' ? 'clearing error flag' : printable(state);
}

/** The names that Proxmox VE has for the states of nodes. */
const nodeStates: Readonly<Record<NodeStatus['state'], string>> = {
  online: 'online',
  maintenance: 'maintenance',
  unknown: 'unknown',
  released: 'unknown',
  fence: 'fence',
  fenced: 'unknown',
  gone: 'gone',
};

/** The fields of Proxmox VE's `manager_status` for which Holdfast has a value. */
function managerStatus(report: StatusReport): object {
  const { nodes, services, leader, local, cluster, wallMs, disarm } = report;
  const seconds = (ms: number): number => Math.floor(ms / 1_000);
  return {
    lrm_status: Object.fromEntries(
      nodes.map((node) => {
        const state = node.lrm === 'active' ? 'active' : 'wait_for_agent_lock';
        const mode = node.maintenance ? 'maintenance' : (node.mode ?? 'active');
        return [node.name, { mode, state, timestamp: seconds(heardMs(node, report)) }];
      }),
    ),
    manager_status: {
      ...(disarm === null ? {} : { disarm: { mode: disarm.mode, state: disarm.phase } }),
      master_node: leader,
      node_status: Object.fromEntries(nodes.map(({ name, state }) => [name, nodeStates[state]])),
      service_status: Object.fromEntries(
        services.map(({ sid, state, node, target, running }) => {
          return [sid, { node, running: running ? 1 : 0, state, ...(target === null ? {} : { target }) }];
        }),
      ),
      timestamp: seconds(wallMs),
    },
    quorum: { node: local.name, quorate: cluster.quorate ? '1' : '0' },
  };
}
