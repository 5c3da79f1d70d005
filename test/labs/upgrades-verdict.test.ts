import t from 'tap';
import { type Commit, type Evidence, faultsIn, longestGapMs } from '../../scripts/labs/upgrades/verdict.js';

const instance = { instance: 'a', node: 'node1', pid: 1, fromMs: 0, toMs: 60_000, stopped: false };
const node = { name: 'node1', resets: 0, boots: 1, expectedBoots: 1, missingChanges: 0 };
const resource = { sid: 'ocf:a', instances: [instance], doubleRuns: [], failovers: 0, isRunning: true };
const commits = Array.from({ length: 60 }, (_, s): Commit => {
  return { name: `change-${s}`, node: 1, side: s < 30 ? 'old' : 'new', atMs: s * 1_000 };
});
const good: Evidence = {
  fromMs: 0,
  toMs: 60_000,
  nodes: [node],
  resources: [resource],
  commits,
  views: 6,
  disturbances: 3,
};
const withoutCommits = (fromS: number, toS: number) => commits.filter((_, s) => s < fromS || s >= toS);

t.test('an upgrade passes with one start for each resource and each failover', async (t) => {
  t.strictSame(faultsIn(good), []);
  t.strictSame(faultsIn({ ...good, resources: [{ ...resource, instances: [instance, instance], failovers: 1 }] }), []);
  t.equal(longestGapMs({ ...good, commits: withoutCommits(10, 15) }), 6_000);
});

t.test('each broken promise fails it', async (t) => {
  const cases: readonly (readonly [Partial<Evidence>, string])[] = [
    [{ nodes: [{ ...node, resets: 1 }] }, 'node1 was reset by its watchdog'],
    [{ nodes: [{ ...node, boots: 2 }] }, 'node1 has booted 2 times, not 1'],
    [{ nodes: [{ ...node, missingChanges: 2 }] }, 'node1 lacks 2 committed changes'],
    [{ resources: [{ ...resource, instances: [instance, instance] }] }, 'ocf:a was started 2 times, not 1'],
    [{ resources: [{ ...resource, failovers: 1 }] }, 'ocf:a was started 1 times, not 2'],
    [{ resources: [{ ...resource, doubleRuns: ['ran twice'] }] }, 'ocf:a ran twice'],
    [{ resources: [{ ...resource, isRunning: false }] }, 'ocf:a does not run in the end'],
    [{ commits: withoutCommits(0, 13) }, 'nothing was committed for 13.0 s'],
    [{ commits: withoutCommits(10, 22) }, 'nothing was committed for 13.0 s'],
    [{ commits: withoutCommits(48, 60) }, 'nothing was committed for 13.0 s'],
    [{ commits: commits.map((each) => ({ ...each, side: 'old' })) }, 'nothing was committed through the new agents'],
    [{ views: 13 }, '13 views were formed for 3 restarts and losses'],
  ];
  for (const [change, fault] of cases) t.strictSame(faultsIn({ ...good, ...change }), [fault]);
});
