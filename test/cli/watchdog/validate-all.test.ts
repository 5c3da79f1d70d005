/** `holdfast watchdog validate --ssh`, with an ssh that only pretends to reset a node. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { output } from '../../../src/cli/kit/output.js';
import { validateAllWatchdogs } from '../../../src/cli/watchdog/validate-all.js';
import type { Mutation } from '../../../src/control/changes/table.js';
import type { NodeStatus, StatusReport } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';

const directory = mkdtempSync(join(tmpdir(), 'holdfast-watchdogs-'));
const socket = join(directory, 'holdfast.sock');
const [template] = healthyReport.nodes;
if (template === undefined) throw new Error('the report lacks a node');

class Cluster extends FakeAgentControl {
  nodes: NodeStatus[] = [];

  override status(): StatusReport {
    return { ...healthyReport, nodes: this.nodes, wallMs: Date.now() };
  }

  override mutate(mutation: Mutation, user?: string) {
    if (mutation.path === '/v1/nodes/{node}/maintenance') {
      steps.push(`${mutation.body.enabled ? 'evacuate' : 'return'} ${mutation.name}`);
      const { enabled: maintenance } = mutation.body;
      this.change(mutation.name, { maintenance, state: maintenance ? 'maintenance' : 'online' });
      setTimeout(() => this.change(mutation.name, { services: 0, lrm: 'idle', empty: true }), 30);
    }
    return super.mutate(mutation, user);
  }

  change(name: string, changes: Partial<NodeStatus>): void {
    this.nodes = this.nodes.map((node) => (node.name === name ? { ...node, ...changes } : node));
  }
}

const control = new Cluster();
const log = { warn: () => undefined, error: () => undefined };
const server = createStatusServer({
  socketPath: socket,
  control,
  clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }),
  log,
});
await server.listen();
output.stdout = { write: (_text, done) => done?.() ?? true };
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

const steps: string[] = [];
t.beforeEach(() => {
  steps.length = 0;
  control.nodes = [1, 2, 3, 4].map((nodeId) => ({
    ...{ ...template, nodeId, name: `node${nodeId}`, services: 0 },
    protection: nodeId === 4 ? 'protected' : 'UNPROTECTED (unvalidated)',
  }));
});

function validate(verdict: NodeStatus['protection'], status = 255, yes = true) {
  const onNode = async (name: string) => {
    const isEmpty = control.nodes.some((node) => node.name === name && node.services === 0);
    steps.push(`${isEmpty ? 'reset' : 'reset the busy'} ${name}`);
    control.change(name, { protection: null });
    setTimeout(
      () => {
        steps.push(`back ${name}`);
        control.change(name, { protection: verdict });
      },
      status === 255 ? 50 : 60_000,
    ).unref();
    return { status, stdout: '' };
  };
  const validateOwn = async () => {
    steps.push('own');
    return 0 as const;
  };
  return validateAllWatchdogs({ socket, yes, timeoutS: 10, onNode, validateOwn, lookMs: 5 });
}

t.test('the nodes that need it are reset one at a time, and this one last', async (t) => {
  t.equal(await validate('protected'), 0);
  t.same(steps, ['reset node2', 'back node2', 'reset node3', 'back node3', 'own']);
});

t.test('it stops at a watchdog that does not work', async (t) => {
  await t.rejects(validate('UNPROTECTED (unvalidated)'), {
    code: 'HF_WATCHDOG',
    message: /node2 is still not validated/,
  });
  await t.rejects(validate('protected', 1), { code: 'HF_WATCHDOG', message: /node2 was not reset/ });
  t.same(steps, ['reset node2', 'back node2', 'reset node2']);
});

t.test('nothing is reset without a confirmation, or if running resources need the vote', async (t) => {
  await t.rejects(validate('protected', 255, false), { code: 'HF_ARGUMENT', message: /node2, node3 and node1/ });
  control.change('node2', { quorumLeft: 'none' });
  control.change('node4', { services: 1 });
  await t.rejects(validate('protected'), { code: 'HF_CONFLICT', message: /would lose quorum/ });
  t.same(steps, []);
});

t.test('a node that runs resources is evacuated first, and returns to service whatever the verdict', async (t) => {
  for (const name of ['node1', 'node3']) control.change(name, { protection: 'protected' });
  const unvalidated = 'protected (hardware not validated)';
  control.change('node2', { protection: unvalidated, services: 1, lrm: 'active' });
  await t.rejects(validate(unvalidated), { code: 'HF_WATCHDOG' });
  t.same(steps, ['evacuate node2', 'reset node2', 'back node2', 'return node2']);
});
