/**
 * Node failures in clusters where each node has a BMC. A real fence agent controls them through ipmi_sim. The node's
 * resources have to fail over within seconds, or after a minute if its BMC does not help.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Lab } from '../cluster/lab.js';
import { type Instance, ResourceRecord } from '../cluster/records.js';
import { until } from '../command.js';
import { expectNoDoubleRuns } from '../runner/double-runs.js';
import { heal, placeOn, probe } from './run.js';
import { defaultTimes } from './watch.js';

/** Corosync's usual times, and those of a fast network. */
const usual = { ...defaultTimes, BMC: '1' };
const fast = { ...usual, TOKEN: '1000', COEF: '0', PING: '100' };

export interface PowerFault {
  readonly name: string;
  readonly note: string;
  readonly settings: Readonly<Record<string, string>>;
  /** The behaviour of the node's BMC, as `scripts/lab bmc` names it. */
  readonly bmc: readonly (string | number)[];
  /** The BMC is validated again as it behaves now. That has to fail, so that it is untrusted afterwards. */
  readonly isFoundOut?: boolean;
  /** The resources run elsewhere within this time, in seconds. Null: they keep running on the node. */
  readonly withinS: number | null;
  readonly strike: (lab: Lab, node: number) => Promise<unknown>;
}

const cut = (lab: Lab, node: number): Promise<unknown> => lab.run('cut', node);
/** The time that waiting takes, and some seconds for the start. */
const waitedS = 67;

export const powerFaults: readonly PowerFault[] = [
  {
    name: 'bmc-fast',
    note: 'a node is isolated, with a token of 1 s',
    settings: fast,
    bmc: ['works'],
    withinS: 10,
    strike: cut,
  },
  {
    name: 'bmc',
    note: "the same, with corosync's default times",
    settings: usual,
    bmc: ['works'],
    withinS: 16,
    strike: cut,
  },
  {
    name: 'bmc-silent',
    note: 'the BMC does not answer',
    settings: usual,
    bmc: ['silent'],
    withinS: waitedS,
    strike: cut,
  },
  {
    name: 'bmc-slow',
    note: 'the BMC powers the node off 5 s after the command',
    settings: usual,
    bmc: ['slow', 5],
    withinS: 22,
    strike: cut,
  },
  {
    name: 'bmc-lies',
    note: 'the BMC says that the node is off, and does nothing; its validation fails',
    settings: usual,
    bmc: ['lies'],
    isFoundOut: true,
    withinS: waitedS,
    strike: cut,
  },
  {
    name: 'bmc-wrong',
    note: 'the BMC controls another node; its validation fails',
    settings: usual,
    bmc: ['wrong', 2],
    isFoundOut: true,
    withinS: waitedS,
    strike: cut,
  },
  {
    name: 'bmc-leader-dies',
    note: 'the leader loses its power as soon as the node is off; the last one powers the node on',
    settings: fast,
    bmc: ['works'],
    withinS: waitedS,
    strike: async (lab, node) => {
      await cut(lab, node);
      await until('the power fencing', () => lab.pidOf(node) === null, 20_000);
      await lab.run('power-off', 1);
      // Otherwise, the last node would have no quorum for ever.
      await lab.heal();
    },
  },
  {
    name: 'bmc-short-cut',
    note: 'a node is isolated for 3 s, and is not powered off',
    settings: usual,
    bmc: ['works'],
    withinS: null,
    strike: async (lab, node) => {
      await cut(lab, node);
      await sleep(3_000);
      await lab.heal();
    },
  },
];

/** Adds the BMC of a node as its fence device. */
export function addBmc(lab: Lab, node: number): Promise<void> {
  const parameters = {
    ip: '10.77.0.250',
    ipport: String(6230 + node),
    username: 'holdfast',
    password: 'secret',
    cipher: '3',
  };
  return lab.change(1, '/v1/fence-devices', { node: `node${node}`, agent: 'fence_ipmilan', parameters });
}

/** Adds the BMCs of all nodes, and validates them. */
export async function addBmcs(lab: Lab): Promise<void> {
  for (const node of lab.machines) await addBmc(lab, node);
  for (const node of lab.machines) await validate(lab, node, true);
}

async function validate(lab: Lab, node: number, isGood: boolean): Promise<void> {
  const { code, out, err } = await lab.try('cli', node === 1 ? 2 : 1, 'fence', 'validate', `node${node}`, '--yes');
  if ((code === 0) !== isGood) throw new Error(`the validation of node${node} ended with ${code}: ${out} ${err}`);
  // A BMC that has powered off the wrong node also powers it on again, and is watched for a minute after that.
  await lab.untilWhole(150_000);
}

/**
 * Returns the milliseconds until the probe ran elsewhere; null if it kept running. Rejects if something else happened.
 */
export async function strikePower(lab: Lab, fault: PowerFault, nowMs: () => number): Promise<number | null> {
  const node = 3;
  await heal(lab);
  for (const each of lab.machines) await lab.run('bmc', each, 'works');
  if (fault.isFoundOut === true) {
    await lab.run('bmc', node, ...fault.bmc);
    await validate(lab, node, false);
  }
  await placeOn(lab, node);
  const record = new ResourceRecord(lab.shared('exclusive.log'));
  // The fault strikes in every phase of the protocol.
  await sleep(2_000 + Math.random() * 1_000);
  const before = record.instances().at(-1);
  await lab.run('bmc', node, ...fault.bmc);
  const boots = await bootsOf(lab);
  const struckMs = nowMs();
  await fault.strike(lab, node);
  if (fault.withinS === null) {
    await sleep(20_000);
    if ((await bootsOf(lab)).join(' ') !== boots.join(' ')) throw new Error('a healthy node was powered off');
    if (record.instances().at(-1)?.instance !== before?.instance) throw new Error(`${probe} was started again`);
    return null;
  }
  const isNext = (each: Instance): boolean => each.instance !== before?.instance && each.fromMs > struckMs;
  const next = await until(`${probe} to run elsewhere`, () => record.instances().find(isNext), fault.withinS * 1_000);
  expectNoDoubleRuns([[probe, record]]);
  await lab.run('bmc', node, 'works');
  if (fault.isFoundOut === true) {
    // An untrusted BMC is not used to power the node on again. Its watchdog has reset it by now.
    await heal(lab);
    await validate(lab, node, true);
  }
  await until('the node to be on again', () => lab.pidOf(node) !== null, 90_000);
  return next.fromMs - struckMs;
}

/** Returns the number of boots of each node. */
async function bootsOf(lab: Lab): Promise<readonly string[]> {
  return Promise.all(lab.machines.map((node) => lab.run('in', node, 'cat', lab.path(node, 'boots'))));
}
