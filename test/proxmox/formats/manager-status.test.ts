/** manager_status, as Proxmox VE's HA manager leaves it. */

import t from 'tap';
import { parseManagerStatus } from '../../../src/proxmox/formats/manager-status.js';

t.test('it has the guests, the nodes in maintenance, and whether HA is disarmed', async (t) => {
  const status = {
    disarm: { mode: 'freeze', state: 'disarmed' },
    node_request: { a: { maintenance: 1 }, b: {} },
    service_status: { 'vm:100': { node: 'a', state: 'started', uid: 'x', running: 1 } },
  };
  const services = { 'vm:100': { node: 'a', state: 'started' } };
  const expected = { isByHoldfast: false, isDisarmed: true, nodesInMaintenance: ['a'], services };
  t.strictSame(parseManagerStatus(JSON.stringify(status)), expected);
});

t.test('a missing file says nothing, and a damaged one only that it is', async (t) => {
  const nothing = { isByHoldfast: false, isDisarmed: false, nodesInMaintenance: [], services: {} };
  for (const text of ['', '{}']) t.strictSame(parseManagerStatus(text), nothing, text);
  for (const text of ['[]', '{"holdfast":1', '{"node_request":7,"service_status":null}'])
    t.strictSame(parseManagerStatus(text), { ...nothing, isDamaged: true }, text);
});
