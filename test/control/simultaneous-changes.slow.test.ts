/** Every pair of kinds of change is sent from two nodes at once. The result is that of one of the two orders. */

import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { type ChangePath, changePaths } from '../../src/control/changes/table.js';
import { applyRequest } from '../../src/control/configuration/configuration-planner.js';
import { throwIfRefused } from '../../src/control/configuration/plan.js';
import { installSnapshot } from '../../src/core/log/log.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { type ClusterState, copyState } from '../../src/core/state/cluster-state.js';
import type { FenceDevices } from '../../src/ports/fence-devices.js';
import { type Picks, type Request, requests } from '../../src/sim/fuzz/trials/requests.js';
import { type Change, ContestedCluster, change } from '../fixtures/sim/contested-cluster.js';

interface Kind {
  readonly name: string;
  readonly send: Change;
  /** Made first, so that there is something to change. */
  readonly before: readonly Kind[];
}

function kindOf(path: ChangePath, { name = '', body = {}, before = [] }: Request): Kind {
  const earlier = before.map((each) => kindOf(...each));
  return { name: `${path} ${name} ${JSON.stringify(body)}`, send: change(path, name, body), before: earlier };
}

function fileOf(content: object): Kind {
  const request = applyRequest.parse({ configuration: { format: 1, ...content } });
  const send: Change = ({ configuration }) => configuration.apply(request, 'root');
  return { name: `apply ${JSON.stringify(content)}`, send, before: [] };
}

const picks: Picks = { sid: 'vm:1', otherSid: 'vm:2', node: 'node2', variant: 0 };
const reboot = kindOf('/v1/cluster/reboot', requests['/v1/cluster/reboot'](picks));

/** The compiler asks for a row of `requests` for each new kind of change. */
function usualKindOf(path: ChangePath, other: Partial<Picks> = {}): Kind {
  const kind = kindOf(path, requests[path]({ ...picks, ...other }));
  if (path.endsWith('/enable')) return { ...kind, before: [usualKindOf('/v1/resources/{sid}/disable')] };
  if (!path.startsWith('/v1/cluster/reboot/')) return kind;
  return { ...kind, before: [reboot, ...(path.endsWith('/resume') ? [usualKindOf('/v1/cluster/reboot/pause')] : [])] };
}

const together = (id: string, affinity: string, ...resources: string[]): Kind =>
  kindOf('/v1/rules', { body: { id, type: 'resource-affinity', resources, affinity } });

const file = fileOf({ resources: { 'vm:1': { comment: 'file' }, 'vm:2': {}, 'vm:4': {} } });
const usual: readonly Kind[] = [...changePaths.map((path) => usualKindOf(path)), file];

/** Further forms of some kinds, which compete with the usual ones and with the others of their row. */
const rivals: readonly (readonly Kind[])[] = [
  [
    kindOf('/v1/resources/{sid}', { name: 'vm:2', body: { requires: ['vm:1'] } }),
    kindOf('/v1/resources', { body: { sid: 'vm:5', stack: 'web' } }),
    kindOf('/v1/resources/{sid}', { name: 'vm:1', body: { stack: 'web' } }),
    together('apart', 'negative', 'vm:1', 'vm:3'),
    { ...together('near', 'positive', 'vm:2', 'vm:3'), before: [together('link', 'positive', 'vm:1', 'vm:2')] },
    { ...kindOf('/v1/rules/{rule}', { name: 'pin', body: { comment: 'why' } }), before: [usualKindOf('/v1/rules')] },
  ],
  [
    file,
    fileOf({ resources: { 'vm:1': {}, 'vm:2': { comment: 'file' } }, notify: { webhook: 'https://192.0.2.1/file' } }),
    kindOf('/v1/notifications', { body: { webhook: 'https://192.0.2.1/hook' } }),
  ],
  [usualKindOf('/v1/groups/{group}', { variant: 1 })],
  [usualKindOf('/v1/warnings/mute', { sid: 'vm:2' })],
  [usualKindOf('/v1/nodes/{node}/maintenance', { node: 'node3' })],
  [kindOf('/v1/fence-devices/{device}', { name: 'node2/1', body: { parameters: { username: 'admin' } } })],
];

const pairs = [...pairsOf(usual), ...rivals.flatMap((some) => [...pairsOf(some), ...withUsual(some)])];

function pairsOf(kinds: readonly Kind[]) {
  return kinds.flatMap((one, at) => kinds.slice(at).map((other) => [one, other] as const));
}

/** Returns the pairs with the usual kinds under the same first part of the path. */
function withUsual(some: readonly Kind[]) {
  const topicOf = ({ name }: Kind) => name.split(/[ /]/)[2];
  const related = usual.filter((kind) => some.some((each) => topicOf(each) === topicOf(kind)));
  return related.flatMap((one) => some.map((other) => [one, other] as const));
}

type Step = readonly [nodeId: number, kind: Kind];

function setupOf({ before }: Kind): Step[] {
  return before.flatMap((kind): Step[] => [...setupOf(kind), [1, kind]]);
}

interface Outcome {
  readonly state: ClusterState;
  readonly answers: readonly unknown[];
}

/** Log indexes differ from run to run. */
function withoutIndexes(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value, (key, each) => (/index$|^uid$|^step$/i.test(key) ? undefined : each)));
}

/** Makes a change on one node's state alone, without the log. That is many times faster, and cannot share a bug with it. */
async function alone(cluster: ContestedCluster, before: Outcome, [nodeId, { send }]: Step): Promise<Outcome> {
  const state = copyState(before.state);
  const { agent } = cluster.world.node(nodeId);
  if (agent === null) throw new Error(`no agent runs on node${nodeId}`);
  agent.node.log.committed = state;
  agent.request = async ({ basis: _, ...command }) => {
    throwIfRefused(apply(state, command, agent.node.log.record.commitIndex));
    return 0;
  };
  const answer = await cluster.send(nodeId, send);
  Reflect.deleteProperty(agent, 'request');
  return { state, answers: [...before.answers, answer] };
}

t.test('two changes at once', async (t) => {
  const cluster = await ContestedCluster.start();
  // Its decisions would depend on the time between the two.
  cluster.holdManager();
  // `alone` lets no time pass, which the simulated devices need for an answer.
  for (const { agent } of cluster.world.nodes)
    if (agent !== null) {
      const value: FenceDevices = { ...agent.fenceDevices, run: async () => ({ power: 'on' }) };
      Object.defineProperty(agent, 'fenceDevices', { value });
    }
  // That forecast decides nothing, and would take a third of the time.
  for (const { work } of cluster.controls) work.sideEffectsOf = async () => [];
  const initial = copyState(cluster.world.state);
  const known = new Map<string, Outcome>();
  /** Many pairs begin with the same steps, so each sequence is worked out once. */
  const inOrder = async (steps: readonly Step[]): Promise<Outcome> => {
    const [key, last] = [steps.map(([nodeId, { name }]) => `${nodeId} ${name}`).join(), steps.at(-1)];
    if (last === undefined) return { state: initial, answers: [] };
    const result = known.get(key) ?? (await alone(cluster, await inOrder(steps.slice(0, -1)), last));
    known.set(key, result);
    return result;
  };
  const made = new Set<Kind>();
  const differing: string[] = [];
  for (const [one, other] of pairs) {
    const setup = [...setupOf(one), ...setupOf(other)];
    const { state } = await inOrder(setup);
    for (const { log } of cluster.nodes) installSnapshot(log, { index: log.record.commitIndex, state });
    const answers = await cluster.atOnce([2, one.send], [3, other.send]);
    const found = withoutIndexes([answers, cluster.nodes[0]?.log.committed]);
    for (const [side, kind] of [one, other].entries()) if (ContestedCluster.isMade(answers[side])) made.add(kind);
    const isLike = async (isReversed: boolean): Promise<boolean> => {
      const ordered = <Item>(items: Item[]): Item[] => (isReversed ? items.reverse() : items);
      const steps = ordered<Step>([
        [2, one],
        [3, other],
      ]);
      const serial = await inOrder([...setup, ...steps]);
      return isDeepStrictEqual(found, withoutIndexes([ordered(serial.answers.slice(-2)), serial.state]));
    };
    if (!(await isLike(false)) && !(await isLike(true)))
      differing.push(`${one.name} with ${other.name}: ${JSON.stringify(answers)}`);
  }
  t.same(differing, []);
  // These need a fault, a move in progress or an empty node.
  const inapplicable = /\/(accept-|retry|cancel vm|confirm-off|fence-validation|force-quorum|upgrade)/;
  t.same(
    [...usual, ...rivals.flat()]
      .filter((kind) => !made.has(kind) && !inapplicable.test(kind.name))
      .map(({ name }) => name),
    [],
    'every other kind has been committed',
  );
});
