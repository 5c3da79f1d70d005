import t from 'tap';
import { withDefaults } from '../../../src/host/fence-devices/agents.js';
import { HostFenceDevices } from '../../../src/host/fence-devices/host-fence-devices.js';
import { FakeFenceAgents } from '../../fixtures/drivers/fake-fence-agents.js';

const fake = new FakeFenceAgents();
t.teardown(() => fake.remove());
const devices = new HostFenceDevices({ directory: fake.directory });
for (const name of ['fence_ipmilan', 'fence_redfish', 'fence_apc_snmp']) fake.agent(name, 'exit 1');
const minimal = { ip: '192.0.2.33', username: 'admin', password: 'secret' };

t.test('the shortest input works, and IPMI BMCs get the defaults that they need', async (t) => {
  t.same(withDefaults('fence_ipmilan', minimal), { ...minimal, lanplus: '1', cipher: '17' });
  t.same(withDefaults('fence_idrac', { ...minimal, cipher: '3' }), { ...minimal, lanplus: '1', cipher: '3' });
  t.same(withDefaults('fence_ilo4', { ...minimal, lanplus: '0' }), { ...minimal, lanplus: '0' });
  t.same(withDefaults('fence_redfish', minimal), minimal);
  t.same(withDefaults('fence_unknown', minimal), minimal);
  t.same(await devices.checkDevice('fence_ipmilan', withDefaults('fence_ipmilan', minimal)), []);
  t.same(await devices.checkDevice('fence_redfish', { ...minimal, 'systems-uri': '/redfish/v1/Systems/1' }), []);
  t.same(await devices.checkDevice('fence_apc_snmp', { ...minimal, plug: '3' }), []);
});

t.test('old names are fine', async (t) => {
  const old = { ipaddr: '::1', login: 'admin', passwd: 'secret', cipher: '17' };
  t.same(await devices.checkDevice('fence_ipmilan', old), []);
});

t.test('settings that work poorly get a warning', async (t) => {
  const warned = async (agent: string, more: Record<string, string>) => {
    const [warning = '', ...others] = await devices.checkDevice(agent, { ...minimal, ...more });
    t.same(others, []);
    return warning;
  };
  t.match(await warned('fence_ipmilan', { lanplus: '1' }), /^without cipher, .*: set cipher=17, or cipher=3/);
  t.match(
    await warned('fence_redfish', {}),
    /^without systems_uri, the agent acts on the last system .*: set systems_uri to what 'curl/,
  );
  t.equal(
    await warned('fence_ipmilan', { cipher: '17', ip: 'bmc3.example.org' }),
    'bmc3.example.org is a host name, which cannot be resolved while DNS is down: use the IP address',
  );
  t.match(await warned('fence_ipmilan', { cipher: '17', power_timeout: '600' }), /^power_timeout can only shorten /);
  t.equal(await warned('fence_ipmilan', { lanplus: '1', cipher: '17', password: 'ü'.repeat(10) }), '');
  t.equal(await warned('fence_ipmilan', { cipher: '17', ip: '[2001:db8::1]' }), '');
});

t.test('only agents whose report proves something are accepted', async (t) => {
  const rows = [
    ['fence_virsh', "it can report running VMs as off: use 'holdfast fence scan --libvirt HOST'"],
    ['fence_scsi', 'it only blocks access to some disks'],
    ['fence_mpath', 'it only blocks access to some disks'],
    ['fence_sbd', 'it only asks a node to reset itself'],
    ['fence_kdump', 'it only listens for nodes that have crashed'],
    ['fence_dummy', 'it does not power anything off'],
    ['fence_heuristics_ping', 'it does not power anything off'],
    ...['fence_ilo', 'fence_ilo2', 'fence_drac'].map(
      (name) => [name, 'it is for old BMCs, and has not been shown to report the power state reliably: use '] as const,
    ),
    ['fence_xvm', 'it has not been shown to report the power state reliably: use fence_ipmilan'],
    ['fence_impilan', 'it has not been shown to report the power state reliably: did you mean fence_ipmilan?'],
    ['ipmilan', 'it has not been shown to report the power state reliably: did you mean fence_ipmilan?'],
    ['../fence_ipmilan', 'it has not been shown'],
    ['constructor', 'it has not been shown'],
  ] as const;
  for (const [agent, why] of rows) {
    const error = await devices.checkDevice(agent, minimal).then(String, (reason: Error) => reason.message);
    t.ok(error.startsWith(`${agent} cannot be a fence device, because ${why}`), error);
  }
});

t.test('each mistake in the parameters has its own message', async (t) => {
  const ipmi = 'fence_ipmilan';
  const rows: [string, Record<string, string | undefined>, string, RegExp][] = [
    [ipmi, { pasword: 'x' }, 'HF_AGENT', /^fence_ipmilan has no parameter pasword: did you mean password\?$/],
    [
      ipmi,
      { colour: 'x' },
      'HF_AGENT',
      /has no parameter colour: it has ip, ipport, username, password, password_script/,
    ],
    [ipmi, { constructor: 'x' }, 'HF_AGENT', /has no parameter constructor: /],
    [ipmi, { ip: undefined }, 'HF_AGENT', /^fence_ipmilan needs the parameter ip: give ip=VALUE$/],
    [ipmi, { username: undefined }, 'HF_AGENT', /needs the parameter username: /],
    [ipmi, { password: undefined }, 'HF_AGENT', /needs the parameter password: /],
    ['fence_apc_snmp', {}, 'HF_AGENT', /needs the parameter plug: /],
    [ipmi, { ipport: 'x' }, 'HF_AGENT', /does not accept the value of ipport: give a whole number$/],
    [ipmi, { power_timeout: '20s' }, 'HF_AGENT', /the value of power_timeout: give a number of seconds$/],
    [ipmi, { lanplus: 'y' }, 'HF_AGENT', /the value of lanplus: give 1 or 0$/],
    [ipmi, { privlvl: 'root' }, 'HF_AGENT', /the value of privlvl: give operator or administrator$/],
    [ipmi, { cipher: '3 -v' }, 'HF_ARGUMENT', /^cipher must be a number: use 17, or 3 for an old BMC$/],
    [ipmi, { lanplus: '1', password: 'ü'.repeat(11) }, 'HF_ARGUMENT', /^password is longer than 20 bytes/],
    [ipmi, { lanplus: '0', password: 'x'.repeat(17) }, 'HF_ARGUMENT', /^password is longer than 16 bytes/],
    [ipmi, { ip: 'https://192.0.2.33/' }, 'HF_ARGUMENT', /^ip must be only the address of the device, such as /],
    [ipmi, { ip: '192.0.2.33 -v' }, 'HF_ARGUMENT', /^ip must be only the address/],
    [ipmi, { ipaddr: '192.0.2.33' }, 'HF_ARGUMENT', /^ipaddr is the old name of ip, .*: omit ipaddr$/],
    [
      ipmi,
      { password: 'a\nb' },
      'HF_ARGUMENT',
      /^password contains a control character, such as a line break: remove it$/,
    ],
    [ipmi, { username: 'a\u0085b' }, 'HF_ARGUMENT', /^username contains a control character/],
    [ipmi, { 'a\nb': 'x' }, 'HF_ARGUMENT', /^a parameter name is invalid: /],
    [ipmi, { port: '623' }, 'HF_ARGUMENT', /^port cannot be set, because a BMC has no outlets: .* its port as ipport$/],
    [ipmi, { pcmk_host_list: 'node1' }, 'HF_ARGUMENT', /^pcmk_host_list is a Pacemaker setting: omit it$/],
    [
      'fence_apc_snmp',
      { plug: '1,2' },
      'HF_ARGUMENT',
      /^plug must be a single outlet, .*: add a fence device for each$/,
    ],
    ['fence_apc_snmp', { port: '1,2' }, 'HF_ARGUMENT', /^port must be a single outlet/],
  ];
  for (const name of [
    'action',
    'method',
    'delay',
    'power_wait',
    'missing_as_off',
    'disable_timeout',
    'help',
    'version',
  ]) {
    rows.push([ipmi, { [name]: '0' }, 'HF_ARGUMENT', new RegExp(`^${name} cannot be set, because .*: omit it$`)]);
  }
  for (const [agent, more, code, message] of rows) {
    const parameters = Object.fromEntries(
      Object.entries({ ...minimal, ...more }).filter((each): each is [string, string] => each[1] !== undefined),
    );
    await t.rejects(devices.checkDevice(agent, parameters), { name: 'HoldfastError', code, message }, String(message));
  }
  const { password: _, ...others } = minimal;
  await t.resolves(devices.checkDevice(ipmi, { ...others, password_script: '/etc/holdfast/password' }));
});
