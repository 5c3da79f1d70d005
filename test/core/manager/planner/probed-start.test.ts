/** A start that awaits its probes keeps the last node that an anti-affinity rule leaves it, as the forecast assumes. */

import t from 'tap';
import { previewCommands } from '../../../../src/core/explain/preview.js';
import { probeWaitMs } from '../../../../src/core/manager/services/probes.js';
import type { Command } from '../../../../src/core/state/cluster-state.js';
import { add } from '../../../fixtures/core/add-resource.js';
import { MoveScene } from '../../../fixtures/core/move-scene.js';
import { apart, restrict } from '../../../fixtures/core/placement-world.js';

const [waiting, rival, holder] = ['vm:1', 'vm:2', 'vm:3'];
const stop: Command = { type: 'resource-set', sid: holder, changes: { requested: 'stopped' }, unset: [] };
const drain = (nodeId: number): Command => ({ type: 'node-maintenance', nodeId, enabled: true });

/** Each gives the rival a reason to take node1 when that becomes free. */
const rivals: Readonly<Record<string, (scene: MoveScene) => void>> = {
  'a drain': (scene) => {
    scene.start(rival, 2);
    scene.run(drain(2));
  },
  'a move that a strict rule requires': (scene) => {
    scene.start(rival, 2);
    scene.rule(restrict('rival', [rival], 'node1'));
  },
  'a start of lower priority': (scene) => {
    scene.run(drain(2), add(rival));
  },
};

/** Returns a cluster in which the holder runs on node1, where the other two want to be. */
function contest(addRival: (scene: MoveScene) => void): MoveScene {
  const scene = new MoveScene([], waiting);
  scene.start(holder, 1);
  scene.run(drain(3), drain(4), add(waiting, { priority: 1 }));
  addRival(scene);
  scene.rule(apart('apart', waiting, rival, holder));
  scene.settle();
  scene.nowMs += 60_000;
  scene.settle();
  return scene;
}

/** Has node2 finish every further probe at once, except that of the waiting resource. */
function holdProbe(scene: MoveScene): void {
  const looking = { sids: [waiting], addedIndex: Number.MAX_SAFE_INTEGER, startIndex: Number.MAX_SAFE_INTEGER };
  scene.report(2, { lookedThrough: scene.index, looking });
}

const onNode1 = (scene: MoveScene): string[] =>
  [waiting, rival, holder].filter((sid) => scene.service(sid).running && scene.service(sid).nodeId === 1);

for (const [name, addRival] of Object.entries(rivals)) {
  t.test(`${name} does not overtake a start that is probed again`, async (t) => {
    const scene = contest(addRival);
    const { after } = previewCommands(scene.input(), [[stop]]);
    t.same(after[waiting], { node: 'node1', state: 'started' });
    holdProbe(scene);
    scene.run(stop);
    scene.settle();
    t.same(onNode1(scene), []);
    scene.report(2, { lookedThrough: scene.index });
    scene.settle();
    t.same(onNode1(scene), [waiting]);
  });

  t.test(`${name} does not wait for a probe that hangs`, async (t) => {
    const scene = contest(addRival);
    holdProbe(scene);
    scene.run(stop);
    scene.settle();
    scene.nowMs += probeWaitMs;
    scene.settle();
    t.same(onNode1(scene), [rival]);
  });
}

t.test('the order in which the first probes end does not decide between two starts', async (t) => {
  const scene = new MoveScene([], waiting);
  holdProbe(scene);
  scene.run(add(waiting, { priority: 1 }), add(rival), add(holder, { requested: 'stopped' }));
  scene.run(drain(2), drain(3), drain(4));
  scene.rule(apart('apart', waiting, rival));
  scene.settle();
  t.same(onNode1(scene), []);
  scene.report(2, { lookedThrough: scene.index });
  scene.settle();
  t.same(onNode1(scene), [waiting]);
});
