/**
 * The scenario `drbd-cable`: systemd-networkd runs DRBD's direct cable with its defaults, so a server loses its address when
 * the other one loses power. The VM fails over all the same, and later `force-quorum` thaws it.
 */

import assert from 'node:assert/strict';
import { print, type Step } from '../../steps.js';
import { interruption } from '../../storage/checker.js';
import type { Downtime } from '../../storage/scenario.js';
import { follow } from '../guide.js';
import { eventually, type HostLab } from '../lab.js';
import { storageServer } from '../rack.js';
import { Reader } from '../reader.js';
import { installPackage } from '../setup.js';
import { Clients, witness } from './clients.js';
import { replicationNic, setFenceBound } from './faults.js';
import { planDrbdVm, servers } from './guide.js';

const nic = `eth${replicationNic}`;
const [first, second] = [1, 2];

export async function directCable(lab: HostLab, step: Step, deb: string): Promise<Downtime[]> {
  await lab.powerOff(storageServer);
  await step('systemd-networkd takes over the cable', () => Promise.all(servers.map((node) => useNetworkd(lab, node))));
  // Hosts that have stayed up from an earlier run have followed the page.
  if (await lab.succeeds(first, 'test -e web.xml'))
    await step('apt upgrades the package', () => installPackage(lab, deb));
  else await follow(planDrbdVm(), new Reader(lab, deb), step);
  const clients = new Clients(lab, ['vm']);
  const downtimes: Downtime[] = [];
  const measure = async (fault: string, sentence: string, restarts: number, course: () => Promise<void>) => {
    const sinceMs = performance.now();
    await step(sentence, course);
    const found = interruption(
      clients.all.flatMap(({ acks }) => acks),
      sinceMs,
    );
    assert.equal(found.restarts, restarts, 'the restarts of the VM');
    const seconds = Math.round(found.pauseMs / 100) / 10;
    downtimes.push({ fault, volume: 'vm', seconds });
    print(`${' '.repeat(17)}the VM has not written for ${seconds} s`);
  };
  try {
    await step('the VM begins to write on node1', async () => {
      await lab.onAllNodes('sync');
      await reconnect(lab);
      await clients.start();
      await clients.untilSteady();
      assert.equal(clients.node, first, 'the node of the VM');
    });
    await measure('primary-loss', 'the primary loses power, and the VM writes again on the standby', 1, async () => {
      await lose(lab, first, second);
      await clients.untilWriting([second]);
    });
    await step('it returns, and catches up', async () => {
      await reconnect(lab);
      await clients.untilSteady();
      // An emulated host needs longer for the commands below than the default lease lasts.
      await setFenceBound(lab, 300);
    });
    await measure(
      'forced-quorum',
      'the standby and the witness lose power, and force-quorum thaws the VM',
      0,
      async () => {
        await Promise.all([lab.powerOff(witness), lose(lab, first, second)]);
        await eventually('the status to show frozen I/O', async () => {
          const replicas = (await lab.status(second))?.drbd?.flatMap((each) => each.replicas);
          return replicas?.some(({ isFrozen }) => isFrozen) === true;
        });
        // It is refused for as long as the others count as heard.
        await eventually('quorum to be forced', () => lab.succeeds(second, 'holdfast force-quorum --yes'));
        await clients.untilWriting([second]);
      },
    );
    await step('no acknowledged write is lost', () => clients.check([second]));
    return downtimes;
  } finally {
    clients.close();
  }
}

async function useNetworkd(lab: HostLab, node: number): Promise<void> {
  const file = '/etc/systemd/network/drbd.network';
  await lab.shell(
    node,
    `[ ! -e ${file} ] || exit 0
    ifdown ${nic}
    sed -i '/^auto /s/ ${nic}//; /^iface ${nic} /,+1d' /etc/network/interfaces
    printf '[Match]\\nName=${nic}\\n[Network]\\nAddress=198.51.100.${node}/24\\n' >${file}
    systemctl enable --now systemd-networkd.service
    sync`,
  );
  await eventually(`node${node} to get its address`, () => hasAddress(lab, node));
}

async function hasAddress(lab: HostLab, node: number): Promise<boolean> {
  return (await lab.shell(node, `ip -4 -oneline address show dev ${nic}`)).includes('198.51.100.');
}

async function lose(lab: HostLab, node: number, other: number): Promise<void> {
  await lab.powerOff(node);
  await lab.setCarrier(other, replicationNic, false);
  await eventually(`node${other} to lose its address`, async () => !(await hasAddress(lab, other)));
}

/** DRBD goes `StandAlone` when it loses its address, and the status then asks for `drbdadm connect`. */
async function reconnect(lab: HostLab): Promise<void> {
  await Promise.all(servers.map((node) => lab.setCarrier(node, replicationNic, true)));
  await Promise.all(servers.map((node) => lab.boot(node)));
  const connect =
    '! drbdadm cstate web | grep -q StandAlone || drbdadm connect web; drbdadm cstate web | grep -qv StandAlone';
  for (const node of servers) await eventually(`DRBD on node${node} to connect`, () => lab.succeeds(node, connect));
}
