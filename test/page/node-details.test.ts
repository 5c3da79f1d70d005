/** What the page of a node says about its protection. */

import t from 'tap';
import { nodeDetails } from '../../src/page/text/node-details.js';
import type { NodeStatus, StatusReport } from '../../src/status/report.js';
import { clusterOf, someNode } from '../fixtures/page/live-page.js';

function detailsOf(cluster: Partial<StatusReport>, own: Partial<NodeStatus>) {
  const node = someNode(2, own);
  return nodeDetails(node, { ...clusterOf([someNode(1), node], []), ...cluster });
}

t.test("a node's details are shown while all is well, and are unknown while it is not heard", async (t) => {
  const reported = {
    watchdog: { device: '/dev/watchdog0', identity: 'iTCO_wdt' },
    storage: [{ name: '/vms', state: 'ok', detail: null }],
    networks: [{ name: 'br0', state: 'failed', detail: 'no uplink' }],
    load: { cpus: 8, usedCpus: 2, memoryBytes: 2 ** 34, usedMemoryBytes: 2 ** 32 },
    failover: { watchdogMs: 61_061, fenceDeviceMs: null },
  } as const;
  const lines = (of: Partial<NodeStatus>) =>
    detailsOf({}, of).flatMap(({ lines }) => lines.map(({ tone, text }) => `${tone} ${text}`));
  t.same(lines(reported), [
    'good /dev/watchdog0 (iTCO_wdt): protected, armed',
    'plain None',
    'plain None',
    'good /vms: works',
    'bad br0: failed (no uplink)',
    'plain CPU: 2.0 of 8',
    'plain Memory: 4.0 of 16.0 GiB',
    'good Its resources start elsewhere after 61 s',
  ]);
  t.notOk(lines({ ...reported, lastHeardAgoMs: 20_000 }).some((line) => line.startsWith('good')));
  t.match(lines({})[3], /Unknown: its agent does not report it/);
});

t.test('no failover is promised while Holdfast would not make one', async (t) => {
  const own = { failover: { watchdogMs: 61_000, fenceDeviceMs: null } };
  const promised = (of: Partial<StatusReport>) => detailsOf(of, own).at(-1)?.lines[0]?.text;
  t.match(promised({ proxmox: 'holdfast' }), /start elsewhere/);
  t.match(promised({ proxmox: 'proxmox' }), /not in charge/);
  t.match(promised({ shutdown: 'stopping' }), /is shut down/);
});
