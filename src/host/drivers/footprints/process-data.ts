/** Works out from the processes of a workload where it keeps its data, and under which ids it writes. */

import type { Trait } from '../../../core/state/footprint.js';
import type { Observation } from '../../../ports/observer.js';
import { readMountPoints } from '../../os/mounts.js';
import { dataPathOf, isBlockDevice, isStateDirectory, mayHoldData, outermost } from './data-paths.js';
import type { Processes, SeenProcess } from './processes.js';
import type { RecentWrites } from './recent-writes.js';

/** What a workload's definition adds to its processes. */
export interface Surroundings {
  /** They are data, whether they are in use or not. */
  readonly stateDirectories: readonly string[];
  /** The directories that it was given. They are data once it has written there. */
  readonly givenDirectories: readonly string[];
  /**
   * The same, or if they belong to its user: it may keep its data in memory until it stops. They count only for a workload that
   * has no other data, because another instance of its program may write there too.
   */
  readonly packageDirectories: readonly string[];
  /** When it was started, by the wall clock. */
  readonly sinceS: number;
  /** A start waits for the result, and it has hardly had time to write. */
  readonly hasJustStarted?: boolean;
  /** systemd chooses its ids, and hands its data over to them. */
  readonly hasDynamicUser: boolean;
}

/** What is remembered of one run, so that an idle workload costs only the scan of its processes. */
export interface RunMemory {
  /** By the path that a process sees, the same on the host. */
  readonly onHost: Map<string, readonly (string | null)[]>;
  /** The directories in which it has been seen to write. */
  readonly written: Set<string>;
  /** No search of those is needed before this time of the wall clock. */
  searchedS: number;
}

export function newRunMemory(): RunMemory {
  return { onHost: new Map(), written: new Set(), searchedS: 0 };
}

/** The clock of a file server may lag. */
const skewS = 60;

export class ProcessData {
  readonly #processes: Processes;
  readonly #writes: RecentWrites;

  constructor(processes: Processes, writes: RecentWrites) {
    this.#processes = processes;
    this.#writes = writes;
  }

  async observe(all: readonly SeenProcess[], surroundings: Surroundings, memory: RunMemory): Promise<Observation> {
    const living = all.filter(({ cwd }) => cwd !== '');
    const open = new Map(living.map((process) => [process, openPathsOf(process, memory)]));
    const hasOpen = surroundings.stateDirectories.length > 0 || [...open.values()].some((paths) => paths.length > 0);
    const failure = await this.#search(living, surroundings, memory, hasOpen).catch(({ message }: Error) => message);
    const uses = await Promise.all(
      living.map(async (process) => ({ process, paths: await this.#onHost(process, memory) })),
    );
    const given = [...surroundings.givenDirectories, ...surroundings.packageDirectories];
    const found = uses.flatMap(({ paths }) => paths);
    const paths = [...surroundings.stateDirectories, ...given.filter((each) => memory.written.has(each)), ...found];
    const data = await withoutContained(paths.filter((path) => path !== null));
    const writers = uses.flatMap(({ process, paths }) => (paths.length > 0 ? process : []));
    const hasIds = data.length > 0 && !surroundings.hasDynamicUser;
    // After its first search, hung storage must not take the failover from a workload that has never written there.
    const unknown = whyUnknown(all, found) ?? (memory.searchedS === 0 ? failure : undefined);
    return {
      data,
      ...(unknown !== undefined && { unknown }),
      traits: hasIds ? (writers.length > 0 ? writers : living).flatMap(idsOf) : [],
    };
  }

  /** Notes the directories in which it has written, or which it has chosen to work in and owns. */
  async #search(all: readonly SeenProcess[], surroundings: Surroundings, memory: RunMemory, hasOpen: boolean) {
    const { givenDirectories, packageDirectories, hasJustStarted } = surroundings;
    const candidates = [...givenDirectories, ...all.flatMap(workPlaceOf), ...(hasOpen ? [] : packageDirectories)];
    const [sinceS, nowS] = [Math.max(surroundings.sinceS, memory.searchedS - skewS), Date.now() / 1_000];
    const search = async (directory: string): Promise<void> => {
      const { owner, writers } = (await this.#writes.in(directory, sinceS)) ?? {};
      const isChosen = !givenDirectories.includes(directory) && !directory.startsWith('/opt/');
      const isMeant = ({ user, cwd }: SeenProcess) =>
        packageDirectories.includes(directory) ? user.id !== '0' : isChosen && cwd === directory;
      const isOwn = (process: SeenProcess) => process.user.id === owner && isMeant(process);
      if (all.some((process) => isOwn(process) || writers?.has(process.user.id))) memory.written.add(directory);
    };
    const isOpen = (directory: string) => all.some((process) => openPathsOf(process, memory).includes(directory));
    const unsettled = [...new Set(candidates)].filter((each) => mayHoldData(each) && !memory.written.has(each));
    const isDue = (directory: string) => !(hasJustStarted && givenDirectories.includes(directory));
    await Promise.all(unsettled.filter((each) => isDue(each) && !isOpen(each)).map(search));
    if (!hasJustStarted) memory.searchedS = nowS;
    return undefined;
  }

  async #onHost(process: SeenProcess, memory: RunMemory): Promise<(string | null)[]> {
    const translate = async (path: string) => {
      const known = memory.onHost.get(path) ?? (await this.#processes.onHost(process, [path]));
      memory.onHost.set(path, known);
      return known;
    };
    return (await Promise.all(openPathsOf(process, memory).map(translate))).flat();
  }
}

/** A server that has locked itself into an empty directory keeps nothing there. */
function workPlaceOf({ cwd, root }: SeenProcess): string[] {
  return cwd !== root && mayHoldData(cwd) && !cwd.endsWith(' (deleted)') ? [cwd] : [];
}

function openPathsOf(process: SeenProcess, { written }: RunMemory): string[] {
  const workPlace = workPlaceOf(process).filter((cwd) => isStateDirectory(cwd) || written.has(cwd));
  return [...new Set([...workPlace, ...process.written.flatMap((file) => dataPathOf(file) ?? [])])];
}

/** A directory on another mount has to be compared by itself. */
async function withoutContained(paths: readonly string[]): Promise<string[]> {
  if (new Set(paths).size <= 1) return paths.slice(0, 1);
  return outermost(paths, await readMountPoints());
}

function whyUnknown(all: readonly SeenProcess[], found: readonly (string | null)[]): string | undefined {
  if (all.length > 0 && all.every(({ cwd }) => cwd === '')) return 'its processes cannot be inspected';
  if (found.includes(null)) return 'it writes to a file system that only its own processes have mounted';
  const device = all.flatMap(({ written }) => written).find(isBlockDevice);
  return device && `it writes to the device ${device} itself`;
}

/** Root has the same id everywhere, and an id without a name comes from the definition. */
function idsOf({ user, group }: SeenProcess): Trait[] {
  const accounts = [{ kind: 'user', ...user } as const, { kind: 'group', ...group } as const];
  return accounts.flatMap(({ kind, id, name }) => (id === '0' || id === name ? [] : { kind, name, value: id }));
}
