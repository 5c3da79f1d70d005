/** The search for running copies never runs beside another operation on the same resource. */

import t from 'tap';
import { CopySearch } from '../../src/agent/copies.js';
import type { ResourceDriver } from '../../src/ports/resource-driver.js';
import { checkingDrivers } from '../fixtures/configuration.js';

t.test('simultaneous questions share one probe, and a managed resource is left to the LRM', async (t) => {
  const probed: string[] = [];
  const run: ResourceDriver['run'] = async (_operation, { sid }) => {
    probed.push(sid);
    return { outcome: 'running', detail: '', durationMs: 1 };
  };
  const drivers = new Map(checkingDrivers.map((driver) => [driver.type, { ...driver, run }]));
  const clock = { bootMs: () => 0, wallMs: () => 0, after: () => () => undefined };
  const search = new CopySearch(drivers, clock, (sid) => sid === 'ocf:managed');
  const ask = (sid: string, parameters = {}) => search.find([{ sid, agent: 'Dummy', parameters }]);
  const replies = await Promise.all([ask('ocf:a'), ask('ocf:a'), ask('ocf:a', { ip: '1' }), ask('ocf:managed')]);
  const found = [{ about: 'ocf:a', problem: null, copy: 'running' }];
  t.strictSame(replies, [found, found, [], []]);
  t.strictSame(probed, ['ocf:a']);
});
