import { rootCertificates } from 'node:tls';
import t, { type Test } from 'tap';
import { ProxmoxSite } from '../../../src/cli/fence-devices/proxmox-site.js';
import { HostFenceDevices } from '../../../src/host/fence-devices/host-fence-devices.js';
import type { PowerAction } from '../../../src/ports/fence-devices.js';
import { type Guest, ProxmoxVeApi, token } from '../../fixtures/host/proxmox-ve-api.js';

const uuid = '3b0f5c1e-7a42-4c8d-9e10-2f6a8d4b7c01';
const devices = new HostFenceDevices();
const hibernated = { qmpstatus: null, lock: 'suspended', vmstate: 'local:103/vm-103-state-suspend.raw' };

async function cluster(t: Test, state: Partial<Guest> = {}) {
  const api = await ProxmoxVeApi.start(t);
  const guest: Guest = { node: 'pve2', uuid: uuid.toUpperCase(), qmpstatus: 'running', ...state };
  api.guests.set(103, guest);
  const access = { ipport: String(api.port), ...token, fingerprint: api.fingerprint };
  const ask = (action: PowerAction, changes: Record<string, string | undefined> = {}, limitMs = 20_000) => {
    const parameters = JSON.parse(JSON.stringify({ ip: '127.0.0.1', vmid: '103', uuid, ...access, ...changes }));
    return devices.run({ agent: 'proxmox-ve', parameters }, action, limitMs);
  };
  return { api, guest, ask, access };
}

t.test('only a VM with neither a process nor a saved state is off', async (t) => {
  const { guest, ask } = await cluster(t);
  const rows: [Partial<Guest>, string][] = [
    [{}, 'on'],
    [{ lock: 'backup' }, 'on'],
    ...['paused', 'suspended', 'prelaunch', 'io-error', 'save-vm'].map((qmpstatus): [Partial<Guest>, string] => [
      { qmpstatus },
      'suspended',
    ]),
    [{ isFrozen: true }, 'suspended'],
    [hibernated, 'suspended'],
    // After `qm unlock`, a start still resumes it.
    [{ ...hibernated, lock: undefined }, 'suspended'],
    [{ qmpstatus: null, lock: 'suspending' }, 'suspended'],
    [{ qmpstatus: null, lock: 'rollback' }, 'suspended'],
    [{ qmpstatus: null }, 'off'],
    [{ qmpstatus: null, lock: 'snapshot-delete' }, 'off'],
  ];
  for (const [state, power] of rows) {
    Object.assign(guest, { qmpstatus: 'running', isFrozen: false, lock: undefined, vmstate: undefined }, state);
    t.strictSame(await ask('status'), { power, host: 'pve2' }, JSON.stringify(state));
  }
});

t.test('a power-off leaves nothing to resume', { jobs: 4 }, async (t) => {
  for (const state of [{}, { qmpstatus: 'paused' }, hibernated, { isManaged: true }]) {
    t.test(JSON.stringify(state), async (t) => {
      const { api, guest, ask } = await cluster(t, state);
      t.match(await ask('off'), { power: 'off' });
      t.match(guest, { qmpstatus: null, lock: undefined, vmstate: undefined });
      t.match(await ask('on'), { power: 'on' });
      t.strictSame(api.resumed, []);
      t.equal(api.requests.filter((line) => line.startsWith('POST')).length, 2, 'each command is sent once');
    });
  }
});

t.test('a VM that is hibernated while it is being powered off', async (t) => {
  const { api, guest, ask } = await cluster(t, { qmpstatus: 'paused' });
  api.onRequest = (line) => void (line.endsWith('status/stop') && Object.assign(guest, hibernated));
  t.match(await ask('off'), { power: 'off' });
  t.equal(guest.vmstate, undefined);
});

t.test('a suspended VM is never started', async (t) => {
  const { api, guest, ask } = await cluster(t, hibernated);
  t.match(await ask('on'), { power: 'suspended' });
  Object.assign(guest, { qmpstatus: 'paused', lock: 'backup', vmstate: undefined });
  t.match(await ask('on'), { power: 'suspended' });
  t.strictSame(api.resumed, []);
});

t.test('a refusal names its cause and its remedy', async (t) => {
  const { api, guest, ask } = await cluster(t, { qmpstatus: 'paused', lock: 'backup' });
  t.strictSame(await ask('off'), {
    problem: "refuses to power off VM 103 (VM is locked (backup)): wait for that job, or run 'qm unlock 103' on pve2",
  });
  Object.assign(guest, hibernated);
  api.privileges.delete('Datastore.AllocateSpace');
  t.match(await ask('off'), { problem: /^refuses to discard the saved state of VM 103 .*Datastore.AllocateSpace/ });
  api.privileges.delete('VM.Config.Disk');
  t.match(await ask('off'), { problem: /^does not permit that .*VM.Config.Disk/ });
  t.match(await ask('status'), { power: 'suspended' });
});

t.test('a VM is followed to its host, and no other is taken for it', async (t) => {
  const { api, guest, ask } = await cluster(t, { qmpstatus: null });
  guest.node = 'pve3';
  t.strictSame(await ask('status'), { power: 'off', host: 'pve3' });
  api.deadNodes.add('pve3');
  t.match(await ask('status'), { problem: /595 No route to host/ });
  Object.assign(guest, { node: 'pve1', qmpstatus: 'running', uuid: uuid.replace('3b', '4c') });
  t.match(await ask('off'), { problem: /^finds another UUID in VM 103/ });
  t.equal(guest.qmpstatus, 'running');
  api.privileges.delete('VM.Audit');
  t.match(await ask('status'), { problem: /^does not list VM 103/ });
});

t.test('only a host with quorum knows that a VM is off', async (t) => {
  const { api, guest, ask } = await cluster(t);
  const old: Guest = { ...guest, node: 'pve1', qmpstatus: null };
  api.stale = { node: 'pve1', guests: new Map([[103, old]]) };
  const [alone, both] = [{ ip: 'localhost' }, { ip: 'localhost,127.0.0.1' }];
  for (const privilege of ['VM.Audit', 'Sys.Audit']) {
    api.privileges.add(privilege);
    guest.qmpstatus = 'running';
    for (const action of ['status', 'off', 'on'] as const)
      t.match(await ask(action, alone), { problem: /localhost shows no quorum/ }, action);
    t.strictSame(await ask('status', both), { power: 'on', host: 'pve2' });
    t.strictSame(await ask('off', both), { power: 'off', host: 'pve2' });
    t.equal(guest.qmpstatus, null);
  }
  api.deadNodes.add('pve3');
  t.match(await ask('status'), { power: 'off' }, 'a minority may have the quorum');
  api.privileges.delete('Sys.Audit');
  t.match(await ask('status'), { problem: /Sys.Audit/ }, 'but has to show it');
  old.qmpstatus = 'paused';
  t.strictSame(await ask('off', alone), { power: 'off', host: 'pve1' }, 'a process that was ended is proof');
});

t.test("Proxmox VE's HA manager gets no command that would put it into the state error", async (t) => {
  const { api, guest, ask } = await cluster(t, { isManaged: true, lock: 'backup' });
  t.match(await ask('off', {}, 5_000), { problem: /VM is locked \(backup\)/ });
  guest.qmpstatus = null;
  t.match(await ask('on', {}, 5_000), { problem: /VM is locked \(backup\)/ });
  Object.assign(guest, { lock: undefined, qmpstatus: 'paused', hasHaError: true });
  t.match(await ask('status'), { power: 'suspended', flaw: /HA state is error/ });
  t.match(await ask('off'), { problem: /HA state is error/ });
  t.notOk(api.requests.some((line) => line.startsWith('POST')));
});

t.test('a host that answers is not blamed for a stop that never happens', async (t) => {
  const { api, ask } = await cluster(t, { isManaged: true, isHaStuck: true });
  const endMs = performance.now() + 4_000;
  // The limit cuts a request off.
  api.onRequest = () => (performance.now() > endMs - 1_000 ? new Promise(() => undefined) : undefined);
  t.match(await ask('off', {}, 4_000), { problem: /^answers, but did not finish in time/ });
});

t.test('all certificates of a bundle count, and no other text', async (t) => {
  const { api, ask, access } = await cluster(t);
  const certificate = `Certificate:\n  Data:\n${rootCertificates[0]}\nsubject=pve1\n${api.certificate}`;
  t.match(await ask('status', { fingerprint: undefined, certificate }), { power: 'on' });
  const typed = { ip: '127.0.0.1', vmid: '103', uuid, ...access, certificate };
  t.notMatch(
    (await devices.examine({ agent: 'proxmox-ve', parameters: typed })).parameters.certificate,
    /Data:|subject=/,
  );
  t.match(await ask('status', { certificate: certificate.slice(0, -90) }), { problem: /value of certificate/ });
});

t.test('the token goes only to a verified certificate', async (t) => {
  const { api, ask } = await cluster(t);
  const other = api.fingerprint.replace(/^../, (first) => (first === '00' ? '11' : '00'));
  for (const changes of [{ fingerprint: undefined }, { fingerprint: other }])
    t.match(await ask('status', changes), { problem: `set fingerprint=${api.fingerprint}` });
  const byCa = { fingerprint: undefined, certificate: api.certificate };
  t.match(await ask('status', { ...byCa, ip: 'localhost' }), { problem: /untrusted certificate/ }, 'another name');
  t.strictSame(api.requests, []);
  t.match(await ask('status', byCa), { power: 'on' });
  t.match(await ask('status', { fingerprint: `${other},${api.fingerprint.toLowerCase()}` }), { power: 'on' });
  t.strictSame(await ask('status', { password: 'wrong' }), {
    problem: 'rejects the API token: correct username and password',
  });
});

t.test('the next host is asked if one is down, and nothing is sent after the limit', async (t) => {
  const { api, ask } = await cluster(t);
  t.match(await ask('status', { ip: '127.0.0.2,127.0.0.1' }), { power: 'on' });
  t.match(await ask('status', { ip: '127.0.0.2' }), { problem: /^cannot connect to 127.0.0.2 \(ECONNREFUSED\)/ });
  const before = api.requests.length;
  api.onRequest = () => (api.requests.length === before + 1 ? new Promise(() => undefined) : undefined);
  t.match(await ask('status', { ip: 'localhost,127.0.0.1' }, 4_000), { power: 'on' }, 'the first one hangs');
  const slow = new Promise<void>((resolve) => setTimeout(resolve, 1_200));
  api.onRequest = () => slow;
  t.ok('problem' in (await ask('off', {}, 600)));
  await slow;
  await new Promise((resolve) => setTimeout(resolve, 300));
  t.notOk(api.requests.some((line) => line.startsWith('POST')));
});

t.test('a scan finds each VM by its UUID, and its parameters work', async (t) => {
  const { api, access } = await cluster(t);
  const [twice, absent] = [uuid.replace('3b', '5d'), uuid.replace('3b', '6e')];
  api.guests.set(100, { node: 'pve1', type: 'lxc', uuid, qmpstatus: 'running' });
  api.guests.set(101, { node: 'pve3', uuid: absent, qmpstatus: 'running' });
  for (const vmid of [104, 105]) api.guests.set(vmid, { node: 'pve1', uuid: twice, qmpstatus: 'running' });
  api.deadNodes.add('pve3');
  const site = new ProxmoxSite('127.0.0.1', access);
  const found = await site.find([uuid, twice, absent]);
  t.strictSame(found.get(uuid), { name: '103', host: 'pve2' });
  t.match(found.get(twice), { problem: /both have its UUID/ });
  t.notOk(found.has(absent));
  const { parameters } = await devices.examine({
    agent: 'proxmox-ve',
    parameters: (await site.admit([uuid])).get(uuid) ?? {},
  });
  t.match(await devices.run({ agent: 'proxmox-ve', parameters }, 'status', 20_000), { power: 'on' });
});

t.test('bad parameters are refused without their values', async (t) => {
  const good = { ip: '192.0.2.21', vmid: '103', uuid, ...token };
  const bad = {
    ip: '-x',
    ipport: '70000',
    vmid: '1/../2',
    uuid: 'node3',
    username: 'root@pam',
    password: 'a\r\nb',
    fingerprint: 'AB',
    certificate: 'x',
  };
  for (const [name, value] of Object.entries(bad)) {
    const refused = devices.examine({ agent: 'proxmox-ve', parameters: { ...good, [name]: value } });
    await t.rejects(refused, { code: 'HF_AGENT', message: `proxmox-ve does not accept the value of ${name}: give ` });
  }
  await t.rejects(devices.examine({ agent: 'proxmox-ve', parameters: { ...good, vmd: '1' } }), {
    message: /did you mean vmid/,
  });
  await t.rejects(devices.examine({ agent: 'fence_pve', parameters: {} }), { message: /hibernated.*--proxmox-ve/ });
});
