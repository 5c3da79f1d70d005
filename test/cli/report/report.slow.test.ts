/** `holdfast report` against a simulated cluster, with a secret wherever one can be set or echoed. */

import { execFileSync } from 'node:child_process';
import { chmodSync, statSync } from 'node:fs';
import t, { type Test } from 'tap';
import { Scrubber } from '../../../src/cli/report/scrubber.js';
import { Configuration } from '../../../src/control/configuration/configuration.js';
import { HoldfastError } from '../../../src/core/errors.js';
import { OcfDriver } from '../../../src/host/drivers/ocf/driver.js';
import { HostFenceDevices } from '../../../src/host/fence-devices/host-fence-devices.js';
import { Attempts } from '../../../src/host/os/attempts.js';
import { runChild } from '../../../src/host/os/process.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { checkingDrivers, everything, planted } from '../../fixtures/configuration.js';
import { FakeFenceAgents } from '../../fixtures/drivers/fake-fence-agents.js';
import { definition, FakeOcfRoot } from '../../fixtures/drivers/fake-ocf-agents.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

const holdfastConf = `# webhook = "https://192.0.2.9/${planted}-comment"
stateDir = "STATE"
[corosync]
stop = ["/usr/bin/stop", "--password", "${planted}-stop"]
start = ["/usr/bin/start", "corosync", "app:${planted}-start@db"]
[notify]
command = ["/usr/bin/page", "--to", "${planted}-confarg"]
webhook = "https://192.0.2.9/${planted}-confhook"
`;
const corosyncConf = `totem {\n  version: 2\n  token: 3000\n  key: ${planted}-key\n}\n`;

/** Starts a cluster on a host with its own configuration files and journal. */
async function start(t: Test) {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const environment = { ...process.env };
  t.teardown(() => {
    process.env = environment;
  });
  chmodSync(cluster.write('journalctl', `#!/bin/sh\ncat ${cluster.write('journal', '')}\n`), 0o755);
  // The doctor must not ask the real host.
  for (const name of ['virsh', 'systemctl', 'timedatectl', 'corosync-cfgtool'])
    chmodSync(cluster.write(name, '#!/bin/sh\nexit 1\n'), 0o755);
  process.env.PATH = `${cluster.directory}:${process.env.PATH}`;
  process.env.COROSYNC_MAIN_CONFIG_FILE = cluster.write('corosync.conf', corosyncConf);
  const conf = (text: string) => ['--config', cluster.write('holdfast.conf', text.replace('STATE', cluster.directory))];
  const unpack = (name: string, pattern = '*'): string =>
    execFileSync('tar', ['-xzOf', cluster.path(name), '--wildcards', `*/${pattern}`], { encoding: 'utf8' });
  return { cluster, conf, unpack };
}

/** Returns what the real adapters make of programs that print their secrets, whole and in parts. */
async function echoes(t: Test, { world }: ServedCluster): Promise<string[]> {
  const [ocf, fence] = [new FakeOcfRoot(), new FakeFenceAgents()];
  t.teardown(() => [ocf, fence].map((each) => each.remove()));
  const driver = new OcfDriver({ ocfRoot: ocf.root, runtimeDirectory: ocf.runtimeDirectory });
  const parts = `grep -o '${planted}-[a-z]*' | tr '\\n' ' '`;
  const found: string[] = [];
  for (const filter of ["tr '\\n' ' '", parts]) {
    ocf.agent('echo', `env | grep ${planted} | ${filter} >&2; exit 6`);
    for (const sid of ['ocf:db', 'ocf:fs']) {
      const resource = definition('echo', { ...world.state.services[sid]?.parameters });
      t.notMatch((await driver.run('start', resource, 20_000)).detail, /\(login\)|hunter2/, 'a start quotes nothing');
      found.push((await driver.precheck(resource, 20_000))?.problem ?? '');
    }
    fence.agent('fence_ipmilan', `env | cat - "$HERE/input" | grep ${planted} | ${filter} >&2; exit 1`);
    for (const device of Object.values(world.state.fenceDevices ?? {}))
      found.push(JSON.stringify(await new HostFenceDevices({ directory: fence.directory }).run(device, 'off', 20_000)));
    const file = ocf.script('probe', `#!/bin/sh\necho "$@" | ${filter}; exit 1\n`);
    const args = ['-x', `${planted}-probe`, `-p${planted}-short`, `https://app:${planted}-login@192.0.2.5/`];
    found.push((await new Attempts(runChild).run('probe', { file, args, environment: {}, timeoutMs: 20_000 })) ?? '');
  }
  return found;
}

t.test('no secret reaches the log or the archive', async (t) => {
  const { cluster, conf, unpack } = await start(t);
  t.match(await cluster.holdfast('apply', cluster.write('c.toml', everything), '--yes'), { exitCode: 0 });
  await cluster.world.runFor(30_000);
  const details = await echoes(t, cluster);
  t.match(details, [/\(login\)/, /\(options\)/, /\(password\)/, /\(argument\)/], 'the programs have printed them');
  cluster.world.setBehaviour('ocf:db', { fault: () => ({ kind: 'fail', detail: details[0] ?? '' }) });
  await cluster.world.runFor(120_000);
  t.match((await cluster.holdfast('status')).stdout, planted, 'root sees the values');
  t.notMatch([...details, ...cluster.log].join('\n'), planted);

  // Other programs log what they like.
  const own = ['marked', 'bmc', 'kg', 'pager', 'url', 'cifs', 'vnc', 'confarg', 'stop', 'start', 'key'];
  const foreign = [
    ...own.map((name) => `agent: cannot use ${planted}-${name}`),
    JSON.stringify({ msg: cluster.world.state.services['ocf:db']?.parameters }),
    `sudo: holdfast fence set node2/3 password=${planted}-former --token ${planted}-option`,
    `sudo: echo holdfast-eNq${planted}Q1hbE9y6AUfUk-x_Q2Z0tW | holdfast cluster join`,
  ];
  cluster.write('journal', `${[...cluster.log.slice(-50), ...foreign].join('\n')}\n`);
  const ended = await cluster.holdfast('report', cluster.path('r.tar.gz'), ...conf(holdfastConf), '--json');
  t.equal(ended.exitCode, 0, ended.stdout);
  t.strictSame(
    `${unpack('r.tar.gz')}${ended.stdout}${ended.stderr}`.match(new RegExp(`.{0,40}${planted}.{0,20}`, 'g')),
    null,
  );
  t.equal(statSync(cluster.path('r.tar.gz')).mode & 0o777, 0o600);
  t.match(unpack('r.tar.gz', 'status.txt'), /^service ocf:db .*\[redacted\]/m);
  t.match(JSON.parse(unpack('r.tar.gz', 'status.json')), { cluster: { quorate: true } });
  t.match(unpack('r.tar.gz', 'configuration.toml'), /password = "\$\{secret:node2\/3\/password\}"/);
  t.match(unpack('r.tar.gz', 'holdfast.conf'), cluster.directory, 'the rest of a valid file stays');
  t.match(unpack('r.tar.gz', 'corosync.conf'), 'token: 3000');
  t.match(unpack('r.tar.gz', 'journal-holdfast.txt'), 'agent: cannot use [redacted]');
  t.match(await cluster.holdfast('report', cluster.path('r.tar.gz')), { exitCode: 1, stderr: /HF_EXISTS/ });
});

t.test('a parameter that is marked as secret is removed even if the export fails', async (t) => {
  const { cluster, conf, unpack } = await start(t);
  await cluster.holdfast('apply', cluster.write('c.toml', everything), '--yes');
  t.capture(Configuration.prototype, 'export', () => Promise.reject(new HoldfastError('HF_BUSY', 'the agent is busy')));
  cluster.write('journal', `agent: cannot use ${planted}-marked\n`);
  t.match(await cluster.holdfast('report', cluster.path('r.tar.gz'), ...conf(holdfastConf)), { stderr: /is busy/ });
  t.equal(unpack('r.tar.gz', 'journal-holdfast.txt'), 'agent: cannot use [redacted]\n');
});

t.test('without the agent it collects the rest, and says what is missing', async (t) => {
  const { cluster, conf, unpack } = await start(t);
  const report = (name: string, text: string) =>
    runHoldfast(['--socket', cluster.path('none'), 'report', cluster.path(name), ...conf(text)]);
  const ended = await report('a.tar.gz', holdfastConf.replace('\nwebhook', '\n[watchdog]\nwebhok'));
  t.match(ended, { exitCode: 0, stderr: /cannot collect the status and the history: cannot reach holdfastd/ });
  t.match(unpack('a.tar.gz', 'missing.txt'), /^configuration.toml: cannot reach holdfastd/m);
  t.match(unpack('a.tar.gz', 'versions.txt'), /^holdfast \d/);
  t.match(await report('b.tar.gz', `webhook = ${planted}`), { stderr: /holdfast.conf is not valid TOML/ });
  t.notMatch(unpack('a.tar.gz') + unpack('b.tar.gz'), planted);
});

t.test('overlapping, short and encoded secrets are removed, and switches stay', async (t) => {
  const scrubber = new Scrubber(['abcdefgh', 'fghijklm', 'pin', 'p@ss word', 'true']);
  t.equal(scrubber.text('abcdefghijklm, pin, ping, true'), '[redacted], [redacted], ping, true');
  t.equal(scrubber.text(`p%40ss%20word ${btoa('p@ss word')}`), '[redacted] [redacted]');
});
