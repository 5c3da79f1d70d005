/** The courses that an upgrade can take. Each starts on three nodes of the release, and rejects if a step fails. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Finding } from '../../../src/cli/doctor/checks.js';
import { oldestVersion, protocolVersion } from '../../../src/core/versions.js';
import { until } from '../command.js';
import type { Rollout } from './rollout.js';

export interface Scenario {
  readonly note: string;
  /** It is for the releases that cannot share a cluster with this checkout. All others are for those that can. */
  readonly isForOlder?: true;
  /** It goes through the last release, so it needs one that can share a cluster with that. */
  readonly isViaLast?: true;
  /** It needs a release whose agents are excluded once the upgrade is finished. */
  readonly needsNewProtocol?: true;
  /** The node that goes off. Where the release has fence devices, its BMC is validated. */
  readonly subject: number;
  /** The nodes that run a resource at first. */
  readonly busy: readonly number[];
  readonly course: (rollout: Rollout) => Promise<void>;
}

const all = [1, 2, 3] as const;
/** An agent that cannot read the log causes a new view every 2 s, and a fence device is used after 6 s of silence. */
const watchMs = 12_000;
const patienceMs = 30_000;

export const scenarios = {
  'leader-first': {
    note: 'the leader is upgraded first',
    subject: 1,
    busy: all,
    course: async (rollout) => {
      const leader = await rollout.leader();
      await rollout.moveTo('new', leader);
      await expectFinishRefused(rollout, leader);
      await expectDiskOk(rollout, leader);
      await rollout.moveTo('new', ...without(leader));
      await finish(rollout);
    },
  },
  'leader-last': {
    note: 'the leader is upgraded last',
    subject: 1,
    busy: all,
    course: async (rollout) => {
      const leader = await rollout.leader();
      const [first = 0, second = 0] = without(leader);
      await rollout.moveTo('new', first, second);
      await expectFinishRefused(rollout, first);
      await expectDiskOk(rollout, first);
      await rollout.moveTo('new', leader);
      await finish(rollout);
    },
  },
  'lowest-returns-old': returnsOld(1),
  'highest-returns-old': returnsOld(3),
  'old-leader-loses-power': losesPower('only node3 is upgraded, and the old leader loses power', [3]),
  'new-leader-loses-power': losesPower('only node3 is still old, and the new leader loses power', [1, 2]),
  downgrade: {
    note: 'all nodes are upgraded, downgraded before the upgrade is finished, and upgraded again',
    subject: 1,
    busy: all,
    course: async (rollout) => {
      await rollout.moveTo('new', ...all);
      await rollout.moveTo('old', ...all);
      await rollout.expectStableView(watchMs / 2);
      await rollout.moveTo('new', 3, 2, 1);
      await finish(rollout);
    },
  },
  'new-cli': {
    note: 'the files are replaced, but the old agent is not restarted yet',
    subject: 1,
    busy: all,
    course: async (rollout) => {
      await rollout.install(2, 'new');
      await expectCliToCope(rollout, 2);
      await rollout.moveTo('new', 2);
    },
  },
  'all-at-once': {
    note: 'from an older release: all agents are stopped once',
    isForOlder: true,
    subject: 1,
    busy: all,
    course: async (rollout) => {
      await rollout.upgradeAtOnce(...all);
      await rollout.expectStableView(watchMs / 2);
      await finish(rollout);
    },
  },
  'older-agent-appears': {
    note: 'from an older release: node1 is upgraded too early, and node3 too late',
    isForOlder: true,
    subject: 1,
    busy: [2],
    course: async (rollout) => {
      await rollout.upgradeOutside(1);
      await expectStandingBack(rollout, 1);
      // Longer than a lease, and than the time after which it tries again.
      await sleep(3 * watchMs);
      await rollout.untilAllCommit();
      await rollout.upgradeAtOnce(1, 2);
      await rollout.startOutside(3);
      await expectNamedAsOld(rollout, 2, 3);
      await rollout.expectStableView(3 * watchMs);
      await rollout.moveTo('new', 3);
      await finish(rollout);
    },
  },
  'unfinished-upgrade': {
    note: 'from the release before the last: all nodes get the last one, and a member is upgraded before that is finished',
    isForOlder: true,
    isViaLast: true,
    subject: 1,
    busy: all,
    course: async (rollout) => {
      await rollout.moveTo('last', ...all);
      const version = async (): Promise<number> => (await rollout.status()).versions.cluster;
      if ((await version()) >= oldestVersion) throw new Error('the upgrade to the last release is finished already');
      const [member = 0] = without(await rollout.leader());
      await rollout.moveTo('new', member);
      await until('the old leader to finish its upgrade', async () => (await version()) === oldestVersion, patienceMs);
      await rollout.moveTo('new', ...without(member));
      await finish(rollout);
    },
  },
} as const satisfies Readonly<Record<string, Scenario>>;

export type ScenarioName = keyof typeof scenarios;

function without(node: number): number[] {
  return all.filter((each) => each !== node);
}

function returnsOld(late: number): Scenario {
  const others = without(late);
  const [asked = 0] = others;
  return {
    note: `node${late} is off during the upgrade, and returns old both before and after the upgrade is finished`,
    needsNewProtocol: true,
    subject: late,
    busy: others,
    course: async (rollout) => {
      await rollout.shutDown(late);
      await rollout.moveTo('new', ...others);
      await expectFinishRefused(rollout, asked);
      await rollout.boot(late);
      await rollout.expectStableView(watchMs / 2);

      await rollout.shutDown(late);
      await finish(rollout, '--force');
      const epoch = (await rollout.status()).epoch;
      await rollout.bootOutside(late);
      await expectNamedAsOld(rollout, asked, late);
      await rollout.expectStableView(watchMs);
      const views = (await rollout.status()).epoch - epoch;

      await rollout.moveTo('new', late);
      await rollout.addResource(late);
      // Corosync's new ring may cost one view, but the old agent must not.
      if (views > 1) throw new Error(`the return of the old node${late} has caused ${views} views`);
    },
  };
}

function losesPower(note: string, upgraded: readonly number[]): Scenario {
  return {
    note,
    subject: 1,
    busy: all,
    course: async (rollout) => {
      await rollout.moveTo('new', ...upgraded);
      await rollout.losePower(await rollout.leader());
      await rollout.moveTo('new', ...all.filter((node) => !upgraded.includes(node)));
      await finish(rollout);
    },
  };
}

// ---- the cluster version ----

/** The version must not have risen by itself, because that ends the chance to downgrade. */
async function finish(rollout: Rollout, ...options: readonly string[]): Promise<void> {
  const version = async (): Promise<number> => (await rollout.status()).versions.cluster;
  if ((await version()) > Math.max(oldestVersion, rollout.release.protocol))
    throw new Error(`the cluster version is ${await version()} already`);
  await rollout.mustRun(await rollout.leader(), 'upgrade', 'finish', ...options);
  await until('the cluster version to rise', async () => (await version()) === protocolVersion, patienceMs);
  await rollout.untilAllCommit();
}

/** A cluster has its id at the latest when the upgrade is finished. */
export async function expectOneClusterId(rollout: Rollout): Promise<void> {
  if ((await rollout.status()).versions.cluster !== protocolVersion) return;
  const haveOne = async (): Promise<boolean> => {
    const stores = await Promise.all(all.map(async (node) => (await rollout.lab.status(node))?.store));
    return stores.every(
      (store) => store?.clusterId && store.clusterId === stores[0]?.clusterId && store.state !== 'conflict',
    );
  };
  await until('all nodes to have the same cluster id, and no conflict', haveOne, patienceMs);
}

async function expectFinishRefused(rollout: Rollout, asked: number): Promise<void> {
  if (rollout.release.protocol === protocolVersion) return;
  const { code, out, err } = await rollout.cli(asked, '--json', 'upgrade', 'finish');
  if (code !== 3) throw new Error(`'holdfast upgrade finish' was not refused, but ended with ${code}: ${err || out}`);
}

async function expectNamedAsOld(rollout: Rollout, asked: number, old: number): Promise<void> {
  const name = `node${old}`;
  const isNamed = async (): Promise<boolean> => {
    const { nodes = [], warnings = [] } = (await rollout.lab.status(asked)) ?? {};
    const isKnown = nodes.some((node) => node.name === name && (node.protocol ?? protocolVersion) < protocolVersion);
    return isKnown && warnings.some(({ about, text }) => about === 'versions' && text.includes(name));
  };
  await until(`the status to name ${name} as too old`, isNamed, patienceMs);
  const { out } = await rollout.cli(asked, '--json', 'doctor', '--config', rollout.lab.path(asked, 'holdfast.conf'));
  const findings = JSON.parse(out) as readonly Finding[];
  const isFound = findings.some(
    ({ check, level, text }) => check === 'versions' && level !== 'good' && text.includes(name),
  );
  if (!isFound) throw new Error(`'holdfast doctor' does not name ${name} as too old`);
}

async function expectStandingBack({ lab }: Rollout, node: number): Promise<void> {
  const names = without(node).map((each) => `node${each}`);
  const isNamed = async () =>
    (await lab.status(node))?.warnings.some(
      ({ about, text }) => about === 'versions' && names.every((name) => text.includes(name)),
    );
  await until(`the status of node${node} to name the older agents`, isNamed, patienceMs);
}

// ---- old and new side by side ----

async function expectDiskOk(rollout: Rollout, asked: number): Promise<void> {
  if (!rollout.lab.env.PULSE_DISK) return;
  const isOk = async () => (await rollout.lab.status(asked))?.pulseDisk?.nodes.every(({ state }) => state === 'ok');
  await until(`node${asked} to find the heartbeat disk OK on all nodes`, isOk, patienceMs);
}

/** Each command has to answer, or to refuse with a proper error. Text and JSON take different paths through the code. */
async function expectCliToCope(rollout: Rollout, node: number): Promise<void> {
  const commands = [
    ['status'],
    ['doctor', '--config', rollout.lab.path(node, 'holdfast.conf')],
    ['decisions'],
    ['check', 'ocf:on1'],
    ['disk'],
    ['maintenance', 'enable', 'node1', '--dry-run'],
    ['relocate', 'ocf:on1', 'node3', '--dry-run'],
  ];
  const faults: string[] = [];
  for (const command of commands.flatMap((each) => [each, ['--json', ...each]])) {
    const { code, out, err } = await rollout.cli(node, ...command);
    const said = `${out}${err}`;
    const hasCrashed = typeof code !== 'number' || said === '' || /HF_INTERNAL|^\s+at .*:\d+:\d+\)?$/m.test(said);
    // Exit code 2 would mean that the command line is wrong, so that nothing was tried.
    if (hasCrashed || code === 2)
      faults.push(`'holdfast ${command.join(' ')}' (${code}: ${said.replace(/\s+/g, ' ').slice(0, 160)})`);
  }
  if (faults.length > 0) throw new Error(`the new CLI fails with the old agent: ${faults.join(', ')}`);
}
