/** The user behind Cockpit's privileged bridge is found through the name of its unit, and only if that can be trusted. */

import t from 'tap';
import { cockpitLoginOf } from '../../src/api/cockpit-login.js';

const stat = (start: number): string => `1 (a) b 7) S ${'0 '.repeat(18)}${start} 0 0\n`;
const unit = 'cockpit-superuser-40.service';
const usual = {
  '50/cgroup': `0::/system.slice/${unit}\n`,
  '50/stat': stat(2_000),
  '40/stat': stat(900),
  '40/loginuid': '1000',
};

function loginWith(changes: Readonly<Record<string, string | null>>, uid = 0): number | null {
  const files: Readonly<Record<string, string | null>> = { ...usual, ...changes };
  return cockpitLoginOf({ pid: 50, uid, gid: uid }, (pid, name) => files[`${pid}/${name}`] ?? null);
}

t.test('the login is that of the bridge which has asked for the unit', async (t) => {
  t.equal(loginWith({}), 1_000);
  t.equal(loginWith({ '50/cgroup': `2:cpu:/\n1:name=systemd:/system.slice/${unit}\n` }), 1_000, 'with cgroup v1');
});

t.test('nobody is named in doubt', async (t) => {
  t.equal(loginWith({}, 1_001), null, 'the client is not root');
  t.equal(loginWith({ '50/cgroup': '0::/system.slice/cron.service\n' }), null, 'another service');
  t.equal(loginWith({ '50/cgroup': `0::/user.slice/a:b:/system.slice/${unit}\n` }), null, "a user's own unit");
  t.equal(loginWith({ '40/stat': stat(10_000) }), null, 'the pid has been reused');
  t.equal(loginWith({ '40/stat': null }), null, 'the bridge has ended');
  t.equal(loginWith({ '40/loginuid': '4294967295' }), null, 'it belongs to no login');
  t.equal(cockpitLoginOf({ pid: process.pid, uid: 0, gid: 0 }), null, 'this process');
});
