import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { answerMs, HostChecks } from '../../src/agent/host-checks.js';
import { serverLimits } from '../../src/api/agent-access.js';
import type { Peer } from '../../src/core/log/membership.js';
import type { HostFinding, HostReport, NodeReport } from '../../src/core/protocol/messages.js';
import { checkHost } from '../../src/daemon/host-checks.js';
import type { CommandRunner } from '../../src/host/os/process.js';
import { Decoder, encode, hostLimits } from '../../src/wire/codec.js';
import { heartbeat } from '../fixtures/core/heartbeat.js';

const finding = (text: string, level: HostFinding['level'] = 'warning') => ({
  check: 'clock',
  level,
  text,
  remedy: null,
});
const node = { cpus: 1, memoryBytes: 1, usedCpus: 0, usedMemoryBytes: 0 };
const bare: NodeReport = { sinceIndex: 0, node, otherGuests: 0, services: [], obstacles: [] };

/** Three agents in virtual time, whose reports pass through the wire format. */
function world(checks: Readonly<Record<number, () => Promise<readonly HostFinding[]>>>) {
  let nowMs = 0;
  const timers = new Set<{ readonly atMs: number; readonly run: () => void }>();
  const after = (delayMs: number, run: () => void) => {
    const timer = { atMs: nowMs + delayMs, run };
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  const clock = { bootMs: () => nowMs, wallMs: () => nowMs, after };
  const electorate = { nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 })) };
  const peers = new Map<number, Peer>();
  const runs: number[] = [];
  const agent = (nodeId: number) => {
    const check = () => {
      runs.push(nodeId);
      return checks[nodeId]?.() ?? Promise.resolve([]);
    };
    return new HostChecks({ clock, incarnation: `run${nodeId}`, watchdog: null, check });
  };
  const agents = [agent(1), agent(2), agent(3)] as const;
  const states = new Map<number, 'older' | 'silent'>();
  const send = (nodeId: number, host: HostReport) => {
    const own = states.get(nodeId) === 'older' ? { protocol: 2, load: bare } : { load: { ...bare, host } };
    const [bytes = new Uint8Array()] = encode({ ...heartbeat(nodeId), ...own }, 1, 1e6);
    const decoded = new Decoder().decode('', bytes);
    if (decoded.type !== 'message' || decoded.message.type !== 'heartbeat') throw new Error(JSON.stringify(decoded));
    const { message } = decoded;
    peers.set(nodeId, {
      nodeId,
      incarnation: '',
      heartbeat: message,
      load: message.load,
      loadMs: nowMs,
      heardMs: nowMs,
    });
  };
  const run = async (seconds: number) => {
    for (let i = 0; i < seconds; i++) {
      nowMs += 1_000;
      for (const timer of timers) if (timer.atMs <= nowMs && timers.delete(timer)) timer.run();
      for (const [i, each] of agents.entries()) {
        if (states.get(i + 1) !== 'silent') send(i + 1, each.advance({ electorate, peers, selfId: i + 1 }));
      }
      await turn();
    }
  };
  const ask = async (seconds = 5) => {
    const asked = agents[0].ask();
    await run(seconds);
    return Promise.race([asked, turn('no result')]);
  };
  return { agents, peers, runs, states, run, ask };
}

t.test('hosts are checked only on request, afresh each time, and the findings are then withdrawn', async (t) => {
  let text = 'drifts';
  const { run, ask, runs, peers } = world({ 2: async () => [finding(text)] });
  await run(5);
  t.same(runs, []);
  t.same(await ask(), [
    { node: 'node2', state: 'checked', findings: [finding('drifts')] },
    { node: 'node3', state: 'checked', findings: [] },
  ]);
  t.same(runs, [2, 3]);
  for (const { load } of peers.values()) t.strictSame(load?.host, { watchdog: null });
  text = 'fixed';
  t.match(await ask(), [{ findings: [{ text: 'fixed' }] }, {}]);
});

t.test('a request during a check gets a check of its own', async (t) => {
  const ends: ((findings: readonly HostFinding[]) => void)[] = [];
  const { run, agents } = world({ 3: () => new Promise((resolve) => ends.push(resolve)) });
  await run(1);
  const first = agents[0].ask();
  await run(2);
  const second = agents[1].ask();
  await run(2);
  t.equal(ends.length, 1, 'one check at a time');
  ends[0]?.([finding('before')]);
  await run(3);
  ends[1]?.([finding('after')]);
  await run(3);
  t.match((await first)[1], { findings: [{ text: 'before' }] });
  t.match((await second)[1], { findings: [{ text: 'after' }] });
});

t.test('a busy host may take 100 s for its checks', async (t) => {
  const ends: ((findings: readonly HostFinding[]) => void)[] = [];
  const { run, ask } = world({ 3: () => new Promise((resolve) => ends.push(resolve)) });
  await run(1);
  t.equal(await ask(100), 'no result');
  ends[0]?.([]);
  t.match(await ask(), [{ state: 'checked' }, { state: 'checked' }]);
  t.ok(answerMs < serverLimits.mutationMs, 'the socket waits for the latest answer');
});

t.test('nobody waits for an older or a silent agent', async (t) => {
  const { run, ask, states } = world({});
  await run(1);
  states.set(2, 'older').set(3, 'silent');
  await run(4);
  t.same(await ask(1), [
    { node: 'node2', state: 'unreachable' },
    { node: 'node3', state: 'unreachable' },
  ]);
});

t.test('checks that hang or fail do not count as done', async (t) => {
  const { run, ask } = world({
    2: () => new Promise(() => undefined),
    3: () => Promise.reject(new Error('no memory')),
  });
  await run(1);
  t.same(await ask(answerMs / 1_000), [
    { node: 'node2', state: 'late' },
    { node: 'node3', state: 'failed', failure: 'no memory' },
  ]);
});

t.test('too many or too long findings cost notes, and neither a problem nor the heartbeat', async (t) => {
  const many = [...Array.from({ length: 500 }, () => finding('x'.repeat(9_000), 'note')), finding('last', 'problem')];
  const { run, ask } = world({ 2: async () => many });
  await run(1);
  const [host] = await ask();
  const findings = typeof host === 'object' && host.state === 'checked' ? host.findings : [];
  t.equal(findings.length, hostLimits.findings);
  t.equal(findings.at(-1)?.text, 'last');
});

t.test('only the findings about the host are passed on, and anything but a list is a failure', async (t) => {
  const check = (stdout: string) => {
    const run: CommandRunner = async () => ({ kind: 'exit', status: 1, stdout, stderr: 'oops\n', truncated: false });
    return checkHost({ configFile: undefined, socket: '/run/none', run });
  };
  const printed = [
    { ...finding('own'), nodes: ['node2'] },
    { ...finding('common'), nodes: [] },
  ];
  t.same(await check(JSON.stringify(printed)), [finding('own')]);
  for (const output of ['', '{"error":{}}'])
    await t.rejects(check(output), /its checks failed \(exit status 1: oops\)/);
});
