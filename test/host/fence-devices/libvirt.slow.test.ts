import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import t, { type Test } from 'tap';
import { LibvirtSite } from '../../../src/cli/fence-devices/libvirt-site.js';
import { HostFenceDevices } from '../../../src/host/fence-devices/host-fence-devices.js';
import { keyRestrictions, virsh } from '../../../src/host/fence-devices/hypervisors/libvirt.js';
import type { PowerAction } from '../../../src/ports/fence-devices.js';
import { hostKey, LibvirtHosts } from '../../fixtures/host/libvirt-hosts.js';

const uuid = '3b0f5c1e-7a42-4c8d-9e10-2f6a8d4b7c01';
const [a, b] = ['192.0.2.21', '192.0.2.22'];

/** The VM runs on the first host, and a scan has set its device up. */
async function scanned(t: Test, ...names: string[]) {
  const hosts = new LibvirtHosts(t, ...names);
  hosts.setState(a, uuid, 'running');
  const site = new LibvirtSite(names.join(','), {}, hosts.login);
  await site.find([uuid]);
  const devices = new HostFenceDevices({ ssh: hosts.ssh });
  const { parameters } = await devices.examine({
    agent: 'libvirt',
    parameters: (await site.admit([uuid])).get(uuid) ?? {},
  });
  const ask = (action: PowerAction, changes = {}, limitMs = 30_000) =>
    devices.run({ agent: 'libvirt', parameters: { ...parameters, ...changes } }, action, limitMs);
  return { hosts, ask, parameters, devices };
}

t.test('only a VM that is shut off without a managed save is off', async (t) => {
  const { hosts, ask } = await scanned(t, a);
  const powers = {
    running: 'on',
    'in shutdown': 'on',
    paused: 'suspended',
    pmsuspended: 'suspended',
    crashed: 'suspended',
    saved: 'suspended',
    'shut off': 'off',
  };
  for (const [state, power] of Object.entries(powers)) {
    hosts.setState(a, uuid, state);
    t.strictSame(await ask('status'), { power, host: a }, state);
  }
  hosts.setState(a, uuid, 'no state');
  t.match(await ask('status'), { problem: /^does not understand/ });
});

t.test('a power-off leaves nothing to resume, and a suspended VM is never started', async (t) => {
  const { hosts, ask } = await scanned(t, a);
  for (const state of ['paused', 'saved']) {
    hosts.setState(a, uuid, state);
    t.match(await ask('on'), { power: 'suspended' }, state);
    t.match(await ask('off'), { power: 'off' });
    t.equal(hosts.read(a, `saved-${uuid}`), null);
    t.match(await ask('on'), { power: 'on' });
  }
  hosts.write(a, 'before-destroy', 'state="shut off"; echo "$state" >vms/$vm; touch saved-$vm');
  t.match(await ask('off'), { power: 'off' }, 'the save ends just before the power-off');
  hosts.write(a, 'before-start', 'touch saved-$vm');
  t.match(await ask('on'), { power: 'on' }, 'another one ends just before the start');
  t.equal(hosts.read(a, 'resumed'), null);
});

t.test('no failure reads as off', async (t) => {
  const { hosts, ask } = await scanned(t, a);
  hosts.write(a, 'before-destroy', 'echo "error: Failed to terminate process 7 with SIGKILL" >&2; exit 1');
  t.match(await ask('off'), { problem: /^refuses to power the VM off \(error: Failed to terminate/ });
  hosts.write(a, 'before-destroy', 'exit 0');
  t.ok('problem' in (await ask('off', {}, 1_500)), 'a command without an effect');
  t.match(await ask('off', { known_hosts: hostKey.replace('Host', 'Evil') }), {
    problem: /Host key verification failed/,
  });
  t.match(
    await ask('off', { uuid: uuid.replace('3b', '4c') }),
    { problem: /^does not understand/ },
    "another VM's key",
  );
  hosts.write(a, 'broken');
  t.match(await ask('off'), { problem: /^cannot ask libvirt on 192.0.2.21 \(error: failed to connect/ });
  hosts.write(a, 'broken', null);
  hosts.write(a, `vms/${uuid}`, null);
  t.match(await ask('off'), { problem: /^finds no VM with its UUID/ });
  hosts.write(a, 'down');
  t.match(await ask('off'), { problem: /^cannot log in to 192.0.2.21 .*No route to host/ });
});

t.test('a VM that migrates is off only if all hosts say so', async (t) => {
  const { hosts, ask, parameters } = await scanned(t, a, b);
  t.strictSame(await ask('status'), { power: 'on', host: a });
  hosts.setState(a, uuid, 'shut off');
  hosts.setState(b, uuid, 'running');
  t.strictSame(await ask('status'), { power: 'on', host: b });
  hosts.write(b, 'down');
  t.match(await ask('off'), { problem: /^cannot log in to 192.0.2.22/ }, 'the old definition proves nothing');
  hosts.write(b, 'down', null);
  t.strictSame(await ask('off'), { power: 'off', host: b });
  const another = new HostFenceDevices({ ssh: hosts.ssh });
  t.match(await another.run({ agent: 'libvirt', parameters }, 'on', 30_000), { problem: /^finds the VM defined on/ });
  t.strictSame(await ask('on'), { power: 'on', host: b }, 'it starts where it ran');
  t.equal(hosts.read(a, `vms/${uuid}`), 'shut off');
});

t.test('a VM is started only where it was killed, if several hosts know it', async (t) => {
  const { hosts, ask } = await scanned(t, a, b);
  hosts.setState(b, uuid, 'saved');
  t.strictSame(
    [await ask('off'), await ask('on')],
    [
      { power: 'off', host: a },
      { power: 'on', host: a },
    ],
  );
  t.equal(hosts.read(b, `saved-${uuid}`), null, 'the stale state could have been resumed');
  hosts.setState(a, uuid, 'shut off');
  t.match(await ask('on'), { problem: /^finds the VM defined on/ }, 'it may have migrated before it crashed');
});

t.test('a transient VM is reported, is off once it is killed, and never boots from an old definition', async (t) => {
  const { hosts, ask, parameters } = await scanned(t, a, b);
  hosts.write(b, 'transient');
  for (const leftBehind of [null, 'shut off']) {
    hosts.write(a, `vms/${uuid}`, leftBehind);
    hosts.setState(b, uuid, 'paused');
    t.match(await ask('status'), { power: 'suspended', host: b, flaw: /transient on 192.0.2.22/ });
    t.strictSame(await ask('off'), { power: 'off', host: b });
    t.strictSame(await ask('status'), { power: 'off', host: b });
    t.match(await ask('on'), { problem: /^does not find the VM on 192.0.2.22/ });
  }
  const another = new HostFenceDevices({ ssh: hosts.ssh });
  t.match(await another.run({ agent: 'libvirt', parameters }, 'on', 30_000), { problem: /^has not seen/ });
  hosts.setState(b, uuid, 'running');
  await ask('status');
  hosts.write(b, `vms/${uuid}`, null);
  t.match(await ask('on'), { problem: /^does not find the VM on 192.0.2.22/ }, 'it has vanished by itself');
  t.equal(hosts.read(a, `vms/${uuid}`), 'shut off');
});

t.test('another host that hangs or is down does not block the power-off', async (t) => {
  const { hosts, ask } = await scanned(t, a, b);
  hosts.setState(b, uuid, 'shut off');
  hosts.write(b, 'before-dominfo', 'sleep 60');
  t.strictSame(await ask('off'), { power: 'off', host: a });
  hosts.write(b, 'down');
  t.strictSame(
    [await ask('status'), await ask('on')],
    [
      { power: 'off', host: a },
      { power: 'on', host: a },
    ],
  );
});

t.test('the key of a device runs nothing else, and is not left on disk', async (t) => {
  const { hosts, ask } = await scanned(t, a);
  const [, forced = ''] = /command="(.*)"/.exec(keyRestrictions(uuid)) ?? [];
  t.match(hosts.read(a, '.ssh/authorized_keys'), `\n${keyRestrictions(uuid)} ssh-ed25519 `);
  hosts.write(a, 'commands', null);
  for (const command of [`undefine ${uuid}`, 'destroy other', `destroy ${uuid}; ${virsh} list`, `start ${uuid}`]) {
    const env = { HOME: `${hosts.directory}/${a}`, PATH: `${hosts.directory}:${process.env.PATH}` };
    spawnSync('sh', ['-c', forced], { env: { ...env, SSH_ORIGINAL_COMMAND: `${virsh} ${command}` } });
  }
  t.equal(hosts.read(a, 'commands'), null);
  process.env.RUNTIME_DIRECTORY = `${hosts.directory}/${a}/vms`;
  t.teardown(() => delete process.env.RUNTIME_DIRECTORY);
  t.match(await ask('status'), { power: 'on' });
  t.strictSame(readdirSync(process.env.RUNTIME_DIRECTORY), [uuid]);
});

t.test('keys are accepted as people save them', async (t) => {
  const { ask, parameters, devices } = await scanned(t, a);
  const key = `${parameters.private_key}\n`.replaceAll('\n', '\r\n');
  const scan = `# ${a}:22 SSH-2.0-OpenSSH_10.0\n${a} ${hostKey}\n`;
  t.match(await ask('status', { private_key: key, known_hosts: scan, uuid: uuid.toUpperCase() }), { power: 'on' });
  for (const bad of [
    { private_key: hostKey },
    { username: '-oProxyCommand=x' },
    { ip: `${a},` },
    { uuid: `${uuid};id` },
  ])
    await t.rejects(devices.examine({ agent: 'libvirt', parameters: { ...parameters, ...bad } }), { code: 'HF_AGENT' });
});
