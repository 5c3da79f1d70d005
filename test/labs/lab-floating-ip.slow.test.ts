/** A client reaches a web stack again after the cable of its floating IP address was pulled. */

import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { Lab, machines } from '../../scripts/labs/cluster/lab.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually, patienceMs } from '../fixtures/patience.js';

const address = '192.0.2.77';
const server = `import { createServer } from 'node:http';
import { hostname } from 'node:os';
createServer((_, response) => response.end(hostname())).listen(80, '${address}');`;

/** The client's host is also the switch. The nodes' interfaces have different names. */
async function plugIn(lab: Lab): Promise<void> {
  const onClient = (script: string) => lab.run('client', 'sh', '-ec', script);
  await onClient('ip link add lan up type bridge; ip address add 192.0.2.200/24 dev lan');
  for (const i of machines) {
    await onClient(`ip link add port${i} up master lan type veth peer name lan${i} netns ${lab.runningPidOf(i)}`);
    await lab.shell(i, `ip link set lan${i} up; ip address add 192.0.2.${i}/24 dev lan${i}`);
  }
}

t.test('a web stack follows its link', needsRoot, async (t) => {
  const lab = new Lab('holdfast-test');
  t.teardown(() => lab.down());
  await lab.up();
  await plugIn(lab);
  const setPort = (node: string, state: string) => lab.run('client', 'ip', 'link', 'set', `port${node.at(-1)}`, state);
  const servedBy = async (): Promise<string> =>
    (await lab.try('client', 'curl', '-sm1', '--noproxy', '*', `http://${address}/`)).out;
  writeFileSync(lab.shared('server.mjs'), server);
  const add = (...args: readonly string[]) =>
    lab.tryWithin(patienceMs, 'cli', 1, 'add', ...args, '--stack', 'web', '--wait');
  t.match(await add('ocf:ip', '--agent', 'IPaddr2', `ip=${address}`, 'cidr_netmask=24'), { code: 0 });
  const program = [`binfile=${process.execPath}`, `cmdline_options=${lab.shared('server.mjs')}`];
  t.match(await add('ocf:web', '--agent', 'anything', ...program), { code: 0 });
  await eventually('the web server', async () => (await servedBy()) !== '');
  // Each node has to have seen its link.
  await sleep(12_000);

  for (const pull of ['first', 'second']) {
    const owner = await servedBy();
    const pulledMs = performance.now();
    await setPort(owner, 'down');
    await eventually('another node to answer', async () => !['', owner].includes(await servedBy()));
    t.comment(
      `${pull} cable: the client was served again after ${((performance.now() - pulledMs) / 1_000).toFixed(1)} s`,
    );
    t.notMatch(await lab.shell(Number(owner.at(-1)), 'ip -o address'), address, `${owner} has released the address`);
    const { lostSupplies } = JSON.parse((await lab.try('cli', 1, 'status', '--json')).out);
    const lost = lostSupplies.find(({ node }: { node: string }) => node === owner);
    t.match(lost, { kind: 'subnet', name: '192.0.2.0/24', isElsewhere: true, text: `lan${owner.at(-1)} on ${owner}` });
  }
});
