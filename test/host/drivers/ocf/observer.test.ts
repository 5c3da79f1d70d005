/** How the daemon of a resource agent is found. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { HostInspector } from '../../../../src/host/drivers/footprints/host-inspector.js';
import { parseMetaData } from '../../../../src/host/drivers/ocf/metadata.js';
import { OcfObserver } from '../../../../src/host/drivers/ocf/observer.js';
import { runChild } from '../../../../src/host/os/process.js';

/** Starts a daemon whose child writes to a new directory. Nothing below /tmp is data. */
async function start(t: Test, parameterNames: readonly string[]) {
  const top = realpathSync(mkdtempSync(join(homedir(), 'holdfast-test-')));
  const daemon = spawn('sh', ['-c', '(exec 3>"$0/table"; echo; read _); :', top], { cwd: '/' });
  t.teardown(() => {
    daemon.stdin.end();
    rmSync(top, { recursive: true });
  });
  await once(daemon.stdout, 'data');
  const declared = parameterNames.map((name) => `<parameter name="${name}"><content type="string"/></parameter>`);
  const metaData = parseMetaData(
    `<resource-agent name="db"><parameters>${declared.join('')}</parameters><actions/></resource-agent>`,
  );
  const observer = new OcfObserver(
    new HostInspector(runChild),
    { metaDataOf: async () => metaData, isRunning: () => true },
    top,
  );
  const observe = (parameters = {}, agent = 'ocf:test:db') =>
    observer.observe({ sid: 'ocf:db', agent, parameters }, 'urgent');
  return { top, pid: String(daemon.pid), observe };
}

t.test('it is in the control group of its start, and not in that of another resource', async (t) => {
  const { top, pid, observe } = await start(t, []);
  const leaveIn = (name: string) => {
    mkdirSync(join(top, name));
    writeFileSync(join(top, name, 'cgroup.procs'), readFileSync(`/proc/${pid}/task/${pid}/children`));
  };
  leaveIn('holdfast:ocf:db2:1-1.service');
  t.same((await observe())?.data, []);
  leaveIn('holdfast:ocf:db:1-2.service');
  t.same((await observe())?.data, [top]);
});

t.test('one that was adopted is found by its pid file, and is unknown without that', async (t) => {
  const { top, pid, observe } = await start(t, ['pidfile']);
  const pidfile = join(top, 'db.pid');
  t.match(await observe({ pidfile }), { unknown: /no pid file/ });
  writeFileSync(pidfile, `${pid}\n`);
  t.match(await observe({ pidfile }), { data: [top], unknown: undefined });
});

t.test('a data directory among its parameters counts without any process', async (t) => {
  const { observe } = await start(t, ['pgdata']);
  t.same((await observe({ pgdata: '/srv/db/' }))?.data, ['/srv/db']);
  t.match(await observe({}, 'ocf:heartbeat:docker'), { unknown: /outside its own processes/ });
});
