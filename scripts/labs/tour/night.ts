/** The last step: a night in which much goes wrong, and what the nodes report in the morning. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Reads } from '../../../src/api/answers.js';
import { machines } from '../cluster/lab.js';
import { soonMs, type Tour } from './tour.js';

/** A full disk is reported only after a while. */
const diskMs = 25_000;
/** All nodes know the same after the next reports of all. */
const sharedMs = 60_000;

export async function night(tour: Tour): Promise<void> {
  const began = Date.now();
  const lost = tour.on(3).length;
  await tour.run('autoboot', 3, 'on');
  const cutMs = tour.nowMs();
  await tour.run('cut', 3);
  tour.expectedResets.push(3);
  const isReset = (): boolean => tour.watchdogs.of(3).resetsBetween(cutMs, tour.nowMs()) > 0;
  await tour.expect('node3 is reset', isReset, 2 * tour.boundMs);
  const hasLeft = async (): Promise<boolean> =>
    (await tour.lab.status(1))?.services.every(({ node }) => node !== 'node3') === true;
  const runElsewhere = async (): Promise<boolean> => (await hasLeft()) && tour.settled({ nodes: [1, 2] });
  await tour.expect('its resources run elsewhere', runElsewhere, 2 * tour.boundMs);
  await tour.run('heal');
  await tour.expectSettled('node3 is back', {}, 2 * soonMs);

  await tour.run('disk', 2, 'full');
  // It goes unnoticed until something has to be written.
  await tour.holdfast(3, 'set', 'ocf:web', '--comment', 'a quiet night');
  await sleep(diskMs);
  await tour.run('disk', 2, 'free');

  await tour.holdfast(1, 'disable', 'ocf:report');
  await tour.expectSettled('report is stopped', { stopped: ['report'] });
  await tour.holdfast(1, 'set', 'ocf:report', 'record=/nowhere');
  await tour.holdfast(1, 'enable', 'ocf:report');
  const isInError = async (): Promise<boolean> => (await tour.service(1, 'report'))?.state === 'error';
  await tour.expect('report fails on every node', isInError, 3 * soonMs);
  await tour.holdfast(2, 'rules', 'remove', 'copies');

  for (const node of machines) {
    await tour.run('agent-term', node);
    const isBack = async (): Promise<boolean> => (await tour.lab.status(node))?.leader === 'node1';
    await tour.expect(`the agent of node${node} is back`, isBack);
  }
  const told = async (node: number): Promise<Reads['/v1/incidents']['incidents']> => {
    const { out } = await tour.lab.try('cli', node, '--json', 'incidents');
    const { incidents = [] } = JSON.parse(out) as Partial<Reads['/v1/incidents']>;
    return incidents.filter(({ beganMs }) => beganMs >= began);
  };
  await tour.expect(
    'all nodes report the same',
    async () => {
      const [first, ...others] = await Promise.all(machines.map(told));
      return first !== undefined && others.every((other) => JSON.stringify(other) === JSON.stringify(first));
    },
    sharedMs,
  );
  await tour.holdfast(3, 'incidents');
  const inShort = (await told(3)).map(({ title, outcome, by }) => `${by?.node ?? ''} ${title} ${outcome ?? ''}`);
  const expected = [
    new RegExp(
      `node3 was reset: it had no quorum.* ${lost === 1 ? 'ocf:\\w+ was' : `${lost} resources were`} running again on node`,
    ),
    /node3 ocf:web was changed/,
    /node2 cannot write to its disk/,
    /node1 ocf:report was changed/,
    /ocf:report failed: .*ocf:report is not running yet/,
    /node2 rule copies was removed/,
  ];
  const places = expected.map((pattern) => inShort.findIndex((line) => pattern.test(line)));
  const isInOrder = places.every((place, i) => place >= 0 && place > (places[i - 1] ?? -1));
  tour.check(isInOrder, 'one list has it all, in order', inShort.join('; '));
}
