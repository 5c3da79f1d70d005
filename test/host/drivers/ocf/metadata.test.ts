import { existsSync, readdirSync } from 'node:fs';
import t from 'tap';
import { OcfDriver } from '../../../../src/host/drivers/ocf/driver.js';
import { findAction, parseMetaData, parseTimeMs } from '../../../../src/host/drivers/ocf/metadata.js';
import { plainMetaData } from '../../../fixtures/drivers/fake-ocf-agents.js';

t.test('parameters and actions are read', async (t) => {
  const metaData = parseMetaData(plainMetaData);
  t.strictSame([...metaData.parameters.keys()], ['address', 'port', 'verbose', 'mistyped']);
  t.strictSame(metaData.parameters.get('address'), {
    ...{ summary: '', description: '', required: true, isUnique: true, type: 'string' },
    default: undefined,
  });
  t.strictSame(metaData.parameters.get('port'), {
    ...{ summary: 'the port & no <other>', description: '', required: false, type: 'integer' },
    default: '80',
  });
  t.equal(findAction(metaData, 'start')?.timeoutMs, 7000);
  t.equal(findAction(metaData, 'stop')?.timeoutMs, 8000);
  t.equal(findAction(metaData, 'promote'), undefined);
  const monitor = findAction(metaData, 'monitor');
  t.same(
    [monitor?.timeoutMs, monitor?.intervalMs, monitor?.depth],
    [9000, 13_000, 0],
    'the basic one, not that of depth 10',
  );
});

t.test('the monitor for resources without roles is preferred', async (t) => {
  const monitors = (...attributes: string[]) =>
    parseMetaData(
      `<resource-agent><actions>${attributes.map((a) => `<action name="monitor" ${a}/>`).join('')}</actions></resource-agent>`,
    );
  const interval = (...attributes: string[]) => findAction(monitors(...attributes), 'monitor')?.intervalMs;
  t.equal(interval('role="Promoted" interval="5s"', 'interval="20s"'), 20_000);
  t.equal(interval('role="Promoted" interval="5s"', 'role="Started" interval="20s"'), 20_000);
  t.equal(interval('depth="10" interval="5s"', 'role="Unpromoted" interval="20s"'), 20_000);
  t.equal(interval('interval="0"'), undefined, '0 means none');
});

t.test('times', async (t) => {
  const cases: [string | undefined, number | undefined][] = [
    ['20s', 20_000],
    ['20', 20_000],
    [' 20 s ', 20_000],
    ['2m', 120_000],
    ['1500ms', 1500],
    ['5ms', 1000],
    ['99h', 3_600_000],
    ['0', undefined],
    ['', undefined],
    ['-5s', undefined],
    ['1.5s', undefined],
    ['PT20S', undefined],
    [undefined, undefined],
  ];
  for (const [text, expected] of cases) t.equal(parseTimeMs(text), expected, text ?? 'undefined');
});

t.test('meta-data may have a bare ampersand, but has to describe an agent', async (t) => {
  t.equal(parseMetaData('<resource-agent><shortdesc>R & D</shortdesc></resource-agent>').summary, 'R & D');
  t.throws(() => parseMetaData('<resource-agent>'), { name: 'XmlError' });
  t.throws(() => parseMetaData('<a/>'), /root element is <a>/);
  t.throws(
    () => parseMetaData('<resource-agent><parameters><parameter/></parameters></resource-agent>'),
    /<parameter> has no attribute name/,
  );
});

const installed = '/usr/lib/ocf/resource.d/heartbeat';
t.test('all installed agents of resource-agents', { skip: !existsSync(installed) && 'none installed' }, async (t) => {
  const driver = new OcfDriver();
  const agents = readdirSync(installed).filter((name) => !name.startsWith('.'));
  t.ok(agents.length > 100, `${agents.length} agents`);
  for (const agent of agents) {
    const metaData = await driver.metaData({ full: `ocf:heartbeat:${agent}`, provider: 'heartbeat', agent });
    const timeouts = ['start', 'stop', 'monitor'].map((name) => findAction(metaData, name)?.timeoutMs ?? 0);
    t.ok(Math.min(...timeouts) >= 1000, `${agent}: ${timeouts.join(', ')} ms, ${metaData.parameters.size} parameters`);
  }
});
