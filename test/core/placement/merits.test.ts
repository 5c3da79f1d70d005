/** The reason for a node names the step that decided, and is true. */

import assert from 'node:assert/strict';
import t from 'tap';
import { selectNode } from '../../../src/core/placement/placement.js';
import { checkingDrivers } from '../../fixtures/configuration.js';
import { apart, prefer, restrict, type Sketch, world } from '../../fixtures/core/placement-world.js';
import fc from '../../fixtures/seeded-fast-check.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

const start = { sid: 'x', kind: 'start', urgency: 'down' } as const;
const waiting = { occupies: false };
const barred = new Map([['x', 'its disk is missing']]);

t.test('each step has its reason', async (t) => {
  const services = { a: 1, b: 1, c: 2, x: waiting };
  const reasonIn = (sketch: Partial<Sketch>, query = {}) =>
    selectNode(world({ nodes: 3, services, ...sketch }), { ...start, ...query }).reason;
  t.equal(reasonIn({}), 'n3 runs the fewest resources');
  t.equal(reasonIn({}, { targetId: 1 }), 'n1 was chosen for it');
  t.equal(reasonIn({ nodes: 4 }), 'n3 and n4 run the fewest resources, and n3 is first by name');
  t.equal(reasonIn({ rules: [prefer('r', ['x'], 'n1')] }), 'rule r prefers n1');
  t.equal(
    reasonIn({ rules: [prefer('r', ['x'], 'n1', 'n2')] }),
    'n2 runs the fewest resources of the nodes that rule r prefers',
  );
  t.equal(reasonIn({ barred: { 2: barred, 3: barred } }), 'n1 is the only node that can take it');
  const moving = { ...services, x: { nodeId: 2, failedTargetIds: [1, 3] } };
  const excludes = ({ nodeId }: { nodeId: number }) => (nodeId === 2 ? 'it leaves n2' : null);
  t.match(reasonIn({ services: moving }, { kind: 'move', urgency: 'optional', excludes }), /^n1 has its turn/);
  const rules = [apart('p', 'x', 'y'), restrict('r', ['y'], 'n3')];
  t.match(
    reasonIn({ nodes: 3, services: { ...services, y: waiting }, rules, barred: { 2: barred } }),
    /^n1 leaves the most room/,
  );
});

const nodeFacts = fc.record({
  resources: fc.nat(2),
  // Null: the rule does not list it.
  priority: fc.option(fc.nat(1), { freq: 3 }),
  condition: fc.constantFrom('fine', 'fine', 'fine', 'down', 'barred', 'failed'),
});

t.test('every reason is true of the nodes that it speaks of', async (t) => {
  const seen = new Set<number>();
  const clusters = fc.tuple(fc.array(nodeFacts, { minLength: 1, maxLength: 4 }), fc.boolean());
  const property = fc.property(clusters, ([facts, isStrict]) => {
    const nodes = facts.map((each, at) => ({ ...each, id: at + 1, name: `n${at + 1}` }));
    type Node = (typeof nodes)[number];
    const idsOf = (condition: string) => nodes.flatMap((each) => (each.condition === condition ? each.id : []));
    const listed = nodes.flatMap(({ name, priority }) => (priority === null ? [] : `${name}:${priority}`));
    const running = nodes.flatMap(({ id, resources }) =>
      Array.from({ length: resources }, (_, at) => [`r${id}${at}`, id]),
    );
    const context = world({
      nodes: nodes.length,
      unavailable: Object.fromEntries(idsOf('down').map((id) => [id, 'is down'])),
      barred: Object.fromEntries(idsOf('barred').map((id) => [id, barred])),
      rules: listed.length === 0 ? [] : [(isStrict ? restrict : prefer)('r', ['x'], ...listed)],
      services: { ...Object.fromEntries(running), x: { ...waiting, failedNodeIds: idsOf('failed') } },
    });
    const { nodeId, reason } = selectNode(context, start);
    assert.doesNotMatch(reason, /[()]/);
    const chosen = nodes.find(({ id }) => id === nodeId);
    if (chosen === undefined) return;

    const rank = ({ priority }: Node): number => priority ?? -1;
    const isAllowed = (node: Node): boolean => !isStrict || listed.length === 0 || node.priority !== null;
    const canTake = (node: Node): boolean => isAllowed(node) && node.condition !== 'barred';
    const isMildest = (node: Node): boolean => canTake(node) && node.condition === chosen.condition;
    const isFavourite = (node: Node): boolean => nodes.every((other) => rank(other) <= rank(node));
    const available = nodes.filter(({ condition }) => condition !== 'down');
    const clauses: Readonly<Record<string, (node: Node) => boolean>> = {
      'that rule r allows': isAllowed,
      'that can take it': canTake,
      'that have the mildest drawbacks': isMildest,
      'that rule r prefers': isFavourite,
      'that rule r ranks next': (node) => rank(node) === rank(chosen),
    };
    const within = (scope = '') =>
      available.filter((node) => scope === '' || scope.split(' and ').every((clause) => clauses[clause]?.(node)));
    const extreme = (all: readonly Node[], score: (node: Node) => number) =>
      all.filter((node) => all.every((other) => score(other) >= score(node)));
    const fewest = (scope?: string) => extreme(within(scope), ({ resources }) => resources);
    /** Each sentence, with the nodes of which it is true. */
    const sentences: readonly [RegExp, (scope?: string) => readonly Node[]][] = [
      [/^n\d is the only available node$/, () => available],
      [/^n\d is the only available node that rule r allows$/, () => available.filter(isAllowed)],
      [/^n\d is the only node that can take it$/, () => available.filter(canTake)],
      [
        /^n\d has the mildest drawbacks of/,
        () => extreme(available.filter(canTake), ({ condition }) => Number(condition === 'failed')),
      ],
      [/^rule r prefers n\d$/, () => available.filter((node) => isFavourite(node) && isMildest(node))],
      [
        /^rule r ranks n\d highest of the (?:available nodes|nodes (.*))$/,
        (scope) => extreme(within(scope), (node) => -rank(node)),
      ],
      [/^n\d runs the fewest resources(?: of the nodes (.*))?$/, fewest],
      [/ run the fewest resources(?: of the nodes (.*))?, and n\d is first by name$/, fewest],
    ];
    const [merit = ''] = reason.split('; ');
    const at = sentences.findIndex(([pattern]) => pattern.test(merit));
    const [pattern, nodesOf] = sentences[at] ?? assert.fail(`unknown reason: ${reason}`);
    seen.add(at);
    const named = [...new Set(merit.match(/n\d/g))];
    assert.deepEqual(
      named,
      nodesOf(pattern.exec(merit)?.[1]).map(({ name }) => name),
      reason,
    );
    assert.equal(named[0], chosen.name, reason);
  });
  fc.assert(property, { numRuns: 3_000 });
  t.equal(seen.size, 8, 'all sentences have occurred');
});

t.test('a node on which a resource has not run is not called its previous one', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const reasonAfter = async (command: string) => {
    const words = command.split(' ');
    t.match(await cluster.holdfast(...words), { exitCode: 0 }, command);
    await cluster.world.runFor(20_000);
    return cluster.world.state.services[words[1] ?? '']?.reason;
  };
  t.equal(await reasonAfter('add ocf:a --agent Dummy state=/a --node node3'), 'node3 was asked for when it was added');
  await reasonAfter('stop ocf:a');
  t.equal(await reasonAfter('start ocf:a'), 'it was on node3 before');
  t.equal(await reasonAfter('set ocf:a state=/new'), 'it was on node3 before');
  await reasonAfter('stop ocf:a');
  await reasonAfter('relocate ocf:a node2');
  t.equal(await reasonAfter('start ocf:a'), 'it was already assigned to node2');
  await reasonAfter('groupadd g --nodes node2');
  t.equal(await reasonAfter('add ocf:b --agent Dummy state=/b --node node3 --group g'), 'group g prefers node2');
  await reasonAfter('options ha=static ha-rebalance-on-start=1');
  t.match(
    await reasonAfter('add ocf:c --agent Dummy state=/c --node node2'),
    /^node1 and node3 run the fewest resources/,
  );
});
