/** manager_status and lrm_status, as Holdfast writes them. */

import t from 'tap';
import {
  finalManagerStatus,
  lrmStatusOf,
  managerStatusOf,
  withTimestamp,
} from '../../../src/proxmox/bridge/status-files.js';
import { parseManagerStatus } from '../../../src/proxmox/formats/manager-status.js';
import { fenced, guest, service, snapshot, stateWith, view } from '../../fixtures/proxmox/builders.js';

const services = [
  service({ state: 'migrate', targetId: 2 }),
  service({ sid: 'ct:200', state: 'stopped', running: false, nodeId: null, bootId: null }),
  service({ sid: 'vm:101', state: 'ignored' }),
  service({ sid: 'ocf:ip' }),
];
const state = stateWith(services, { type: 'node-maintenance', nodeId: 2, enabled: true }, fenced(3));

t.test("it lists the managed guests in Proxmox VE's words, without a uid", async (t) => {
  t.strictSame(managerStatusOf(view({ state }), snapshot([guest({ sid: 'ct:200', node: 'node3' })])), {
    holdfast: 1,
    master_node: 'node1',
    node_status: { node1: 'online', node2: 'maintenance', node3: 'unknown' },
    node_request: { node2: { maintenance: 1 } },
    service_status: {
      'vm:100': { node: 'node1', state: 'migrate', running: 1, target: 'node2' },
      'ct:200': { node: 'node3', state: 'stopped' },
    },
  });
});

t.test('a guest that was added as stopped is not shown so before its node has checked', async (t) => {
  const unchecked = stateWith([service({ state: 'stopped', running: false, bootId: 'boot-1' })]);
  t.match(managerStatusOf(view({ state: unchecked }), snapshot([])), {
    service_status: { 'vm:100': { state: /^request_stop$/ } },
  });
});

t.test('the last status of a give-back keeps maintenance, and lists no guest', async (t) => {
  const text = withTimestamp(finalManagerStatus(view({ state })));
  const damaged = ['', '{}', text.slice(0, -9), '{"node_request":[1]}'].map(
    (each) => parseManagerStatus(each).isDamaged,
  );
  t.strictSame(damaged, [undefined, undefined, true, true]);
  t.strictSame(parseManagerStatus(text), {
    isByHoldfast: false,
    isDisarmed: false,
    nodesInMaintenance: ['node2'],
    services: {},
  });
  t.ok(Math.abs(JSON.parse(text).timestamp - Date.now() / 1_000) < 60, 'its timestamp is in seconds');
});

t.test('a node is shown as active only while it is protected', async (t) => {
  const disarmed = stateWith([], { type: 'disarm', mode: 'freeze' }, { type: 'disarmed', expectIndex: 10 });
  for (const [seen, expected, mode] of [
    [{}, 'active', 'active'],
    [{ state, self: { nodeId: 2, name: 'node2' } }, 'maintenance', 'maintenance'],
    [{ standing: 'unprotected' }, 'wait_for_agent_lock', 'active'],
    [{ standing: 'leaving', isShuttingDown: true }, 'wait_for_agent_lock', 'shutdown'],
    [{ standing: 'detached', state: disarmed }, 'wait_for_agent_lock', 'disarm'],
  ] as const)
    t.strictSame(lrmStatusOf(view(seen)), { state: expected, mode, results: {} });
});
