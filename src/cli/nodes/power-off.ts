/** Answers the question whether a node may be switched off now, from the status of the cluster. */

import { type BlockedResource, sentenceOn } from '../../core/explain/blocked.js';
import { mayRun, serviceStates } from '../../core/state/service-states.js';
import { list, plural } from '../../core/text.js';
import type { NodeStatus, ServiceStatus, StatusReport } from '../../status/report.js';
import { isKept } from '../../status/running.js';
import { isReported, olderAgentSentence } from '../kit/older-agent.js';

/** The command prints this with --json. */
export interface PowerOffAnswer {
  readonly node: string;
  /** Null as long as waiting may help. */
  readonly maySwitchOff: boolean | null;
  /** One sentence. If there is a remedy, it follows the last colon. */
  readonly answer: string;
  /** Services that run on the node, or may run there. */
  readonly remaining: readonly string[];
  /** Those that cannot leave it, each with the reason. */
  readonly staying: readonly BlockedResource[];
  /** Things to know before the node is switched off. */
  readonly warnings: readonly string[];
}

type Verdict = Pick<PowerOffAnswer, 'maySwitchOff' | 'answer'> & { readonly warnings?: readonly string[] };

/**
 * @param askedWallMs the time at which the question was asked, by the clock of this machine. A node that was not heard since
 * then may be lost, and its vote must not count.
 */
export function maySwitchOff(report: StatusReport, name: string, askedWallMs: number): PowerOffAnswer {
  const node = report.nodes.find((each) => each.name === name);
  const staying = node?.staying ?? [];
  const remaining = [...new Set([...servicesOn(report, name), ...staying].map(({ sid }) => sid))];
  const verdict = isInformed(report)
    ? judge(report, name, node, remaining)
    : waits(`it is not known what runs on ${name}, because ${report.local.name ?? 'this node'} has no quorum`);
  const unheard = verdict.maySwitchOff === true ? unheardIn(report, askedWallMs) : [];
  const known = unheard.length === 0 ? verdict : waits(`${list(unheard)} may be lost, and has to be heard first`);
  return { node: name, remaining, staying, warnings: [], ...known };
}

function isInformed({ cluster, leader }: StatusReport): boolean {
  return cluster.connected && cluster.quorate && leader !== null;
}

function unheardIn({ nodes, wallMs }: StatusReport, askedWallMs: number): string[] {
  const isUp = ({ state }: NodeStatus): boolean => state === 'online' || state === 'maintenance';
  const isHeard = ({ lastHeardAgoMs }: NodeStatus): boolean =>
    lastHeardAgoMs !== null && wallMs - lastHeardAgoMs > askedWallMs;
  return nodes.flatMap((node) => (isUp(node) && !isHeard(node) ? node.name : []));
}

const statesThere: ReadonlySet<string> = new Set(serviceStates.filter(mayRun));

/** Returns the services that run there, may run there, or are on their way there. */
export function servicesOn({ services }: StatusReport, name: string): readonly ServiceStatus[] {
  return services.filter(({ node, target, state }) => (node === name || target === name) && statesThere.has(state));
}

function waits(answer: string): Verdict {
  return { maySwitchOff: null, answer };
}

function refuses(answer: string): Verdict {
  return { maySwitchOff: false, answer };
}

function judge(
  report: StatusReport,
  name: string,
  node: NodeStatus | undefined,
  remaining: readonly string[],
): Verdict {
  if (node === undefined) {
    return refuses(
      `nothing is known of ${name}, which is no longer in corosync's list of nodes: look at the machine itself`,
    );
  }
  if (!isReported(node.staying)) return refuses(olderAgentSentence(`cannot tell whether ${name} may be powered off`));
  switch (node.state) {
    case 'released':
      return checkQuorum(report, node, `${name} has shut down and runs nothing`);
    case 'fenced':
      return checkQuorum(report, node, `${name} was reset or is off, and runs nothing`);
    case 'unknown':
    case 'fence':
    case 'gone':
      return checkLost(report, node, remaining);
    case 'online':
    case 'maintenance':
      return checkPresent(report, node, remaining);
  }
}

function checkLost(report: StatusReport, node: NodeStatus, remaining: readonly string[]): Verdict {
  const { name, unprotected, takeoverInMs } = node;
  if (remaining.length === 0) return checkQuorum(report, node, `${name} is out of reach, and no service is left on it`);
  const risk = `${name} is out of reach, and may still run ${list(remaining)}`;
  if (unprotected) {
    const remedy = `bring it back, or switch it off and run 'holdfast confirm-off ${name} --yes'`;
    return refuses(`${risk}, which no other node takes over because no watchdog resets ${name}: ${remedy}`);
  }
  if (isKept(node, report)) {
    return waits(
      `${name} is cut off, and still runs ${list(remaining)}, which nobody can move until its network is back`,
    );
  }
  const when =
    takeoverInMs === null || node.heardOnDiskOnly ? '' : ` in ${Math.ceil(takeoverInMs / 1_000)} s at the earliest`;
  return waits(`${risk} until other nodes take over${when}`);
}

function checkPresent(report: StatusReport, node: NodeStatus, remaining: readonly string[]): Verdict {
  const { name, staying, maintenance, mode } = node;
  if (!maintenance && mode === 'active') {
    return refuses(`do not switch ${name} off, because its maintenance was ended: begin it again`);
  }
  const stuck = staying.filter(({ remedy }) => remedy !== undefined);
  const [first] = stuck;
  if (first !== undefined && stuck.length === remaining.length) {
    const refusal = `do not switch ${name} off: `;
    if (stuck.length === 1) return refuses(refusal + sentenceOn(first, 'it').text);
    return refuses(`${refusal}${list(remaining)} cannot leave it: 'holdfast status' says why`);
  }
  if (remaining.length > 0)
    return waits(`${list(remaining)} ${plural(remaining.length, 'is', 'are')} still on ${name}`);
  if (node.empty !== true) return waits(`${name} has not confirmed yet that nothing runs there`);
  const { otherGuests } = node;
  if (otherGuests === null || otherGuests === 0) return checkQuorum(report, node, `${name} runs nothing any more`);
  const verdict = checkQuorum(report, node, `${name} runs no service of the cluster any more`);
  const others = `guests that Holdfast does not manage still run on ${name} (${otherGuests}): stop or move them first`;
  return { ...verdict, warnings: [...(verdict.warnings ?? []), others] };
}

/** The node itself is empty. Without its vote, the others could lose their quorum, and would be reset. */
function checkQuorum({ nodes, disarm }: StatusReport, { name, quorumLeft }: NodeStatus, fact: string): Verdict {
  const yes = { maySwitchOff: true, answer: `${fact}: you can switch it off now` };
  const others = nodes.filter((node) => node.name !== name && node.state !== 'gone');
  if (quorumLeft === null) return waits(`it is not known whether the others have a quorum without ${name}`);
  if (quorumLeft === 'spare' || others.length === 0) return yes;
  if (quorumLeft === 'bare') {
    const text = `until ${name} is back, the loss of one more node ends the quorum, and all services stop`;
    return { ...yes, warnings: [text] };
  }
  const inNeed = others.filter(
    ({ services, state }) => services > 0 && (state === 'online' || state === 'maintenance'),
  );
  if (inNeed.length === 0 || disarm?.phase === 'disarmed') {
    return { ...yes, warnings: [`until ${name} is back, the other nodes have no quorum, and start no services`] };
  }
  const absent = others.filter(({ state }) => state !== 'online' && state !== 'maintenance');
  const back = absent.length === 0 ? '' : `bring back ${list(absent.map((node) => node.name))}, or `;
  const names = list(inNeed.map((node) => node.name));
  return refuses(
    `do not switch ${name} off, because ${names} would have no quorum without it, and be reset: ${back}run 'holdfast disarm' first`,
  );
}
