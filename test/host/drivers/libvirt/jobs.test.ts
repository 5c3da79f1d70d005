import t from 'tap';
import { JobBlockers } from '../../../../src/host/drivers/libvirt/jobs.js';

t.test('a job that lasts is reported with its age, and the next one begins anew', async (t) => {
  const jobs = new JobBlockers();
  const listAt = (minutes: number, job: string | null = 'a backup') => {
    jobs.note('vm:web', job, 'web', minutes * 60_000);
    return jobs.list(() => true);
  };
  t.equal(listAt(100), listAt(109), 'the report does not change in between');
  t.match(listAt(145), [{ reason: 'a backup of it has been running for over 40 minutes' }]);
  t.same(listAt(146, null), []);
  t.match(listAt(147), [{ reason: 'a backup of it is running' }]);
});
