import { spawn } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { createStatusServer } from '../../src/api/status-server.js';
import { AgentClient } from '../../src/cli/kit/agent-client.js';
import { LocalControl } from '../../src/control/local-control.js';
import type { Command } from '../../src/core/state/cluster-state.js';
import { loadNative } from '../../src/host/os/native.js';
import { statusReport, timingReport } from '../../src/status/status.js';
import { type World, world } from '../fixtures/agent/fake-ports.js';
import { add } from '../fixtures/core/add-resource.js';

/** Gives the cluster 1,000 groups and 1,000 stopped resources. */
async function fill({ agent, settle }: World): Promise<void> {
  const names = Array.from({ length: 1_000 }, (_, at) => `${'abcdefgh'.repeat(5)}${at}`);
  const common = { nodes: [{ name: 'node1', priority: 1 }], restricted: false, nofailback: false, comment: '' };
  const commands = names.flatMap((name): Command[] => [
    add(`ocf:${name}`, { requested: 'stopped' }),
    { type: 'group-set', mode: 'add', group: { name, ...common } },
  ]);
  while (commands.length > 0) {
    const changes = commands.splice(0, 200).map((command) => agent.request(command));
    await settle(500);
    await Promise.all(changes);
  }
}

function controlOf({ agent, clock, driver }: World): LocalControl {
  const status = () =>
    statusReport({
      node: agent.node,
      nowMs: clock.nowMs,
      wallMs: 0,
      version: '0',
      connected: agent.connected,
      failed: agent.failed,
      protection: 'protected',
      watchdog: null,
      watchdogProblem: null,
      keeper: null,
      storeProblem: null,
      hypervisor: null,
      resourceTypes: [driver.type],
      counts: agent.counts,
    });
  return new LocalControl(agent, new Map([[driver.type, driver]]), {
    status,
    summary: status,
    health: () => ({ status: 'ok' as const, text: '', warnings: [], muted: 0 }),
    timing: () => timingReport(agent.node, ''),
    resets: () => ({ resets: [], problem: null, examining: false }),
    acknowledgeResets: async () => 0,
    testNotifications: async () => [],
  });
}

t.test('1,000 hostile readers change neither the view nor the lease of a node, and root is served', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-hostile-'));
  chmodSync(directory, 0o755);
  const socketPath = join(directory, 's');
  const all = world();
  await all.settle();
  await fill(all);
  const { agent, clock, cluster } = all;
  const control = controlOf(all);
  const native = loadNative();
  const logged: string[] = [];
  const log = (_detail: object, text: string) => void logged.push(text);
  let attackerPid = 0;
  const server = createStatusServer({
    socketPath,
    control,
    clientCredentials: (fd) => {
      const found = native.peerCredentials(fd);
      if (typeof found === 'number') throw new Error(`errno ${found}`);
      return found.pid === attackerPid ? { ...found, uid: 1_000, gid: 1_000 } : { ...found, uid: 0, gid: 0 };
    },
    log: { warn: log, error: log },
  });
  await server.listen();

  // From now on the agent's clock is the real one.
  let lastMs = performance.now();
  let longestMs = 0;
  const timer = setInterval(() => {
    const passedMs = performance.now() - lastMs;
    lastMs += passedMs;
    longestMs = Math.max(longestMs, passedMs);
    clock.advance(passedMs);
    cluster.deliver();
  }, 20);
  const before = control.reports.status();
  t.match(before, { leader: 'node1', lease: { held: true } });

  const attacker = spawn(
    process.execPath,
    [fileURLToPath(new URL('../fixtures/agent/hostile-readers.js', import.meta.url)), socketPath],
    { stdio: 'inherit' },
  );
  attackerPid = attacker.pid ?? 0;
  t.teardown(async () => {
    attacker.kill('SIGKILL');
    clearInterval(timer);
    await server.close();
    rmSync(directory, { recursive: true });
  });
  const root = new AgentClient(socketPath);
  for (const endMs = performance.now() + 10_000; performance.now() < endMs; await sleep(200)) {
    t.match(await root.get('/v1/status'), { leader: 'node1' }, 'root is served');
  }
  const after = control.reports.status();
  t.equal(after.epoch, before.epoch);
  t.equal(agent.failed, null);
  t.ok(after.lease.held);
  t.same(logged, []);
  // The agent sends a heartbeat every second, so a shorter delay loses none. Most of it is the time of one answer.
  t.ok(longestMs < 1_000, `the agent waited for ${Math.round(longestMs)} ms`);
});
