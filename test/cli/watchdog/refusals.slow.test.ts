/** `holdfast watchdog validate` checks whether it may reset the node, both before and after it prompts the operator. */

import { rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { readBootId } from '../../../src/host/os/machine.js';
import type { Begin } from '../../../src/host/watchdog/validation-record.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { storeService } from '../../fixtures/core/stored-service.js';
import { needsRoot } from '../../fixtures/needs-root.js';
import { idleReport, ValidatedNode } from '../../fixtures/watchdog/validated-node.js';
import { softdog } from '../../fixtures/watchdog/watchdog-trees.js';

const question = /Type the name of this node to continue: /;
const unmaintained = {
  ...idleReport,
  services: healthyReport.services.map((service) => ({ ...service, node: 'node2', target: null })),
  nodes: idleReport.nodes.map((node) => ({ ...node, maintenance: false })),
};

t.test('the socket of the agent comes from the configuration, unless the user names one', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  const elsewhere = join(node.root.root, 'elsewhere');
  const other = new FakeAgentControl();
  other.report = unmaintained;
  node.control.report = healthyReport;
  await node.startAgent();
  await node.startAgent(elsewhere, other);
  const configured = node.holdfast('watchdog', 'validate', '--yes');
  t.equal(await configured.ended, 3);
  t.match(configured.text, /ocf:web may be running on this node/);
  const named = node.holdfast('--socket', elsewhere, 'watchdog', 'validate', '--yes');
  t.equal(await named.ended, 3);
  t.match(named.text, /maintenance enable node1/);
  node.environment.HOLDFAST_SOCKET = elsewhere;
  const inEnvironment = node.holdfast('watchdog', 'validate', '--yes');
  t.equal(await inEnvironment.ended, 3);
  t.match(inEnvironment.text, /maintenance enable node1/);
  t.ok(node.untouched);
});

t.test('a forbidden validation is refused before the prompt', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  node.control.report = healthyReport;
  await node.startAgent();
  const command = node.atTerminal('watchdog', 'validate');
  await command.says(/ may be running on this node|Type the name/);
  t.notMatch(command.text, question);
  t.match(command.text, /ocf:web may be running on this node/);
  t.equal(await command.ended, 3);
  t.ok(node.untouched);
});

t.test('while resources run, the user is not told to stop the agent that holds the device', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  const agent = await node.holder('/usr/bin/holdfastd');
  const alone = node.holdfast('watchdog', 'validate', '--yes');
  t.equal(await alone.ended, 3);
  t.match(
    alone.text,
    new RegExp(`cannot validate /dev/watchdog1: held by pid ${agent.child.pid} .holdfastd., which .* do not kill that`),
  );
  node.control.report = healthyReport;
  await node.startAgent();
  const command = node.holdfast('watchdog', 'validate', '--yes');
  t.equal(await command.ended, 3);
  t.match(command.text, /ocf:web may be running on this node/);
  t.notMatch(command.text, /held by/);
  t.ok(node.untouched);
});

interface Change {
  readonly name: string;
  readonly before: (node: ValidatedNode) => Promise<void>;
  readonly during: (node: ValidatedNode) => Promise<void>;
  readonly says: RegExp;
  readonly exitCode: number;
}

const agentRuns = (node: ValidatedNode) => node.startAgent();
const noAgent = async () => undefined;

const changes: readonly Change[] = [
  {
    name: 'a resource was started',
    before: agentRuns,
    during: async (node) => {
      node.control.report = { ...idleReport, services: healthyReport.services };
    },
    says: /ocf:web may be running on this node/,
    exitCode: 3,
  },
  {
    name: 'the agent was started, started a resource, and died',
    before: noAgent,
    during: ({ stateDir }) => storeService(stateDir, readBootId(), true),
    says: /ocf:web may be running on this node/,
    exitCode: 3,
  },
  {
    name: 'the driver was loaded again with other settings',
    before: noAgent,
    during: async ({ root }) => root.watchdog('watchdog1', { options: '0x8080' }),
    says: /cannot arm \/dev\/watchdog1, because its driver stops it when the agent dies/,
    exitCode: 3,
  },
  {
    name: 'the device has gone',
    before: noAgent,
    during: async ({ root }) => rmSync(join(root.root, 'dev/watchdog1')),
    says: /there is no watchdog \/dev\/watchdog1:/,
    exitCode: 1,
  },
];

t.test('a change while the prompt is open is noticed', needsRoot, async (t) => {
  for (const { name, before, during, says, exitCode } of changes) {
    t.test(name, async (t) => {
      const node = await ValidatedNode.start(t);
      await before(node);
      const command = node.atTerminal('watchdog', 'validate');
      await command.says(question);
      await during(node);
      command.type(`${hostname()}\n`);
      t.equal(await command.ended, exitCode);
      t.match(command.text, says);
      t.ok(node.untouched, 'nothing was armed, nothing written');
    });
  }
});

t.test('the device named in the prompt is validated, even if a better one has appeared', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  node.configure('auto');
  node.root.watchdog('watchdog1', softdog);
  node.holdFlush();
  const command = node.atTerminal('watchdog', 'validate');
  await command.says(question);
  t.match(command.text, /\/dev\/watchdog1 \(Software Watchdog\) will RESET THIS NODE/);
  node.root.core(2, { ...softdog, identity: 'a better one' }, 'better');
  command.type(`${hostname()}\n`);
  await command.says(/validating /);
  t.match(await node.files.run(), [{ step: 'begin', device: '/dev/watchdog1', driver: 'softdog' }]);
  command.type('\u0003');
  t.equal(await command.ended, 1);
});

t.test('a device that cannot be opened leaves no unfinished record', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  node.environment.EMULATOR = join(node.root.root, 'nobody');
  const command = node.holdfast('watchdog', 'validate', '--yes');
  t.equal(await command.ended, 1);
  t.match(command.text, /^holdfast: cannot open \/dev\/watchdog1: .*\[HF_WATCHDOG\]$/m);
  t.equal(await node.files.run(), null);
  t.same(await node.files.results(), []);
});

t.test('after a validation the same boot is not reset again without --again', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  await node.files.writeResult({
    ...{ run: '0123456789abcdef', device: node.device, driver: 'i6300esb', kind: 'hardware' },
    ...{ identity: 'i6300ESB timer', board: 'unknown board', machine: null, firmware: null },
    ...{ when: '2026-11-22T10:00:00.000Z', bootBefore: 'before', bootAfter: readBootId() },
    ...{ timeoutAskedS: 10, timeoutS: 10, verdict: 'resets', kappa: 1, measuredMs: 10_100, uncertaintyMs: 250 },
    ...{ sentence: 'it reset this machine', evidence: [], rounding: [], timeLeftS: null, pets: null },
  });
  node.control.report = healthyReport;
  await node.startAgent();
  const told = node.holdfast('watchdog', 'validate', '--yes');
  t.equal(await told.ended, 0);
  t.match(told.text, /it reset this machine/);
  t.match(told.text, /this boot followed this validation: add --again/);
  const again = node.holdfast('watchdog', 'validate', '--yes', '--again');
  t.equal(await again.ended, 3, '--again does not override other refusals');
  t.match(again.text, /ocf:web may be running on this node/);
  t.equal(node.machine.events('open').length, 0);
});

t.test('--again also counts if the last validation has no verdict yet', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  const begin: Begin = {
    ...{ step: 'begin', run: '0123456789abcdef', device: node.device, driver: 'i6300esb', kind: 'hardware' },
    ...{ identity: 'i6300ESB timer', board: 'unknown board', machine: null, firmware: null },
    ...{ bootId: 'before', pid: 4711, pidStarted: '77', bootMs: 0, wallMs: 1_700_000_000_000, timeoutAskedS: 10 },
  };
  await (await node.files.begin(begin)).append({ step: 'last-pet-due', bootMs: 1_000 });
  node.control.report = healthyReport;
  await node.startAgent();
  const again = node.holdfast('watchdog', 'validate', '--yes', '--again');
  t.equal(await again.ended, 3);
  t.match(again.text, /ocf:web may be running on this node/, 'it tried to begin another one');
  t.match(await node.files.results(), [{ verdict: 'unfinished' }], 'the last one has its verdict');
});

t.test('users other than root are refused before anything else is checked', needsRoot, async (t) => {
  const node = await ValidatedNode.start(t);
  writeFileSync(node.config, 'stateDir = 7\n');
  node.environment.AS_USER = '65534';
  const command = node.holdfast('watchdog', 'validate', '--yes');
  t.equal(await command.ended, 6);
  t.match(command.text, /only root may validate a watchdog: run this as root/);
  t.ok(node.untouched);
});
