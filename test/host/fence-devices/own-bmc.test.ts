import t from 'tap';
import { ownBmc } from '../../../src/host/fence-devices/own-bmc.js';
import { FakeFenceAgents } from '../../fixtures/drivers/fake-fence-agents.js';

const fake = new FakeFenceAgents();
t.teardown(() => fake.remove());
const device = fake.program('ipmi0', '');
const ask = (body: string, timeoutMs = 60_000) =>
  ownBmc({ device, ipmitool: fake.program('ipmitool', body), timeoutMs });

/** As ipmitool 1.8.19 prints it. */
const settings = (address: string, suites: string, channel = 1) => `if [ "$*" = 'lan print ${channel}' ]; then
cat <<'END'
Set in Progress         : Set Complete
IP Address Source       : Static Address
IP Address              : ${address}
Subnet Mask             : 255.255.255.0
802.1q VLAN ID          : Disabled
RMCP+ Cipher Suites     : ${suites}
Cipher Suite Priv Max   : aaaaaaaaaaaaaaa
                        :     X=Cipher Suite Unused
END
exit; fi
`;

t.test('the BMC reports its address and a cipher suite for it', async (t) => {
  t.same(await ask(settings('192.0.2.33', '0,1,2,3,6,7,8,11,12,15,16,17')), { address: '192.0.2.33', cipher: '17' });
  t.same(await ask(settings('192.0.2.33', '1,2,3,4,13')), { address: '192.0.2.33', cipher: '3' });
  t.same(await ask(settings('192.0.2.33', 'None')), { address: '192.0.2.33', cipher: null });
  t.match(await ask(settings('Unknown', '3')), { problem: /"Unknown" is not understood/ });
});

t.test('all LAN channels are queried', async (t) => {
  const unused = settings('0.0.0.0', '3', 1) + settings('0.0.0.0', '3', 3);
  const others = 'echo "Invalid channel: $3" >&2; exit 1';
  t.same(await ask(unused + settings('192.0.2.31', '17', 8) + others), { address: '192.0.2.31', cipher: '17' });
  t.match(await ask(unused + others), { problem: /^the BMC has no address: .*LAN channels: 1, 3/ });
});

t.test('each problem has its remedy', async (t) => {
  const rows = [
    [await ask(settings('0.0.0.0', '3')), /^the BMC has no address: give it one/],
    [
      await ask('echo Invalid channel >&2; exit 1'),
      /^the BMC does not report its address \(Invalid channel\): run 'ipmitool mc/,
    ],
    [await ask('exit 1'), /^the BMC does not report its address \(no output from ipmitool\): run/],
    [await ask('sleep 300', 300), /^the BMC did not answer within 0.3 s: run 'ipmitool mc reset cold'/],
    [await ownBmc({ device, ipmitool: fake.path('none') }), /none is not installed: run 'apt install ipmitool'$/],
    [await ownBmc({ device: fake.path('none') }), /none does not exist: if this node has a BMC, run 'modprobe/],
  ] as const;
  for (const [problem, expected] of rows) t.match(problem, { problem: expected });
});
