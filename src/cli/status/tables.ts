/** The tables of nodes and resources in the status on a terminal. */

import { counted } from '../../core/text.js';
import { activityText, placeOf } from '../../status/activity.js';
import { meaningOf } from '../../status/protection.js';
import type { NodeStatus, ServiceStatus, StatusReport } from '../../status/report.js';
import { activities, type Bearing, conditions } from '../../status/states.js';
import { ifNodeFails, outlookOf } from '../../status/verdicts/failure.js';
import { maySwitchOff } from '../../status/verdicts/power-off.js';
import { table } from '../kit/format.js';
import { type Paint, printable, type Tone } from '../kit/output.js';

const tones: Readonly<Record<Bearing, Tone>> = { good: 'good', settled: 'faint', passing: 'notable', bad: 'bad' };

export function nodeTable(report: StatusReport, paint: Paint): string[] {
  const rows = report.nodes.map((node) => {
    const { words, bearing } = conditions[node.condition];
    const outlook = node.condition === 'online' && report.cluster.quorate ? outlookOf(ifNodeFails(report, node)) : '';
    const resources = node.isWitness ? 'witness' : String(node.services);
    return [
      printable(node.name),
      paint(tones[bearing], words),
      resources,
      printable(outlook),
      noteOnNode(node, report, paint),
    ];
  });
  return table(['NODE', 'STATE', 'RESOURCES', 'IF IT FAILS', 'NOTE'], rows, paint);
}

function noteOnNode(node: NodeStatus, report: StatusReport, paint: Paint): string {
  const { name, condition, protection, power } = node;
  const isSafe = condition === 'maintenance' && maySwitchOff(report, name).maySwitchOff;
  const isDown = conditions[condition].bearing === 'bad' || condition === 'offline';
  return [
    report.rollingReboot?.node === name && 'its turn in the rolling reboot',
    node.maintenance &&
      report.rollingReboot?.node !== name &&
      (isDown ? 'in maintenance' : isSafe ? paint('good', 'safe to reboot') : 'do not reboot yet'),
    node.needsReboot !== undefined && 'needs a reboot',
    power !== null && `being powered ${power}`,
    !isDown && meaningOf(protection).kind === 'unprotected' && paint('bad', 'unprotected'),
    report.versions.leftOut.includes(name) && paint('bad', 'excluded until it is upgraded'),
  ]
    .filter(Boolean)
    .join(', ');
}

/** @param explained the resources whose details a problem has already */
export function resourceTable(
  services: readonly ServiceStatus[],
  explained: ReadonlySet<string>,
  paint: Paint,
): string[] {
  const firstWith = new Map<string, string>();
  const rows = services.map((service) => {
    const { sid, activity } = service;
    const note = explained.has(sid) ? '' : noteOnResource(service);
    const first = firstWith.get(note) ?? sid;
    firstWith.set(note, first);
    const state = paint(tones[activities[activity].bearing], printable(activityText(service)));
    const isRepeated = first !== sid && note.length > maxRepeated;
    return [
      printable(sid),
      state,
      printable(placeOf(service) ?? '-'),
      printable(isRepeated ? `as for ${first}` : note),
    ];
  });
  return table(['RESOURCE', 'STATE', 'NODE', 'NOTE'], rows, paint);
}

/** A longer note is given once, for the first resource that has it. */
const maxRepeated = 30;

function noteOnResource(service: ServiceStatus): string {
  const { state, requested, node, detail, waitsFor, order, restarts } = service;
  const isCalledBack = state === 'migrate' && order?.node === node;
  const why = waitsFor ?? detail;
  return [
    requested === 'disabled' && 'disabled',
    requested === 'stopped' && state === 'started' && 'stop requested',
    order !== null && (isCalledBack ? 'being cancelled' : `move to ${order.node} requested`),
    why !== activityText(service) && why,
    restarts && `restarted ${counted(restarts, 'time')}`,
  ]
    .filter(Boolean)
    .join('; ');
}

/** True if its row says nothing but that it is running or stopped, as it should be. */
export function isAsRequested(service: ServiceStatus): boolean {
  const { bearing } = activities[service.activity];
  return (
    (bearing === 'good' || bearing === 'settled') &&
    service.detail === null &&
    service.order === null &&
    !service.restarts
  );
}
