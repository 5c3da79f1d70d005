import { chmod, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { HostCorosyncService } from '../../../src/host/corosync/service.js';

const memory = {
  returns: 2,
  bootId: 'machine.boot',
  configuration: {
    localNodeId: 1,
    clusterName: 'c',
    nodes: [{ nodeId: 1, name: 'node1', votes: 1 }],
    expectedVotes: 3,
    deviceVotes: 0,
    tokenMs: 1_000,
    consensusMs: 1_200,
    quorumOptions: [],
    network: { nodes: [{ nodeId: 1, addresses: ['192.0.2.1'] }], keyFile: '/etc/corosync/authkey' },
  },
};

/** A service whose commands write their verb into a file. */
function service(dir: string, stop?: readonly string[]) {
  const write = (verb: string): string[] => ['sh', '-c', `echo ${verb} >> "$0"`, join(dir, 'done')];
  const corosync = new HostCorosyncService({ stop: stop ?? write('stop'), start: write('start') }, join(dir, 'state'));
  return { corosync, done: () => readFile(join(dir, 'done'), 'utf8') };
}

t.test('while corosync is stopped, the next agent knows it, and with which configuration', async (t) => {
  const dir = t.testdir({});
  const { corosync, done } = service(dir);
  t.equal(await corosync.recall(), null);
  await corosync.stop(memory);
  t.strictSame(await service(dir).corosync.recall(), memory);
  await corosync.start();
  t.strictSame(await corosync.recall(), memory, 'corosync has not answered yet, and may never do so');
  await corosync.forgetStop();
  t.equal(await corosync.recall(), null);
  await corosync.forgetStop();
  t.equal(await done(), 'stop\nstart\n');
});

t.test('by default, the daemon of a quorum device is started again as well', async (t) => {
  const dir = t.testdir({ bin: { systemctl: '#!/bin/sh\necho "$@" >> "$0.done"\n' } });
  await chmod(join(dir, 'bin', 'systemctl'), 0o755);
  const { PATH } = process.env;
  process.env.PATH = `${join(dir, 'bin')}:${PATH}`;
  t.teardown(() => Object.assign(process.env, { PATH }));
  const corosync = new HostCorosyncService(
    { stop: ['systemctl', 'stop', 'corosync'], start: null },
    join(dir, 'state'),
  );
  for (const deviceVotes of [0, 1]) {
    await corosync.stop({ ...memory, configuration: { ...memory.configuration, deviceVotes } });
    await corosync.start();
  }
  const commands = ['stop corosync', 'start corosync', 'stop corosync', 'start corosync corosync-qdevice', ''];
  t.equal(await readFile(join(dir, 'bin', 'systemctl.done'), 'utf8'), commands.join('\n'));
});

t.test('a damaged file counts as none', async (t) => {
  const dir = t.testdir({ state: { 'aside.json': '' } });
  for (const text of ['', '{', '{"returns":1}', JSON.stringify({ ...memory, returns: -1 })]) {
    await writeFile(join(dir, 'state', 'aside.json'), text);
    t.equal(await service(dir).corosync.recall(), null, text);
  }
});

t.test('a failed command is reported with its reason and the remedy', async (t) => {
  const dir = t.testdir({});
  const fails = (stop: readonly string[]): Promise<void> => service(dir, stop).corosync.stop(memory);
  await t.rejects(fails(['sh', '-c', 'echo it is masked >&2; exit 5']), {
    code: 'HF_COROSYNC',
    message: /^'sh .*' failed \(exit status 5: it is masked\): stop corosync manually$/,
  });
  await t.rejects(fails(['false']), { message: /\(exit status 1\)/ });
  await t.rejects(fails(['/nonexistent/program']), { code: 'HF_COROSYNC' });
});
