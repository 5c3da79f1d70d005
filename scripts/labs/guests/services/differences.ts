/** Makes nodes differ under the services, and checks that Holdfast says so before anything fails. */

import assert from 'node:assert/strict';
import { until } from '../../command.js';
import type { Step } from '../../steps.js';
import { patienceMs } from '../guests.js';
import type { GuestLab } from '../lab.js';
import type { ServiceChecker } from './checker.js';
import type { Service } from './rows.js';

export async function differences(lab: GuestLab, step: Step, all: readonly Service[], checker: ServiceChecker) {
  const holdfast = (command: string) => lab.shell(1, `holdfast ${command} 2>&1 || echo "exit $?"`);
  const hasWarning = (pattern: RegExp) => async () =>
    (await lab.status(1))?.warnings.some(({ text }) => pattern.test(text));
  const withService = async (
    name: string,
    sentence: string,
    work: (service: Service, sid: string) => Promise<void>,
  ) => {
    const service = all.find((each) => each.name === name);
    const sid = service?.added.split(' ', 1)[0];
    if (service === undefined || sid === undefined) return;
    await step(sentence, async () => {
      await holdfast(`relocate ${sid} node1 --wait`);
      await work(service, sid);
    });
  };

  await withService(
    'nginx',
    'a new site of nginx is named, and the node that has it too is preferred',
    async (nginx, sid) => {
      const site = 'echo "server { listen 81; }" >/etc/nginx/sites-enabled/shop';
      for (const node of [1, 3]) await lab.shell(node, site);
      assert.match(await holdfast(`check ${sid}`), /node2: yes.*\/etc\/nginx\/sites-enabled\/shop.*node3: yes\n/s);
      await until('its warning', hasWarning(/nginx.* on node2: .*sites-enabled\/shop/), patienceMs);
      assert.match(await holdfast('maintenance enable node1 --dry-run'), /nginx\S* .*node3/);
      await lab.shell(2, site);
      await checker.expectOn(nginx, 1);
    },
  );

  await withService('redis', 'Redis does not start where its user has another id', async (redis, sid) => {
    const uid = (await lab.shell(2, 'id -u redis')).trim();
    const setUid = (id: string) => lab.shell(2, `sed -i 's/^redis:x:[0-9]*/redis:x:${id}/' /etc/passwd`);
    await setUid('555');
    assert.match(await holdfast(`check ${sid}`), /node2: no.*user redis has the uid 555/s);
    await until('its warning', hasWarning(/redis.* cannot start on node2/), patienceMs);
    assert.match(await holdfast(`relocate ${sid} node2 --wait`), /exit \d/);
    await setUid(uid);
    await checker.expectOn(redis, 1);
  });

  await withService(
    'postgresql',
    'PostgreSQL is stopped at once where its configuration names other data',
    async (db, sid) => {
      await lab.shell(
        2,
        `install -d -o postgres /srv/other; cd /; runuser -u postgres -- /usr/lib/postgresql/*/bin/initdb --no-sync /srv/other
      echo "data_directory = '/srv/other'" >>$(echo /etc/postgresql/*/main/postgresql.conf)`,
      );
      assert.match(await holdfast(`check ${sid}`), /node2: yes.*postgresql\.conf differs/s);
      assert.match(await holdfast(`relocate ${sid} node2 --wait`), /exit \d/);
      assert.match(await holdfast(`failed-starts ${sid}`), /without its data in \/var\/lib\/postgresql/);
      await checker.expectOn(db, await until('its return', () => lab.runsOn(sid, [1, 3]), patienceMs));
    },
  );
}
