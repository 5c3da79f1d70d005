import { readFileSync } from 'node:fs';
import t from 'tap';
import { metricsText } from '../../src/api/metrics.js';
import { EventCounts } from '../../src/status/event-counts.js';
import { healthyReport, summedUp } from '../fixtures/agent/fake-agent-control.js';
import { parseMetrics } from '../fixtures/agent/prometheus-text.js';

const disk = { node: 'node1', state: 'ok', path: '/mnt/ha', id: 'a1', tookMs: 4, problem: null } as const;
const device = {
  node: 'node2',
  level: 1,
  agent: 'fence_ipmilan',
  parameters: {},
  state: 'validated',
  problem: null,
} as const;
const counts = new EventCounts();
for (let i = 0; i < 1_000; i++) counts.onDuplicate(`vm:${i}`, 5_000);
const report = {
  ...healthyReport,
  pulseDisk: { isReachedByMajority: true, nodes: [disk] },
  fenceDevices: [
    { ...device, id: 'node2/1', failures: [] },
    { ...device, id: 'node2/2', failures: [{ node: 'node1', problem: 'it does not answer' }] },
    { ...device, id: 'node2/3', failures: [{ node: 'node2', problem: 'it does not answer' }] },
  ],
  lostSupplies: ['node1', 'node2'].map((node) => {
    return { kind: 'storage', name: '/srv/nas', node, isElsewhere: false, sids: [], text: '' } as const;
  }),
  drbd: [
    {
      sid: 'vm:1',
      names: ['r0'],
      replicas: [
        {
          node: 'node1',
          state: 'resyncing',
          disk: 'Inconsistent',
          connection: 'Connected',
          isPrimary: false,
          isFrozen: false,
          resyncPercent: 42,
        },
      ],
    } as const,
  ],
  faults: { down: Array.from({ length: 10_000 }, (_, i) => `vm:${i}`), stray: ['vm:7'] },
  counts,
  warnings: [{ code: 'disarmed', subjects: [], about: 'watchdog', level: 'warning', text: '' } as const],
  losses: [{ node: 'node2', nowhere: ['vm:1'], lackingMemory: ['vm:2', 'vm:3'] }],
};
const text = metricsText(summedUp(report), 1_700_000_000_000);
const families = parseMetrics(text);

t.test('the metrics have the values of the status, in base units', async (t) => {
  const expected = [
    'holdfast_build_info{version="0.1.0"} 1',
    'holdfast_updated_timestamp_seconds 1700000000',
    'holdfast_quorate 1',
    'holdfast_quorum_votes 2',
    'holdfast_leader 1',
    'holdfast_disarmed 0',
    'holdfast_nodes{state="online"} 2',
    'holdfast_nodes{state="fence"} 1',
    'holdfast_resources{state="started"} 1',
    'holdfast_resources{state="error"} 0',
    'holdfast_protected 1',
    'holdfast_watchdog_last_pet_timestamp_seconds 1699999999.1',
    'holdfast_watchdog_worst_lateness_seconds 0.003',
    'holdfast_lease_remaining_seconds 41.2',
    'holdfast_pulse_disk_reached 1',
    'holdfast_pulse_disk_round_seconds 0.004',
    'holdfast_fence_devices_usable{device="node2/1"} 1',
    'holdfast_fence_devices_usable{device="node2/2"} 0',
    'holdfast_fence_devices_usable{device="node2/3"} 1',
    'holdfast_lost_supplies 1',
    'holdfast_loss_homeless_resources{node="node2"} 1',
    'holdfast_loss_cramped_resources{node="node2"} 2',
    'holdfast_fences_total{proof="takeover"} 0',
  ];
  const lines = text.split('\n');
  for (const line of expected) t.ok(lines.includes(line), line);
});

t.test('resources with a fault are named, but only so many', async (t) => {
  t.match(families.get('holdfast_resources_down')?.samples, [{ value: 10_000 }]);
  t.equal(families.get('holdfast_resource_down')?.samples.length, 200);
  t.match(text, 'holdfast_resource_stray{sid="vm:7"} 1');
  t.match(text, 'holdfast_resource_duplicate_timestamp_seconds{sid="vm:999"} 5');
  t.equal(families.get('holdfast_resource_duplicate_timestamp_seconds')?.samples.length, 100);
});

t.test('the names follow the conventions of Prometheus', async (t) => {
  for (const [name, { type }] of families) {
    t.match(name, /^holdfast_[a-z_]+$/);
    t.equal(name.endsWith('_total'), type === 'counter', name);
    t.notMatch(name, /_(ms|milliseconds|minutes|percent)(_|$)/);
  }
});

t.test('label values are escaped, and an unknown value is absent', async (t) => {
  const version = '1\\n "a"\nb,c="d"} 2';
  const watchdog = { ...healthyReport.watchdog, lastPetAgoMs: null };
  const read = parseMetrics(metricsText({ ...healthyReport, version, watchdog }));
  t.strictSame(read.get('holdfast_build_info')?.samples, [{ labels: { version }, value: 1 }]);
  t.strictSame(read.get('holdfast_watchdog_last_pet_timestamp_seconds')?.samples, []);
  t.strictSame(read.get('holdfast_pulse_disk_reached')?.samples, [], 'no node has a heartbeat disk');
});

/** Returns the metric names in a query, each with its label matchers. */
function mentioned(text: string): { readonly name: string; readonly matchers: string }[] {
  const found = text.matchAll(/\b(holdfast_\w+)(?:\{(.*?)\})?/g);
  return [...found].map(([, name = '', matchers = '']) => ({ name, matchers }));
}

for (const file of ['alerts.yml', 'dashboard.json']) {
  t.test(`${file} uses only metrics and label values that exist`, async (t) => {
    const content = readFileSync(new URL(`../../../src/metrics/${file}`, import.meta.url), 'utf8').replaceAll(
      '\\"',
      '"',
    );
    const all = mentioned(content);
    t.ok(all.length > 10);
    for (const { name, matchers } of all) {
      const samples = families.get(name)?.samples ?? [];
      t.ok(samples.length > 0, name);
      for (const [, label = '', values = ''] of matchers.matchAll(/(\w+)=~?"(.*?)"/g)) {
        for (const value of values.split('|')) {
          t.ok(
            samples.some(({ labels }) => labels[label] === value),
            `${name}{${label}="${value}"}`,
          );
        }
      }
    }
    for (const [, label = ''] of content.matchAll(/\{\{ ?(?:\$labels\.)?(\w+)/g)) {
      const isKnown = [...families.values()].some(({ samples }) => samples.some(({ labels }) => label in labels));
      t.ok(isKnown || ['instance', '$value'].includes(label), label);
    }
  });
}
