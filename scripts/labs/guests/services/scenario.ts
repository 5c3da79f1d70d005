/** The scenarios `services` and `services-12`: each row is added, moved and loses its node, on local and on shared storage. */

import assert from 'node:assert/strict';
import { until } from '../../command.js';
import type { Debian } from '../../images.js';
import type { Step } from '../../steps.js';
import { enginePackagesOf, setUpEngines } from '../containers/engines.js';
import { patienceMs } from '../guests.js';
import type { GuestLab } from '../lab.js';
import { ServiceChecker } from './checker.js';
import { differences } from './differences.js';
import { type Service, servicesOf } from './rows.js';

export function servicePackagesOf(debian: Debian): string[] {
  return [...enginePackagesOf(debian), ...servicesOf(debian).flatMap(({ packages = [] }) => packages)];
}

export async function services(lab: GuestLab, step: Step, names: readonly string[]): Promise<void> {
  const all = servicesOf(lab.images.systems[0].debian).filter(({ name }) => names.includes(name));
  const onAllNodes = (script: string) => Promise.all(lab.machines.map((node) => lab.shell(node, script)));
  await step('all nodes install the services', async () => {
    await setUpEngines(lab);
    await onAllNodes([...all.map(({ install = '' }) => install), 'systemctl daemon-reload'].join('\n'));
  });
  await liveThrough(lab, step, all, 'local');
  await step('their data moves to shared storage', async () => {
    await onAllNodes(all.map(({ stop }) => `(${stop})`).join('\n'));
    const directories = all.flatMap(({ data }) => data?.directories ?? []);
    await lab.shell(1, `cp --archive --parents ${directories.join(' ')} /shared`);
    const lines = directories.map((each) => `/shared${each} ${each} none bind 0 0`).join('\n');
    await onAllNodes(`echo '${lines}' >>/etc/fstab; systemctl daemon-reload; mount --all`);
  });
  await liveThrough(lab, step, all, 'shared');
}

async function liveThrough(lab: GuestLab, step: Step, all: readonly Service[], storage: 'local' | 'shared') {
  const checker = new ServiceChecker(lab, all, storage === 'local' ? 100 : 200);
  const staying = all.filter(({ data }) => data !== undefined && storage === 'local');
  const moving = all.filter((each) => !staying.includes(each));
  const expectOn = (some: readonly Service[], node: number) =>
    Promise.all(some.map((each) => checker.expectOn(each, node)));
  const attempt = (node: number, command: string) => lab.shell(node, `holdfast ${command} 2>&1 || echo "exit $?"`);
  try {
    await step(`${storage}: the services are added while they run on node1`, async () => {
      await Promise.all(all.map(({ start }) => lab.shell(1, start)));
      for (const service of all) {
        await until(`${service.name} to run`, () => checker.nodesOf(service).includes(1), patienceMs);
        const said = await attempt(1, `add ${service.added}`);
        assert.doesNotMatch(said, /exit \d|unknown|differs/, said);
        assert.equal(said.includes('is not shared'), staying.includes(service), `${service.name}: ${said}`);
      }
      await expectOn(all, 1);
      checker.begin();
    });
    await step(`${storage}: 'check' says which can move, and only those do`, async () => {
      for (const service of all) {
        const said = await attempt(1, `check ${sidOf(service)}`);
        assert.match(said, staying.includes(service) ? /node2: no/ : /node2: yes\n/, `${service.name}: ${said}`);
        await attempt(1, `relocate ${sidOf(service)} node2`);
      }
      await Promise.all([expectOn(moving, 2), expectOn(staying, 1)]);
      checker.judge(staying, 1);
    });
    const lost = storage === 'local' ? 1 : 2;
    await step(
      `${storage}: node${lost} loses its power, and only what has its data elsewhere starts again`,
      async () => {
        for (const service of moving) await attempt(1, `relocate ${sidOf(service)} node${lost}`);
        await expectOn(all, lost);
        await lab.powerOff(lost);
        const recover = async (service: Service) => {
          const find = () => checker.nodesOf(service).find((node) => node !== lost);
          await checker.expectOn(service, await until(`${service.name} to fail over`, find, patienceMs));
        };
        await Promise.all(moving.map(recover));
        await lab.boot(lost);
        await lab.untilWhole(patienceMs);
        await expectOn(staying, lost);
        checker.judge(staying, lost);
      },
    );
    if (storage === 'shared') await differences(lab, step, all, checker);
    await step(`${storage}: the services are removed`, async () => {
      for (const service of all) await lab.shell(1, `holdfast remove ${sidOf(service)}`);
      await until('their removal', async () => (await lab.status(1))?.services.length === 0, patienceMs);
    });
  } finally {
    checker.end();
  }
}

function sidOf({ added }: Service): string {
  return added.split(' ', 1)[0] ?? '';
}
