/** Changes of a running cluster's names, addresses, links and key, on lab nodes with real corosync. */

import t, { type Test } from 'tap';
import { SetupNodes } from '../../fixtures/corosync/setup-machines.js';
import { needsRoot } from '../../fixtures/needs-root.js';

const ids = [1, 2, 3];
const on = (network: number): string => ids.map((id) => `node${id}=10.77.${network}.${id}`).join(' ');

/** Each node also has an address in 10.77.8.0/24 and 10.77.9.0/24. */
async function running(t: Test) {
  const machines = await SetupNodes.up(t, 3);
  t.match(await machines.cluster(1, `create lab ${on(0)} --ssh`), { code: 0 });
  for (const id of ids) {
    const device = `$(ip -o -4 address show to 10.77.0.${id} | cut -d' ' -f2)`;
    await machines.sh(id, `for net in 8 9; do ip address add 10.77.$net.${id}/24 dev ${device}; done`);
  }
  const quorum = await machines.recordQuorum(3);
  /** Without the version, which grows with every step. */
  const files = (): string[] => [
    ...new Set(
      ids.map(
        (id) =>
          `${machines.file(id, 'corosync.conf')?.replace(/config_version: \d+/, '')}${machines.file(id, 'authkey')}`,
      ),
    ),
  ];
  const keptQuorum = (step: string): void => {
    const logs = Object.fromEntries(ids.map((id) => [`node${id}`, machines.corosyncLog(id)]));
    t.strictSame([...new Set(quorum())], ['Yes'], `the quorum was never lost up to ${step}`, logs);
  };
  return { machines, files, keptQuorum, quorum: () => [...new Set(quorum())] };
}

t.jobs = 2;

t.test('each command changes all nodes, and the quorum is never lost', { ...needsRoot }, async (t) => {
  const { machines, files, keptQuorum } = await running(t);
  const key = machines.file(1, 'authkey');
  for (const command of [`set-address ${on(8)}`, `add-link ${on(9)}`, 'rename node2 beta', 'rotate-key']) {
    const before = files();
    t.match(await machines.cluster(1, `${command} --dry-run`), { code: 0, out: /dry run/ });
    t.strictSame(files(), before);
    t.match(await machines.cluster(1, command), { code: 0 }, command);
    t.equal(files().length, 1);
    keptQuorum(command);
  }
  t.match(files()[0], /nodeid: 2\s+name: beta\s+ring0_addr: 10\.77\.8\.2\s+ring1_addr: 10\.77\.9\.2/);
  t.not(machines.file(3, 'authkey'), key);
  await machines.sh(2, 'systemctl restart corosync');
  t.match(await machines.sh(2, 'until holdfast cluster status; do sleep 1; done'), { out: /quorum OK \(\d of 3/ });
  keptQuorum('the restart');
});

t.test('a node that reloads slowly stays in the ring while the key changes', { ...needsRoot }, async (t) => {
  const { machines, keptQuorum } = await running(t);
  const conf = () => machines.file(3, 'corosync.conf')?.replace(/config_version: \d+/, '');
  const before = conf();
  machines.slowReloads(3);
  // Without the pacing, about two of three changes split the ring.
  for (const round of [1, 2, 3]) {
    t.match(await machines.cluster(1, 'rotate-key'), { code: 0 });
    keptQuorum(`rotation ${round}`);
  }
  t.equal(conf(), before);

  await machines.sh(1, 'head -c 256 /dev/urandom >/etc/corosync/authkey');
  t.match(await machines.cluster(1, 'sync'), { code: 0, err: /this node's key/ });
  keptQuorum('the sync of a new key');

  // This node has no record of the change that was killed, so it cannot undo it.
  const killed = `holdfast cluster rotate-key 2>/run/log & until grep -q 'installing the files' /run/log; do sleep 0.02; done; kill -9 $!; sleep 3`;
  await machines.sh(1, killed);
  t.match(await machines.cluster(2, 'sync'), { code: 0 });
  t.equal(conf(), before);
  t.match(await machines.sh(3, 'corosync-cmapctl runtime.config.totem.window_size'), { out: /= 50$/ });
  keptQuorum('the sync after a kill');
});

t.test('an interface section goes and returns with its link', { ...needsRoot }, async (t) => {
  const { machines, files, quorum } = await running(t);
  const edit = async (script: string) => {
    await machines.sh(1, `sed -i '${script}' /etc/corosync/corosync.conf`);
    t.match(await machines.cluster(1, 'sync'), { code: 0 });
  };
  const priorities = async () => (await machines.sh(2, 'corosync-cmapctl | grep knet_link_priority')).out;
  await edit('s/^totem {/&\\n  interface {\\n    knet_link_priority: 10\\n  }/');
  const before = files();
  const killed = `holdfast cluster set-address ${on(8)} 2>/run/log & until grep -q 'adding link 0' /run/log; do sleep 0.05; done; kill -9 $!`;
  await machines.sh(1, killed);
  t.match(await machines.cluster(1, 'sync'), { code: 0, err: /undoing an earlier change/ });
  t.strictSame(files(), before);
  t.match(await machines.cluster(1, `set-address ${on(8)}`), { code: 0 });
  t.match(await priorities(), /interface\.0\.knet_link_priority .* 10/);

  t.match(await machines.cluster(1, `add-link ${on(9)}`), { code: 0 });
  await edit('s/^totem {/&\\n  interface {\\n    linknumber: 1\\n    knet_link_priority: 20\\n  }/');
  t.match(await machines.cluster(1, 'set-address node3=10.77.8.3,10.77.0.3'), { code: 0 });
  t.match(await priorities(), /interface\.1\.knet_link_priority .* 20/);
  t.strictSame(quorum(), ['Yes']);

  // A setting outside a section cannot follow its link.
  await edit('s/^totem {/&\\n  interface.1.knet_ping_precision: 2048/');
  t.match(await machines.cluster(1, 'set-address node3=10.77.8.3,10.77.9.3 --dry-run'), {
    err: /corosync rejects the file for removing link 1, so nothing was changed/,
  });
});

t.test('a refusal or a failure leaves all nodes as they were', { ...needsRoot }, async (t) => {
  const { machines, files, quorum } = await running(t);
  const before = files();
  for (const [command, err] of [
    [`set-address ${on(7)}`, /node1 does not have the address 10\.77\.7\.1/],
    ['add-link node1=10.77.9.1', /also give an address for node2 and node3/],
    ['set-address node1=10.77.0.2', /would be used twice/],
    ['rename node2 node3', /another node is called node3/],
    ['rename node4 x', /did you mean/],
  ] as const)
    t.match(await machines.cluster(1, command), { err }, command);
  await machines.sh(3, 'mount -o remount,bind,ro /etc/corosync');
  t.match(await machines.cluster(1, 'rotate-key'), { code: 3, err: /nothing was changed: node3 has refused/ });
  t.strictSame(files(), before);
  await machines.sh(3, 'mount -o remount,bind,rw /etc/corosync');

  const killed = `holdfast cluster set-address ${on(8)} 2>/run/log & until grep -q 'removing link 0' /run/log; do sleep 0.05; done; kill -9 $!`;
  await machines.sh(1, killed);
  t.notSame(files(), before);
  t.match(await machines.cluster(1, 'sync'), { code: 0, err: /undoing an earlier change/ });
  t.strictSame(files(), before);

  await machines.sh(2, 'head -c 256 /dev/urandom >/etc/corosync/authkey');
  t.match(await machines.cluster(1, 'rename node2 beta'), {
    code: 3,
    err: /corosync on node2 does not use.*cluster sync/,
  });
  t.match(await machines.cluster(1, 'sync'), { code: 0, out: /the same corosync\.conf and key/ });
  t.strictSame([files(), quorum()], [before, ['Yes']]);

  await machines.sh(1, "sed -i 's/10.77.0.3/10.77.8.3/' /etc/corosync/corosync.conf");
  t.not((await machines.cluster(1, 'sync')).code, 0, 'corosync refuses to reload another address');
  t.match(machines.file(3, 'corosync.conf'), '10.77.0.3');
  await machines.sh(1, "sed -i 's/10.77.8.3/10.77.0.3/' /etc/corosync/corosync.conf");
});

t.test('a change that was killed is not undone after later ones', { ...needsRoot }, async (t) => {
  const { machines, files } = await running(t);
  const undo = '/etc/corosync/holdfast-undo';
  await machines.sh(1, `holdfast cluster rotate-key & until [ -e ${undo} ]; do sleep 0.02; done; kill -9 $!; sleep 3`);
  for (const command of ['sync', 'rename node3 gamma']) t.match(await machines.cluster(2, command), { code: 0 });
  const later = files();
  t.match(await machines.cluster(1, 'sync'), { code: 0, out: 'nothing to change' });
  t.strictSame(files(), later);
  t.match(await machines.cluster(1, `set-address ${on(8).replace('node3', 'gamma')}`), {
    code: 3,
    err: /corosync on gamma would not find its own entry/,
  });
});
