/** The nodes of `scripts/lab`: isolation, network cuts, power, disks and signals. */

import { closeSync, existsSync, openSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { type Lab, machines } from '../../scripts/labs/cluster/lab.js';
import { answers, isSilent, labFor, machinePid, namespaces } from '../fixtures/labs/lab-cluster.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually } from '../fixtures/patience.js';

const bootId = ['cat', '/proc/sys/kernel/random/boot_id'];

/** Returns the pids of processes that carry the lab's mark or are in one of these pid namespaces. */
function processesOf(lab: Lab, pidNamespaces: ReadonlySet<string>): string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      if (readFileSync(`/proc/${pid}/environ`, 'utf8').includes(`HOLDFAST_LAB_OF=${lab.dir}\0`)) return true;
      return pidNamespaces.has(readlinkSync(`/proc/${pid}/ns/pid`));
    } catch {
      return false; // not a process, or one that has ended
    }
  });
}

async function isolation(t: Test, lab: Lab): Promise<void> {
  t.equal(await lab.run('in', 2, 'hostname'), 'node2');
  t.equal(await lab.run('in', 1, 'cat', '/proc/1/comm'), 'bash', 'each machine has its own PID 1');
  for (const kind of ['net', 'mnt', 'pid', 'uts'] as const) {
    const own = [1, 2, 3].map((node) => readlinkSync(`/proc/${machinePid(lab, node)}/ns/${kind}`));
    t.equal(new Set([...own, readlinkSync(`/proc/self/ns/${kind}`)]).size, 4, `${kind} namespaces differ`);
  }
  await lab.run('in', 1, 'sh', '-c', 'echo 1 > /tmp/mark; echo 1 > /run/mark; echo 1 > /dev/shm/mark');
  for (const mark of ['/tmp/mark', '/run/mark', '/dev/shm/mark']) {
    t.not((await lab.try('in', 2, 'test', '-e', mark)).code, 0, `another machine does not see ${mark}`);
    t.notOk(existsSync(mark), `this host does not see ${mark}`);
  }
}

/**
 * Returns the pid namespace of a node and keeps it open until the test ends. The kernel would otherwise give its number
 * to the next namespace, which may belong to a lab of another test.
 */
function pidNamespace(t: Test, lab: Lab, node: number): string {
  const path = `/proc/${machinePid(lab, node)}/ns/pid`;
  const descriptor = openSync(path, 'r');
  t.teardown(() => closeSync(descriptor));
  return readlinkSync(path);
}

/** A write to any of these would reach, or even reset, the host that the tests run on. */
async function masks(t: Test, lab: Lab): Promise<void> {
  const real = ['/proc/sysrq-trigger', '/proc/kcore', '/proc/kmsg'].filter((path) => existsSync(path));
  t.ok(real.length > 0, 'this host has something to hide');
  for (const path of real) {
    t.equal(await lab.run('in', 1, 'stat', '-L', '-c', '%t:%T', path), '1:3', `${path} is /dev/null`);
  }
  t.match((await lab.try('in', 1, 'sh', '-c', 'echo 1 > /proc/sys/kernel/panic')).err, /Read-only file system/);
  const devices = (await lab.run('in', 1, 'ls', '/dev')).split('\n');
  const isReal = (name: string) => /watchdog|mem$|kmsg|^[sv]d[a-z]|^nvme|^loop/.test(name);
  t.strictSame(devices.filter(isReal), [], 'a machine has no real device');
}

async function cuts(t: Test, lab: Lab): Promise<void> {
  // A ping needs both directions. To see each alone, count the packets that the other node receives. Corosync sends
  // some tens of packets a second meanwhile, so the node has to receive most of a thousand.
  const received = async (node: number) =>
    Number(await lab.run('in', node, 'cat', '/sys/class/net/eth0/statistics/rx_packets'));
  const arrives = async (from: number, to: number) => {
    const before = await received(to);
    const send = `for i in {1..1000}; do echo x >/dev/udp/10.77.0.${to}/9; done 2>/dev/null || :`;
    await lab.run('in', from, 'bash', '-c', send);
    return (await received(to)) - before > 700;
  };
  t.ok(await answers(lab, 1, 'node2'));
  t.ok(await answers(lab, 'client', '10.77.0.1'));
  // With fixed MAC addresses no ARP request can fail, so only the bridge decides what arrives.
  for (const [from, to] of [
    [1, 2],
    [2, 1],
  ] as const) {
    const neighbour = [`10.77.0.${to}`, 'lladdr', `02:00:0a:4d:00:0${to}`, 'dev', 'eth0', 'nud', 'permanent'];
    await lab.run('in', from, 'ip', 'neigh', 'replace', ...neighbour);
  }
  t.ok(await arrives(1, 2));
  t.ok(await arrives(2, 1));
  await lab.run('cut', 1, 'in');
  t.notOk(await arrives(2, 1), 'cut in: machine 1 receives nothing');
  t.ok(await arrives(1, 2), 'cut in: machine 1 can send');
  await lab.run('uncut', 1);
  await lab.run('cut', 1, 'out');
  await lab.run('cut', 1, 'out');
  t.ok(await arrives(2, 1), 'cut out: machine 1 can receive');
  t.notOk(await arrives(1, 2), 'cut out: nothing that machine 1 sends arrives');
  t.match(await lab.run('status'), /^node1 .* cut out$/m);
  await lab.run('uncut', 1);
  await lab.run('uncut', 1);
  t.ok(await answers(lab, 1, 'node2'), 'uncut');
  await lab.run('cut', 1);
  t.notOk((await arrives(1, 2)) || (await arrives(2, 1)), 'cut: nothing passes in either direction');
  await lab.run('heal');
  t.ok(await answers(lab, 1, 'node2'), 'healed');
  await lab.run('partition', '1 c', '2 3');
  t.ok(await answers(lab, 'client', '10.77.0.1'), 'the first group is connected');
  t.ok(await answers(lab, 2, 'node3'), 'the second group is connected');
  t.ok((await isSilent(lab, 1, 'node3')) && (await isSilent(lab, 'client', '10.77.0.2')), 'the groups are separate');
  await lab.run('heal');

  await lab.run('unlink', '1 3', '2>1');
  t.ok((await isSilent(lab, 1, 'node3')) && (await isSilent(lab, 3, 'node1')), 'the link is missing');
  t.ok(await answers(lab, 2, 'node3'), 'the other links are not');
  t.notOk(await arrives(2, 1), 'one way of a link is missing');
  t.ok(await arrives(1, 2), 'the other way is not');
  await lab.run('link', '1 3');
  t.ok(await answers(lab, 1, 'node3'), 'the link is back');
  t.notOk(await arrives(2, 1), 'the other fault remains');
  await lab.run('heal');
  await lab.run('lose', 1, 90);
  t.notOk((await arrives(2, 1)) || (await arrives(1, 2)), 'packets are lost both ways');
  await lab.run('lose', 1, 0);
  t.ok((await arrives(2, 1)) && (await arrives(1, 2)), 'none is lost');
  await lab.run('wait', 3);
}

async function power(t: Test, lab: Lab): Promise<void> {
  const before = await lab.run('in', 3, ...bootId);
  const kept = lab.path(3, 'disk/holdfast/kept');
  await lab.run('in', 3, 'ip', 'addr', 'add', '10.77.0.100/24', 'dev', 'eth0');
  await lab.run('in', 3, 'sh', '-c', 'setsid sleep 1000 >/dev/null 2>&1 & echo kept > "$0"', kept);
  await lab.run('in', 3, 'touch', '/run/volatile');
  t.ok(await answers(lab, 'client', '10.77.0.100'), 'the floating address answers');
  const inside = pidNamespace(t, lab, 3);

  await lab.run('cut', 2, 'in');
  await lab.run('power-off', 3, 2);
  t.notOk(namespaces('pid').has(inside), 'no process of the machine is left');
  t.ok(await isSilent(lab, 'client', '10.77.0.100'), 'its address no longer answers');
  t.match((await lab.try('in', 3, 'true')).err, /^lab: node 3 is off/);
  t.equal((await lab.try('power-off', 3)).code, 0, 'switching it off again does nothing');

  await lab.run('boot', 3, 2);
  t.match(await lab.run('status'), /^node2 .* cut in$/m, 'the cut is still there after a reboot');
  await lab.run('uncut', 2);
  await lab.run('wait', 3);
  const after = await lab.run('in', 3, ...bootId);
  t.match(after, /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/);
  t.not(after, before, 'a new boot id');
  t.not(after, await lab.run('in', 2, ...bootId));
  t.equal(await lab.run('in', 3, 'cat', kept), 'kept', 'the disk keeps its files');
  t.not((await lab.try('in', 3, 'test', '-e', '/run/volatile')).code, 0, '/run does not');
  t.ok(await isSilent(lab, 'client', '10.77.0.100'), 'the address does not come back by itself');

  await lab.run('power-off', 3);
  await lab.run('boot', 3, '--same-boot-id');
  t.equal(await lab.run('in', 3, ...bootId), after, '--same-boot-id keeps the boot id');
}

async function resets(t: Test, lab: Lab): Promise<void> {
  const boots = () => readFileSync(lab.path(2, 'boots'), 'utf8');
  const isOff = async () => /^node2 {2}off/m.test(await lab.run('status'));
  const reset = () => process.kill(machinePid(lab, 2), 'SIGKILL'); // as the watchdog emulator does it
  reset();
  await eventually('a reset machine to be off', isOff);
  // Twice BOOT_DELAY_MS: a node that ignored `autoboot off` would have booted by now.
  await sleep(1_000);
  t.ok(await isOff(), 'it stays off');
  await lab.run('boot', 2);
  await lab.run('autoboot', 2, 'on');
  const before = boots();
  reset();
  await eventually('a machine with autoboot to boot again', () => boots() !== before);
  await lab.run('boot', 2);
  await lab.run('wait', 3);
  await lab.run('power-off', 2);
  await sleep(1_000);
  t.ok(await isOff(), 'autoboot does nothing without power');
  await lab.run('autoboot', 2, 'off');
  await lab.run('boot', 2);
}

async function disks(t: Test, lab: Lab): Promise<void> {
  const file = `${await lab.run('disk', 1, 'path')}/holdfast/file`;
  const page = Buffer.alloc(4096, 'x');
  writeFileSync(file, page);
  await lab.run('disk', 1, 'full');
  t.throws(() => writeFileSync(`${file}.new`, page), { code: 'ENOSPC' });
  const write = ['dd', 'if=/dev/zero', `of=${lab.path(1, 'disk/holdfast/x')}`];
  t.match((await lab.try('in', 1, ...write)).err, /No space left on device/);
  await lab.run('disk', 1, 'full');
  await lab.run('disk', 1, 'free');
  await lab.run('disk', 1, 'free');
  writeFileSync(`${file}.new`, page);
  t.strictSame(readFileSync(file), page, 'the file from before is unharmed');
}

async function signals(t: Test, lab: Lab): Promise<void> {
  const state = (pid: string) => /^State:\s+(\S)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
  await lab.run('wait', 3);
  const pid = await lab.run('pid', 1);
  t.equal(readFileSync(`/proc/${pid}/comm`, 'utf8').trim(), 'corosync');
  t.match(await lab.run('log', 1, 'corosync'), /Corosync Cluster Engine/);
  await lab.run('pause', 1);
  t.equal(state(pid), 'T');
  await lab.run('resume', 1);
  t.not(state(pid), 'T');
  for (const verb of ['kill', 'stop']) {
    await lab.run(verb, 1);
    t.not((await lab.try('pid', 1)).code, 0, `${verb}: corosync has ended`);
    t.match((await lab.try('kill', 1)).err, /^lab: no corosync runs on node 1$/);
    await lab.run('start', 1);
    await lab.run('start', 1);
    t.not(await lab.run('pid', 1), pid, 'a new process');
    await lab.run('wait', 3);
  }
}

async function mistakes(t: Test, lab: Lab): Promise<void> {
  const wrong: readonly (readonly string[])[] = [
    ['up', '3'], ['cut', '4'], ['cut', '0'], ['cut', ''], ['cut', '1', 'sideways'], ['cut', '-1'], ['boot'], ['boot', 'x'],
    ['power-off', '1', '9'], ['partition', '1'], ['partition', '1', '7'], ['disk', '1'], ['disk', '1', 'broken'],
    ['unlink'], ['unlink', '1'],
    ['unlink', '1 2 3'], ['link', '1 7'], ['lose', '1'], ['lose', '1', '100'], ['autoboot', '1'], ['in', '1'], ['client'], ['dance'], ['dance', '1'], ['agent-dance', '1'], ['pause', '1', '2'],
    ['status', 'x'], ['emulator', '1', 'explode'], ['log', '1', 'x'], ['wait', 'x'], ['agent-kill', '1'], ['agent-start', '1'],
  ]; // biome-ignore format: a table
  for (const args of wrong) {
    const { code, err } = await lab.try(...args);
    t.ok(code === 1 && /^lab: [^\n]{10,}$/.test(err), `${args.join(' ')}: ${err}`);
  }
  t.equal((await lab.try('up', 33)).code, 1);
  await lab.run('wait', 3);
}

t.test('a lab of three nodes', needsRoot, async (t) => {
  const lab = labFor(t, { BOOT_DELAY_MS: '500', DISK_KB: '1024' });
  await lab.run('up', 3);
  t.match(await lab.run('status'), /^(node[123] {2}on {2}corosync quorate, votes 3 {2}agent none\n?){3}$/);
  const ours = new Set(machines.map((node) => pidNamespace(t, lab, node)));
  for (const [name, part] of Object.entries({ isolation, masks, cuts, power, resets, disks, signals, mistakes })) {
    await t.test(name, (t) => part(t, lab));
  }
  await t.test('down', async (t) => {
    for (const node of machines) ours.add(pidNamespace(t, lab, node));
    t.ok(processesOf(lab, ours).length > 10, 'the search finds the processes of a running lab');
    await lab.run('down');
    t.strictSame(processesOf(lab, ours), [], 'no process is left');
    t.notOk(existsSync(lab.dir), 'the directory is gone');
    t.notMatch(readFileSync('/proc/self/mountinfo', 'utf8'), lab.dir, 'no mount is left');
    t.equal((await lab.try('down')).code, 0, 'a second down does nothing');
  });
});
