import t from 'tap';
import type { HealthReport } from '../../src/core/protocol/messages.js';
import { reportedDetails } from '../../src/status/node-details.js';

const node = { cpus: 1, memoryBytes: 1, usedCpus: 0, usedMemoryBytes: 0 };
const report = { sinceIndex: 0, node, otherGuests: 0, services: [], obstacles: [] };

t.test('what an older agent does not report stays unknown', async (t) => {
  t.strictSame(reportedDetails(report), {});
});

t.test('storage and networks are ok only with evidence', async (t) => {
  const [place, bridge] = [
    { place: '/vms', silentS: 0, error: null, sids: [] },
    { bridge: 'br0', downS: 0, sids: [] },
  ];
  const supplies: HealthReport = {
    storage: [{ ...place, isRead: true }, place, { ...place, silentS: 25, isRead: true }],
    bridges: [0, null, 40].map((deafS) => ({ ...bridge, deafS })),
  };
  const { storage, networks } = reportedDetails({ ...report, supplies });
  for (const parts of [storage, networks]) {
    t.same(
      parts?.map(({ state }) => state),
      ['ok', 'unknown', 'failed'],
    );
  }
});
