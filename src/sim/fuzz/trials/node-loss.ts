/** Compares `explain --without` with the loss of that node, and "may be powered off" with a power-off. */

import type { FailureVerdict, LossReport } from '../../../status/report.js';
import { frozenWithout, maySwitchOff } from '../../../status/verdicts/power-off.js';
import { deviceMs as quorumDeviceMs } from '../../invariants/promises.js';
import type { SimNode } from '../../world/node.js';
import type { Trial } from './draw.js';
import { describePlace, pick, type Stage } from './stage.js';

/**
 * The failure strikes up to a heartbeat after the last sign of life, and the time that corosync needs for a new ring is
 * given with a margin. The manager and the commit take a moment.
 */
const slack = { earlyMs: 5_000, lateMs: 2_500 } as const;
/** A simulated BMC takes less than this to log in and read the power state a few times. */
const deviceMs = 3_000;

/** After the longest bound, the other nodes have lost their leases if they ever will. */
const aftermathMs = 15_000;

/** With the default timeouts of a quorum device, holdfast-drbd(7) gives about 90 s. */
const pauseMs = 100_000;

function longestBoundMs({ world }: Stage): number {
  return Math.max(...world.nodes.map((node) => node.longestBoundMs));
}

/** Returns the node that is asked, and another one. */
function nodesOf(
  stage: Stage,
  trial: Trial,
  victim = pick(stage.upNodes, trial.node),
): { readonly by: SimNode; readonly victim: SimNode } | null {
  const by = pick(
    stage.upNodes.filter((node) => node !== victim),
    trial.by,
  );
  return by === undefined || victim === undefined ? null : { by, victim };
}

/** @param subject the node that is lost; absent: the trial picks one */
export async function tryLoss(stage: Stage, trial: Trial, subject?: SimNode): Promise<void> {
  const { world, run } = stage;
  const nodes = nodesOf(stage, trial, subject);
  const control = nodes && stage.controlOf(nodes.by);
  const report = nodes && control?.work.loss(nodes.victim.name);
  if (!report?.verdict || nodes === null) return;
  const { victim } = nodes;
  const { outcome, fenceMs } = report.verdict;
  const [before, lostMs, boots] = [stage.watch(), world.nowMs, victim.boots];
  const unprotected = Object.values(world.state.nodes).flatMap((node) => (node.unprotected ? node.name : []));
  const alarm = (text: string): void => run.verdict.alarm('forecast-differs', `without ${victim.name}, ${text}`);
  run.inject({ kind: 'power-off', nodes: [victim.nodeId] });
  const waitMs = outcome === 'no-quorum' ? longestBoundMs(stage) + aftermathMs : (fenceMs ?? 0) + slack.lateMs;
  const isDue = (): boolean => world.nowMs - lostMs > waitMs && differenceOf(stage, report) === null;
  const isDelayed = report.resources.some((each) => each.isDelayed);
  await stage.settle(waitMs + (isDelayed ? 900_000 : 200_000), isDue);
  // A fence device may have powered it on again.
  if (!stage.isOpen || victim.boots !== boots) return;
  run.verdict.exercised.add('forecast-differs');
  const others = [...before].flatMap(([sid, node]) => (node === victim.name ? [] : sid));
  // A stop that hangs on frozen I/O has interrupted the resource all the same.
  const hangs = (sid: string): boolean =>
    sid === world.drbd?.sid &&
    !world.drbd.isServing() &&
    ['request_stop', 'error'].includes(world.state.services[sid]?.state ?? '');
  const stopped = others.filter((sid) => stage.interrupted.has(sid) || hangs(sid));
  if (outcome === 'no-quorum') {
    // The verdict excepts the nodes that no watchdog would reset.
    const isExcepted = (sid: string): boolean => unprotected.includes(before.get(sid) ?? '');
    const survivor = others.find(
      (sid) => !stopped.includes(sid) && !isExcepted(sid) && world.state.services[sid]?.state !== 'ignored',
    );
    if (survivor !== undefined) alarm(`${survivor} keeps running, although the quorum was said to end`);
    return;
  }
  const wrong = differenceOf(stage, report);
  if (wrong !== null) alarm(wrong);
  const [said, real] = [report.interrupted, stopped].map((sids) => [...sids].sort().join(' ') || 'nothing');
  if (said !== real) alarm(`${real} was interrupted on the other nodes, and not ${said}`);
  // A log that was lost since may have declared the same boot fenced before.
  const declared = world.declarations.find(({ bootId, atMs }) => bootId === victim.bootId && atMs >= lostMs);
  const late =
    outcome === 'failover' &&
    whyUntimely(stage, report.verdict, declared && declared.atMs - lostMs, declared?.proof === 'found-off');
  if (late) alarm(late);
}

function differenceOf(stage: Stage, { resources }: LossReport): string | null {
  const places = stage.places();
  const wrong = resources.find(({ sid, node }) => (places.get(sid) ?? null) !== node);
  return wrong
    ? `${wrong.sid} runs ${describePlace(places.get(wrong.sid))}, and not ${describePlace(wrong.node)}`
    : null;
}

/** A fence device may find the node off before it would be used, and a quorum device drops it at some time within its timeout. */
function whyUntimely(
  { world }: Stage,
  { fenceMs, isByDevice }: FailureVerdict,
  tookMs: number | undefined,
  wasFoundOff: boolean,
): string | null {
  if (tookMs === undefined || fenceMs === null) return 'the node is never fenced';
  const isLate = tookMs > fenceMs + slack.lateMs + (isByDevice ? deviceMs : 0);
  const isEarly = !isByDevice && !wasFoundOff && tookMs < fenceMs - slack.earlyMs - quorumDeviceMs(world) / 2;
  return isLate || isEarly ? `the failover begins after ${Math.round(tookMs)} ms, and not after ${fenceMs} ms` : null;
}

export async function tryPowerOff(stage: Stage, trial: Trial): Promise<void> {
  const { world, run } = stage;
  const nodes = nodesOf(stage, trial);
  const control = nodes && stage.controlOf(nodes.by);
  if (nodes === null || control === null) return;
  const { by, victim } = nodes;
  const askedWallMs = by.clock.wallMs();
  await stage.commit(by, { type: 'node-maintenance', nodeId: victim.nodeId, enabled: true });
  const ask = () => maySwitchOff(control.reports.status(), victim.name, askedWallMs);
  for (const untilMs = world.nowMs + 120_000; ask().maySwitchOff !== true; )
    if (world.nowMs >= untilMs || ask().maySwitchOff === false || !(await run.pass(1_000))) return;
  // A resource that is still on its way is stopped for that, and not for the power-off.
  const isAtRest = (sid: string): boolean => world.state.services[sid]?.state === 'started';
  // No agent probes what was never added, or is ignored. If it is started by hand, it is one of the unmanaged guests.
  const isUnmanaged = (sid: string): boolean => {
    const service = world.state.services[sid];
    // A stopped resource still names its last node, but no boot.
    const wasLeftThere = service?.nodeId === victim.nodeId && service.bootId !== null;
    return service === undefined || (service.state === 'ignored' && !wasLeftThere);
  };
  const managed = [...stage.watch().keys()].filter((sid) => !isUnmanaged(sid));
  const ran = managed.filter((sid) => victim.running.has(sid) || isAtRest(sid));
  const wasServing = world.drbd?.isServing() === true;
  const mayPause = frozenWithout(control.reports.status(), victim.name).length > 0;
  const [resets, startMs] = [world.resets.length, world.nowMs];
  run.inject({ kind: 'power-off', nodes: [victim.nodeId] });
  while (world.nowMs - startMs < longestBoundMs(stage) + aftermathMs && (await stage.step()));
  // The verdict has warned of a pause, which has to end.
  while (mayPause && !world.drbd?.isServing() && world.nowMs - startMs < pauseMs && (await stage.step()));
  // A run that was broken off has not seen whether it does.
  const isPauseOpen = mayPause && !stage.isOpen;
  run.verdict.exercised.add('power-off-harms');
  const frozen =
    wasServing && !isPauseOpen && world.drbd?.isServing() === false && ran.includes(world.drbd.sid)
      ? [world.drbd.sid]
      : [];
  const harmed = [
    ...ran.filter((sid) => stage.interrupted.has(sid)),
    ...frozen,
    ...world.resets.slice(resets).map(({ node }) => node),
  ];
  if (harmed.length > 0)
    run.verdict.alarm(
      'power-off-harms',
      `${victim.name} was said to be safe to power off, which has harmed ${harmed.join(' ')}`,
    );
}
