/** Finding a task that has stopped a guest in Proxmox VE's task lists. */

import t from 'tap';
import { stoppingTask } from '../../../src/proxmox/drivers/tasks.js';
import { directory } from '../../fixtures/proxmox/pve-directory.js';

t.test('it counts while it is in progress, or if it has ended since the guest was seen', async (t) => {
  const { path, write } = directory(t);
  const seenMs = 0x6b000010 * 1_000 + 500;
  const lists = [path('active'), path('index')];
  t.notOk(await stoppingTask('vm:100', seenMs, lists), 'the lists may be missing');
  for (const [list, task, end, sid, expected] of [
    ['active', 'qmreboot:100', '0', 'vm:100', true],
    ['active', 'vzreboot:100', '0', 'ct:100', true],
    ['active', 'qmreboot:100', '1 6B000010 OK', 'vm:100', true],
    ['active', 'qmreboot:100', '1 6B00000F OK', 'vm:100', false],
    ['active', 'qmrollback:100', '0', 'vm:100', true],
    ['index', 'vzrestore:100', '6B000011 OK', 'ct:100', true],
    ['active', 'qmsnapshot:100', '0', 'vm:100', false],
    ['active', 'qmreboot:1000', '0', 'vm:100', false],
    ['active', 'qmshutdown:100', '0', 'vm:100', false],
    ['index', 'qmreboot:100', '6B000011 OK', 'vm:100', true],
    ['index', 'qmreboot:100', '6B000001 OK', 'vm:100', false],
  ] as const) {
    write(list, `UPID:node1:00001234:00ABCDEF:6B000000:${task}:root@pam!token: ${end}\n`);
    t.equal((await stoppingTask(sid, seenMs, lists)) !== null, expected, `${list}: ${task} ${end}`);
    write(list, '');
  }
});
