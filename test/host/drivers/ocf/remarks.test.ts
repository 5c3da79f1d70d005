import { existsSync } from 'node:fs';
import t from 'tap';
import { OcfDriver } from '../../../../src/host/drivers/ocf/driver.js';
import { definition, FakeOcfRoot, plainMetaData } from '../../../fixtures/drivers/fake-ocf-agents.js';

const fake = new FakeOcfRoot();
t.teardown(() => fake.remove());
const promotable = plainMetaData.replace('<actions>', '<actions><action name="promote"/>');
const describedAs = (text: string) => plainMetaData.replace('for tests', text);

const single = /runs as a single instance and is never promoted: /;
const unpromoted = /is promotable, but .* never promotes it: /;
const cloneOnly = /works only as a (promotable )?clone, .* so it will fail: /;
const meantAsClone = /is meant to run as a clone, .*: /;
const calls = (tools: string) => new RegExp(`calls Pacemaker's ${tools}, so .*: `);

t.test('remarks follow from the meta-data and the source', async (t) => {
  const driver = new OcfDriver({ ocfRoot: fake.root, runtimeDirectory: fake.runtimeDirectory });
  const refusal = '  if ! ocf_is_ms; then\n    return $OCF_ERR_CONFIGURED\n  fi';
  const cases: readonly (readonly [name: string, body: string, metaData: string, expected: RegExp[]])[] = [
    ['plain', 'ocf_is_clone && exit 1', plainMetaData, []],
    ['mentions', '# crm_attribute\necho $crm_node', describedAs('unlike cibadmin'), []],
    ['tools', 'x=$(/usr/sbin/crm_node -n)\nattrd_updater', plainMetaData, [calls('attrd_updater and crm_node')]],
    ['roles', 'ocf_promotion_score -v 1', promotable, [unpromoted, calls('crm_attribute')]],
    ['standalone', 'ocf_is_ms && crm_master', promotable, [single]],
    ['refuses', `start() {\n${refusal}\n}`, promotable, [cloneOnly]],
    ['optional', `if is_replication; then\n${refusal}\nfi`, promotable, [single]],
    ['advised', '', describedAs('Then configure this RA as a clone.'), [meantAsClone]],
    ['allowed', '', describedAs('You may run this agent as a clone.'), []],
  ];
  for (const [name, body, metaData, expected] of cases) {
    fake.agent(name, body, metaData);
    const remarks = await driver.remarks(definition(name));
    t.equal(remarks.length, expected.length, name);
    t.match(remarks, expected, name);
  }
});

const skip = !existsSync('/usr/lib/ocf/resource.d/heartbeat/galera') && 'needs the package resource-agents';

t.test("Debian's agents get a remark only where it matters", { skip }, async (t) => {
  const driver = new OcfDriver();
  const expectations: Readonly<Record<string, RegExp[]>> = {
    ...{ Filesystem: [], IPaddr2: [], nginx: [], apache: [], Dummy: [], 'LVM-activate': [], portblock: [] },
    ...{ pgsql: [single], redis: [single], mysql: [single] },
    ...{ galera: [cloneOnly], mariadb: [cloneOnly], CTDB: [meantAsClone] },
    ...{ Stateful: [unpromoted, calls('crm_attribute')], ethmonitor: [calls('attrd_updater')] },
  };
  for (const [name, expected] of Object.entries(expectations)) {
    const remarks = await driver.remarks({ ...definition(name), agent: `ocf:heartbeat:${name}` });
    t.equal(remarks.length, expected.length, name);
    t.match(remarks, expected, name);
  }
});
