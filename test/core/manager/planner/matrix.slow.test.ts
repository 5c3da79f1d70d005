/**
 * Every cause of a move, against every filter, for a single resource, a pair and a stack, with the fault on each member
 * in turn. The set begins on node1. Node2 is the best target except for the fault, node3 is fit, and node4 is not.
 */

import t from 'tap';
import {
  type Fault,
  faults,
  MoveScene,
  type Shape,
  shapes,
  type Trigger,
  triggers,
} from '../../../fixtures/core/move-scene.js';

function play(trigger: Trigger, shape: Shape, fault: Fault | null, faultySid: string): MoveScene {
  const scene = new MoveScene(shape.members, faultySid);
  trigger.prepare?.(scene);
  fault?.apply(scene);
  scene.begin();
  trigger.fire(scene);
  scene.playOut();
  return scene;
}

/** Returns what is wrong with the end of a scene. */
function flawsOf(scene: MoveScene, allowedIds: readonly number[], maxMoves: number, mayStop: (sid: string) => boolean) {
  const [nodeId = 0, ...others] = new Set(scene.sids.map((sid) => scene.service(sid).nodeId));
  return [
    ...(others.length === 0 && allowedIds.includes(nodeId ?? 0) && scene.allRun() ? [] : [`ends as ${scene.places()}`]),
    ...scene.sids.flatMap((sid) => (scene.movesOf(sid) > maxMoves ? `${sid} moves ${scene.movesOf(sid)} times` : [])),
    ...scene.sids.flatMap((sid) => (scene.stopped.has(sid) && !mayStop(sid) ? `${sid} is stopped` : [])),
  ];
}

function allowedEnds(cause: string, fault: Fault, isLive: boolean, isRunning: boolean): number[] {
  if (cause === 'balancing' && fault.delaysBalancing) return [1];
  // A refill is not worth a second attempt.
  if (cause === 'refill' && fault.isLearnt) return [1, 3];
  // An operator may overrule some filters. If the set does not work there, it returns or is evacuated.
  if (cause === 'request') return fault.refusesRequest ? [1] : [1, 2, 3];
  return (fault.needs === 'live' && !isLive) || (fault.needs === 'running' && !isRunning) ? [2, 3] : [3];
}

for (const [cause, trigger] of Object.entries(triggers)) {
  if (trigger === null) continue;
  t.test(`${cause}: the set ends on the node that is fit`, async (t) => {
    for (const shape of shapes.filter(({ members }) => members.length >= (trigger.minMembers ?? 1))) {
      if (trigger.needsLive && !shape.isLive) continue;
      const sids = shape.members.map(({ sid }) => sid);
      const mayStop = (sid: string): boolean => !shape.isLive || trigger.stops?.(sids).includes(sid) === true;
      t.same(
        flawsOf(play(trigger, shape, null, ''), [2], 1, mayStop),
        [],
        `${shape.name}: without a fault, node2 is best`,
      );
      for (const [kind, fault] of Object.entries(faults)) {
        if (fault === null || (fault.preventsLive && trigger.needsLive)) continue;
        for (const sid of fault.isOfMember ? sids : sids.slice(0, 1)) {
          const allowedIds = allowedEnds(cause, fault, !mayStop(sid), trigger.isDown?.(sids).includes(sid) !== true);
          const maxMoves = fault.isLearnt ? 4 : cause === 'request' ? 2 : 1;
          const stops = (each: string): boolean => mayStop(each) || (fault.preventsLive === true && each === sid);
          const flaws = flawsOf(play(trigger, shape, fault, sid), allowedIds, maxMoves, stops);
          t.same(flaws, [], `${shape.name}, ${kind} of ${sid}`);
        }
      }
    }
  });
}
