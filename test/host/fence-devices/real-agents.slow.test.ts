import { existsSync, readdirSync } from 'node:fs';
import t from 'tap';
import { IpmiSimulator, ipmiSimulator } from '../../../scripts/labs/bmcs/ipmi-simulator.js';
import { PduMock, pduModels } from '../../../scripts/labs/bmcs/pdu-mock.js';
import { machineUri, RedfishMock } from '../../../scripts/labs/bmcs/redfish-mock.js';
import { withDefaults } from '../../../src/host/fence-devices/agents.js';
import { HostFenceDevices } from '../../../src/host/fence-devices/host-fence-devices.js';
import type { PowerAction } from '../../../src/ports/fence-devices.js';
import { FakeFenceAgents } from '../../fixtures/drivers/fake-fence-agents.js';

/** Debian's fence agents, with BMCs that exist only on 127.0.0.1. */
const devices = new HostFenceDevices();
/** A call takes less than a second. */
const limitMs = 60_000;

const needs = (...files: string[]) => {
  const missing = files.filter((file) => !existsSync(file));
  return { skip: missing.length > 0 && `${missing.join(' and ')} missing: run 'scripts/setup --tests'` };
};

t.test('fence_ipmilan', needs('/usr/sbin/fence_ipmilan', '/usr/bin/ipmitool', ipmiSimulator), async (t) => {
  const password = "it's#s3cret";
  const bmc = await IpmiSimulator.start(password);
  t.teardown(() => bmc.stop());
  const agent = 'fence_ipmilan';
  const given = { ip: '127.0.0.1', ipport: String(bmc.port), username: 'holdfast', password, cipher: '3' };
  const parameters = withDefaults(agent, given);
  const ask = (action: PowerAction, more: Record<string, string> = {}) =>
    devices.run({ agent, parameters: { ...parameters, ...more } }, action, limitMs);
  t.same(await devices.checkDevice(agent, parameters), []);
  for (const action of ['off', 'off', 'on', 'on'] as const) {
    const wasOn = bmc.power === 'on';
    const answer = await devices.run({ agent, parameters, readsFirst: true }, action, limitMs);
    t.same(answer, { power: action, ...(wasOn && { wasOn }) });
    t.equal(bmc.power, action);
    t.same(await ask('status'), { power: action });
  }
  t.match(await ask('status', { password: 'wrong' }), { problem: /^rejects the password: / });
  t.match(await ask('off', { username: 'nobody' }), { problem: /^rejects the user name or the password: / });
  t.match(await ask('status', { cipher: '17' }), { problem: /^does not support the cipher suite: / });
  t.match(await ask('off', { help: '1', version: '1' }), { power: 'off' }, 'what would prevent it is left out');
  t.equal(bmc.power, 'off');
});

/** Returns a program that records its arguments and those of its parent, and then runs the real one. */
const recording = (fake: FakeFenceAgents, name: string) =>
  fake.program(name, `cat /proc/$$/cmdline /proc/$PPID/cmdline >>"$HERE/args"; exec /usr/bin/${name} "$@"`);

t.test(
  'the password of a BMC is in no argument list',
  needs('/usr/sbin/fence_ipmilan', '/usr/bin/ipmitool', ipmiSimulator),
  async (t) => {
    const password = "s3cret'$HOME#";
    const [fake, bmc] = [new FakeFenceAgents(), await IpmiSimulator.start(password)];
    t.teardown(() => Promise.all([fake.remove(), bmc.stop()]));
    const login = {
      ip: '127.0.0.1',
      ipport: String(bmc.port),
      username: 'holdfast',
      ipmitool_path: recording(fake, 'ipmitool'),
    };
    const ask = (more: Record<string, string>) =>
      devices.run(
        { agent: 'fence_ipmilan', parameters: { ...login, lanplus: '1', cipher: '3', ...more } },
        'status',
        limitMs,
      );
    const script = fake.program('password', `cat <<'END'\n${password}\nEND`);
    for (const secret of [
      { password },
      { passwd: password },
      { password_script: script },
      { password, lanplus: '0' },
    ]) {
      t.same(await ask(secret), { power: 'on' }, Object.keys(secret).join());
    }
    t.match(fake.read('args'), 'chassis');
    t.notMatch(fake.read('args'), 's3cret');
    t.match(await ask({ password_script: 'exit 1' }), { problem: /its password_script prints no password/ });
  },
);

t.test(
  'the community of a PDU is in no argument list',
  needs('/usr/sbin/fence_apc_snmp', '/usr/bin/snmpget'),
  async (t) => {
    const community = ` s3cret "it's" \\ #$HOME `;
    const [fake, pdu] = [new FakeFenceAgents(), new PduMock(pduModels.rack, community)];
    process.env.RUNTIME_DIRECTORY = fake.directory;
    t.teardown(() => {
      delete process.env.RUNTIME_DIRECTORY;
      fake.remove();
      pdu.close();
    });
    const paths = Object.fromEntries(
      ['snmpget', 'snmpset', 'snmpwalk'].map((name) => [`${name}_path`, recording(fake, name)]),
    );
    const parameters = { ip: '127.0.0.1', ipport: await pdu.listen(), plug: '3', community, ...paths };
    t.same(await devices.run({ agent: 'fence_apc_snmp', parameters }, 'off', limitMs), { power: 'off' });
    t.match(fake.read('args'), 'snmpset');
    t.notMatch(fake.read('args'), 's3cret');
    t.same(
      readdirSync(fake.directory).sort(),
      ['args', 'ipmitool', 'snmpget', 'snmpset', 'snmpwalk'],
      'no file is left',
    );
    pdu.isStuck = true;
    const hasty = { agent: 'fence_apc_snmp', parameters: { ...parameters, power_timeout: '1' } };
    t.match(await devices.run(hasty, 'on', limitMs), { problem: /too slow, .* within 1 s: unset power_timeout$/ });
  },
);

t.test('a slow BMC, and one that loses its link', needs('/usr/sbin/fence_redfish'), async (t) => {
  const powerOff = async (behaviour: Partial<RedfishMock>, withinMs: number) => {
    const bmc = Object.assign(new RedfishMock('secret'), behaviour);
    const parameters = {
      ip: '127.0.0.1',
      ipport: await bmc.listen(),
      username: 'holdfast',
      password: 'secret',
      ssl_insecure: '1',
    };
    return devices.run({ agent: 'fence_redfish', parameters }, 'off', withinMs).finally(() => bmc.close());
  };
  const [slow, tooSlow, lost] = await Promise.all([
    powerOff({ delayMs: 30_000 }, limitMs),
    powerOff({ delayMs: 600_000 }, 20_000),
    powerOff({ losesLink: true }, limitMs),
  ]);
  t.same(slow, { power: 'off' });
  t.match(tooSlow, { problem: /^answers, but is too slow, .* within 20 s: / });
  t.match(lost, { problem: /^stopped answering before it confirmed the new power state: / });
});

t.test('fence_redfish', needs('/usr/sbin/fence_redfish'), async (t) => {
  const bmc = new RedfishMock('s3cret word');
  const ipport = await bmc.listen();
  t.teardown(() => bmc.close());
  const agent = 'fence_redfish';
  const given = { ip: '127.0.0.1', ipport, username: 'holdfast', password: 's3cret word', systems_uri: machineUri };
  const ask = (action: PowerAction, more: Record<string, string> = {}, withinMs = limitMs) =>
    devices.run({ agent, parameters: { ...given, ssl_insecure: '1', ...more } }, action, withinMs);
  t.same(await devices.checkDevice(agent, given), []);
  for (const action of ['off', 'on'] as const) {
    t.same(await ask(action), { power: action });
    t.equal(bmc.power?.toLowerCase(), action);
    t.same(await ask('status'), { power: action });
  }
  t.match(await ask('status', { ssl_insecure: '0' }), {
    problem: /^has a certificate that this node does not trust: /,
  });
  t.match(await ask('status', { password: 'wrong' }), { problem: /^rejects the user name or the password: / });
  t.match(await ask('status', { systems_uri: `${machineUri}7` }), { problem: /^does not know this system: / });
  bmc.isReadOnly = true;
  t.match(await ask('off', { power_timeout: '1' }), { problem: /^does not permit its user to do that: / });
  t.equal(bmc.power, 'On');
  bmc.isSilent = true;
  const startMs = performance.now();
  t.match(await ask('status', {}, 3_000), { problem: /^did not answer within 3 s: / });
  // By itself, the agent would never exit. A timer on a busy host may be late.
  t.ok(performance.now() - startMs < 30_000);
});

t.test('fence_redfish with a state that is neither on nor off', needs('/usr/sbin/fence_redfish'), async (t) => {
  const bmc = new RedfishMock('secret');
  const ipport = await bmc.listen();
  t.teardown(() => bmc.close());
  const login = { ip: '127.0.0.1', ipport, username: 'holdfast', password: 'secret', ssl_insecure: '1' };
  const ask = (action: PowerAction) => devices.run({ agent: 'fence_redfish', parameters: login }, action, limitMs);
  for (const state of ['PoweringOff', 'Unknown', null]) {
    bmc.power = state;
    t.notSame(await ask('status'), { power: 'off' }, `${state} is not off`);
    t.hasProp(await ask('on'), 'problem', `${state} is not on`);
  }
});

for (const [name, model] of Object.entries(pduModels)) {
  t.test(`fence_apc_snmp with the model ${name}`, needs('/usr/sbin/fence_apc_snmp', '/usr/bin/snmpget'), async (t) => {
    const pdu = new PduMock(model, 'private');
    const parameters = { ip: '127.0.0.1', ipport: await pdu.listen(), plug: '3' };
    t.teardown(() => pdu.close());
    const ask = (action: PowerAction) => devices.run({ agent: 'fence_apc_snmp', parameters }, action, limitMs);
    t.same(await devices.checkDevice('fence_apc_snmp', parameters), []);
    for (const action of ['off', 'on'] as const) {
      t.same(await ask(action), { power: action });
      t.equal(pdu.state, model[action]);
      t.same(await ask('status'), { power: action });
    }
    pdu.isStuck = true;
    // 4 is "unknown" for APC, and 0 for Tripp Lite.
    for (const [state, action] of [
      [4, 'off'],
      [0, 'status'],
      [12, 'off'],
      [4, 'on'],
    ] as const) {
      pdu.state = state;
      t.match(
        await ask(action),
        { problem: /^reports a power state that is neither on nor off: / },
        `${action} ${state}`,
      );
    }
  });
}

t.test('all names of fence_ipmilan', needs('/usr/sbin/fence_ipmilan', '/usr/bin/ipmitool'), async (t) => {
  for (const name of ['ipmilan', 'ipmilanplus', 'idrac', 'ilo3', 'ilo4', 'ilo5', 'imm']) {
    const given = { ip: '127.0.0.1', username: 'holdfast', password: 'secret' };
    t.same(await devices.checkDevice(`fence_${name}`, withDefaults(`fence_${name}`, given)), [], name);
  }
});
