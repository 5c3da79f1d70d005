/**
 * Throws from each function of the core in turn, at every call and on all nodes. Only the functions that
 * src/core/node/lease-path.md names may cost a lease, and each of them has to be able to.
 *
 * A function throws in the first story that reaches it, and in those that are about its file. With THROW=all it throws
 * in every story that reaches it, which takes an hour. THROW=TEXT does so for the functions whose `file name` has TEXT.
 */

import { readFileSync } from 'node:fs';
import t from 'tap';
import { instrumented, type Probe } from '../../fixtures/core/exceptions/instrument.js';
import type * as Stories from '../../fixtures/core/exceptions/stories.js';

const pathPage = 'src/core/node/lease-path.md';
const wanted = process.env.THROW === 'all' ? '' : process.env.THROW;

const probe: Probe = { isAgent: false, watched: new Uint8Array(), enter: () => undefined };
const entry = new URL('../../fixtures/core/exceptions/stories.js', import.meta.url);
const { module, names } = await instrumented<typeof Stories>(entry, probe);
probe.watched = new Uint8Array(names.length);

/** Returns the functions in the page's tables, each with whether it is needed only while the disk carries the leases. */
function readPath(): Map<string, { readonly isForDisk: boolean }> {
  const path = new Map<string, { isForDisk: boolean }>();
  for (const section of readFileSync(new URL(`../../../../${pathPage}`, import.meta.url), 'utf8').split(/^## /m))
    for (const [, file, functions = ''] of section.matchAll(/^\| `(\S+)` \| (.*) \|$/gm))
      for (const [, name] of functions.matchAll(/`(\S+?)`/g))
        path.set(`${file} ${name}`, { isForDisk: section.startsWith('While only the heartbeat disk') });
  return path;
}
const path = readPath();

interface Scene {
  readonly story: Stories.Story;
  readonly isLeaseOnly: boolean;
  readonly reached: Set<string>;
}

const titleOf = ({ story, isLeaseOnly }: Scene): string =>
  `"${story.name}"${isLeaseOnly ? ', while another bug leaves all agents only their leases' : ''}`;

async function rehearse(story: Stories.Story, isLeaseOnly: boolean): Promise<Scene> {
  const scene = { story, isLeaseOnly, reached: new Set<string>() };
  probe.enter = (id) => {
    probe.watched[id] = 0;
    scene.reached.add(names[id] ?? '');
  };
  const { harm } = await module.play(story, { isLeaseOnly, isHurried: false, begin: () => probe.watched.fill(1) });
  probe.watched.fill(0);
  t.equal(harm, null, `no harm is done in ${titleOf(scene)}`);
  return scene;
}

const thrown = new Set<string>();
let runs = 0;

async function throwFrom(name: string, { story, isLeaseOnly }: Scene, isHurried: boolean): Promise<Stories.Outcome> {
  runs++;
  probe.enter = () => {
    thrown.add(name);
    throw module.plantedError;
  };
  const begin = (): void => {
    probe.watched[names.indexOf(name)] = 1;
  };
  try {
    return await module.play(story, { isLeaseOnly, isHurried, begin });
  } catch (error) {
    if (error !== module.plantedError) throw error;
    return { harm: 'nothing in the agent has caught the exception', parts: new Set(), hasFailedOver: false };
  } finally {
    probe.watched.fill(0);
  }
}

const scenes: Scene[] = [];
for (const isLeaseOnly of [false, true])
  for (const story of module.stories) scenes.push(await rehearse(story, isLeaseOnly));

const isFor = ({ story, isLeaseOnly }: Scene, name: string): boolean =>
  isLeaseOnly ? story.leasesBy !== undefined : story.about?.test(name.split(' ')[0] ?? '') === true;
/** What such a story shows takes its full time. */
const isTimed = ({ hasBmcs, leasesBy }: Stories.Story): boolean => hasBmcs === true || leasesBy !== undefined;
const isWanted = (name: string): boolean => name.includes(wanted ?? '');
const costsOnlySpeed = (name: string): boolean => /^node\/fence-devices\/(?!contained)/.test(name);

t.test('an exception off the path of the lease resets no node, and runs nothing twice', async (t) => {
  const failures: string[] = [];
  for (const name of names.filter(isWanted)) {
    const named = path.get(name);
    const reaching = scenes.filter(
      ({ story, reached }) =>
        reached.has(name) && (named === undefined || (named.isForDisk && story.leasesBy !== 'disk')),
    );
    for (const scene of reaching) {
      const isThorough = wanted !== undefined || isFor(scene, name);
      if (!isThorough && scene !== reaching[0]) continue;
      const { harm, parts, hasFailedOver } = await throwFrom(
        name,
        scene,
        wanted === undefined && !(isThorough && isTimed(scene.story)),
      );
      const mustFailOver = costsOnlySpeed(name) && isThorough && !scene.isLeaseOnly && scene.story.failsOver;
      const isStalled = mustFailOver && (!hasFailedOver || parts.has('core'));
      if (harm === null && !isStalled) continue;
      failures.push(
        `${name}: ${harm ?? 'more than the fence devices has stopped, see contained.ts'}, in ${titleOf(scene)}`,
      );
      break;
    }
  }
  const advice =
    "each of these is called on the lease's path, by node/lease-only.ts or while an agent starts. If leases can do " +
    `without it, call it from elsewhere or through 'contain'. If not, name it in ${pathPage}. THROW=NAME repeats one`;
  t.strictSame(failures, [], failures.length === 0 ? 'in no story' : advice);
});

t.test('each function that is named can cost a lease', async (t) => {
  const stale: string[] = [];
  for (const [name, { isForDisk }] of [...path].filter(([name]) => isWanted(name))) {
    const reaching = scenes.filter(
      ({ story, reached }) => reached.has(name) && (!isForDisk || story.leasesBy === 'disk'),
    );
    // The likeliest first.
    const rank = ({ story, isLeaseOnly }: Scene): number =>
      Number(isLeaseOnly) * 2 + Number(story.leasesBy !== undefined);
    let isNeeded = false;
    for (const scene of reaching.sort((a, b) => rank(b) - rank(a)))
      isNeeded ||= (await throwFrom(name, scene, scene.story.leasesBy === undefined)).harm !== null;
    if (!isNeeded) stale.push(names.includes(name) ? name : `${name} (there is no such function)`);
  }
  const advice = `no lease depends on these: remove them from ${pathPage}, or add a story in which one does`;
  t.strictSame(stale, [], stale.length === 0 ? 'in some story' : advice);
});

t.test('the stories reach most of the core', async (t) => {
  const unreached = names.filter((name) => !scenes.some(({ reached }) => reached.has(name)));
  const offPath = [...thrown].filter((name) => !path.has(name)).length;
  t.comment(`${names.length} functions: ${path.size} on the path, ${offPath} others thrown from in ${runs} runs`);
  t.comment(`${unreached.length} are never reached: ${unreached.join(', ')}`);
  t.equal(new Set(names).size, names.length, 'each function has a name of its own');
  t.ok(unreached.length < names.length / 4, 'if not, add a story to test/fixtures/core/exceptions/stories.ts');
});
