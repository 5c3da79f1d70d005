/** Comparing the two HA managers after the loss of node2, while Holdfast only observes. */

import t from 'tap';
import type { IncidentRecord, Observation } from '../../src/incidents/record.js';
import { Observer } from '../../src/proxmox/observer.js';
import { hosts, snapshot, view, withoutNode2 } from '../fixtures/proxmox/builders.js';

/** Returns what is observed if Proxmox VE recovers the guest after 130 s. */
function observe({ state = 'started', files = withoutNode2 as object, isCurrent = true, record = {} }): Observation[] {
  const observed: Observation[] = [];
  const incident: IncidentRecord = {
    id: '1',
    kind: 'node',
    node: 'node2',
    atMs: 0,
    endedMs: null,
    events: 1,
    throughIndex: 1,
    ...record,
  };
  const observer = new Observer({ open: () => [incident], observe: (_id, each) => void observed.push(each) });
  for (let ms = 10_000; ms < 200_000; ms += 10_000) {
    const services = {
      'vm:100': { node: ms < 130_000 ? 'node2' : 'node1', state },
      'vm:101': { node: 'node3', state },
    };
    const seen = view({ isCurrent, hosts: hosts().map((host) => ({ ...host, heardAgoMs: ms })) });
    observer.follow(
      seen,
      snapshot([], files, { managerStatus: JSON.stringify({ service_status: services }) }),
      5e6 + ms,
    );
  }
  return observed;
}

t.test('the incident gets the time of the proof, and later that of the recovery', async (t) => {
  const proved = { guests: 1, provedAfterMs: 61_000 };
  t.strictSame(observe({}), [proved, { ...proved, recoveredAfterMs: 130_000 }]);
});

t.test('nothing is claimed if Holdfast would not have recovered anything', async (t) => {
  for (const given of [{ state: 'stopped' }, { files: {} }, { isCurrent: false }, { record: { isPlanned: true } }])
    t.strictSame(observe(given), [], JSON.stringify(given));
});
