/**
 * Faults of the network in clusters whose nodes share a heartbeat disk, and faults of that disk. Whatever fails, no
 * node is reset that still reaches the others in some way.
 */

import type { LastingFault, Verb } from './lasting-faults.js';

const pause = (seconds: number): Verb => ['client', 'sleep', seconds];
/** A switch that reboots: no node reaches any other. */
const cutAll = (nodes: readonly number[]): Verb => ['partition', ...nodes.map(String)];
const cutOff = ([node = 0]: readonly number[]): Verb => ['cut', node];
const behave = (nodes: readonly number[], ...how: readonly (string | number)[]): Verb[] =>
  nodes.map((node) => ['pulses', node, ...how]);
const workAgain = (nodes: readonly number[]): Verb[] => [['heal'], ...behave(nodes, 'works')];
const all = (size: number): number => size;

const common = { hasPulseDisk: true, strikes: all, mayLose: () => [], end: workAgain } as const;

export const diskFaults = [
  {
    ...common,
    name: 'outage',
    note: 'no node reaches any other for a minute',
    lastsMs: 60_000,
    begin: (nodes) => [cutAll(nodes)],
  },
  {
    ...common,
    name: 'long-outage',
    note: 'the same for ten minutes, while two agents are killed and restarted',
    lastsMs: 450_000,
    begin: (nodes) => [
      cutAll(nodes),
      pause(60),
      ['agent-kill', nodes[0] ?? 0],
      pause(30),
      ['agent-kill', nodes[1] ?? 0],
      pause(60),
    ],
  },
  {
    ...common,
    name: 'death-in-outage',
    note: 'no node reaches any other for two minutes, and one loses its power meanwhile',
    lastsMs: 90_000,
    mayLose: (nodes) => [nodes.slice(0, 1)],
    begin: (nodes) => [cutAll(nodes), pause(30), ['power-off', nodes[0] ?? 0]],
    // The others take over its resources as soon as they can reach each other, and not because it is back.
    end: (nodes) => [...workAgain(nodes.slice(1)), pause(20), ['boot', nodes[0] ?? 0]],
  },
  {
    ...common,
    name: 'cut-off',
    note: 'a node reaches no other; it stops its resources, and is not reset',
    begin: (nodes) => [cutOff(nodes)],
    handsOver: true,
    isTakenOver: true,
  },
  {
    ...common,
    name: 'disk-hangs',
    note: 'first on one node, then on all; the network works, and an agent is restarted',
    begin: (nodes) => [
      ...behave(nodes.slice(0, 1), 'hangs'),
      pause(45),
      ...behave(nodes, 'hangs'),
      pause(10),
      ['agent-kill', nodes[0] ?? 0],
    ],
  },
  {
    ...common,
    name: 'disk-fails',
    note: 'first on one node, then on all; the network works',
    begin: (nodes) => [...behave(nodes.slice(0, 1), 'fails'), pause(45), ...behave(nodes, 'fails')],
  },
  {
    ...common,
    name: 'slow-disk-in-outage',
    note: 'no node reaches any other, and each access to the disk takes 1.5 s',
    begin: (nodes) => [...behave(nodes, 'slow', 1_500), pause(5), cutAll(nodes)],
  },
  {
    ...common,
    name: 'disk-fails-in-outage',
    note: 'no node reaches any other, and one loses the disk, too',
    mayLose: (nodes) => [nodes.slice(0, 1)],
    begin: (nodes) => [cutAll(nodes), pause(20), ...behave(nodes.slice(0, 1), 'fails')],
  },
  {
    ...common,
    name: 'cut-off-without-disk',
    note: 'a node reaches neither the others nor the disk, and another one lacks the disk',
    mayLose: (nodes) => [nodes.slice(0, 1)],
    begin: (nodes) => [...behave(nodes.slice(0, 2), 'hangs'), cutOff(nodes)],
    isTakenOver: true,
  },
] as const satisfies readonly LastingFault[];
