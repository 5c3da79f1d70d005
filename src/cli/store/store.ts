/** `holdfast store`, and the check for another cluster's store before a host joins one. */

import { once } from 'node:events';
import { connect } from 'node:net';
import type { Acts } from '../../api/answers.js';
import { HoldfastError } from '../../core/errors.js';
import { configuredResources } from '../../core/state/configured.js';
import { counted, list } from '../../core/text.js';
import { loadConfig, loadConfigOrDefaults } from '../../host/config.js';
import { localTime } from '../../host/os/local-time.js';
import { listStored, type StoredConfiguration, setAsideStopped, storedState } from '../../host/store/offline.js';
import { AgentClient } from '../kit/agent-client.js';
import { type ExitCode, exitCodes, print, printable, printJson, withProgress } from '../kit/output.js';
import { canAsk, requireYes } from '../kit/question.js';

interface StoreOptions {
  readonly json: boolean;
  readonly config: string | undefined;
}

export async function listStore(named: string | undefined, { json, config }: StoreOptions): Promise<ExitCode> {
  const directory = named ?? loadConfig(config).stateDir;
  const entries = await listStored(directory);
  if (json) await printJson({ directory, entries });
  else {
    const rows = [['NAME', 'WRITTEN', 'CLUSTER ID', 'RESOURCES', 'NOTE'], ...entries.map(rowOf)];
    const widths = [0, 1, 2, 3].map((at) => Math.max(...rows.map((row) => row[at]?.length ?? 0)));
    await print(
      rows
        .map((row) =>
          row
            .map((cell, at) => cell.padEnd(widths[at] ?? 0))
            .join('  ')
            .trimEnd(),
        )
        .join('\n'),
    );
  }
  return exitCodes.done;
}

function rowOf({ name, atMs, clusterId, resources, reason, lostChanges, problem }: StoredConfiguration): string[] {
  const note = [reason, lostChanges === null ? null : counted(lostChanges, 'lost change'), problem].filter(
    (part) => part !== null,
  );
  return [name, atMs === null ? '-' : localTime(atMs), clusterId ?? '-', String(resources ?? '-'), note.join(', ')].map(
    (cell) => printable(cell),
  );
}

interface SetAsideOptions extends StoreOptions {
  /** Null if the configuration decides. */
  readonly socket: string | null;
  readonly offline: boolean;
  readonly yes: boolean;
}

const setAsideMs = 120_000;

export async function setAside({ json, socket, config: file, offline, yes }: SetAsideOptions): Promise<ExitCode> {
  if (!yes) await confirm(offline);
  // The admin group may not be able to read the default file.
  const config = offline || file !== undefined ? loadConfig(file) : loadConfigOrDefaults(file).config;
  let archive: string | null;
  if (offline) {
    for (const path of new Set([socket ?? config.socket, config.socket])) await refuseIfListening(path);
    archive = await setAsideStopped(config.stateDir);
  } else {
    const client = new AgentClient(socket ?? config.socket);
    ({ archive } = await withProgress(
      'the archive',
      client.change<Acts['/v1/store/set-aside']>('/v1/store/set-aside', {}, setAsideMs),
    ));
  }
  const done = archive === null ? 'the log of this node was empty' : `the log of this node is archived as ${archive}`;
  const next = offline
    ? 'this host can now join a cluster'
    : 'its agent restarts, and takes the log of the other nodes';
  await (json ? printJson({ archive }) : print(printable(`${done}: ${next}`)));
  return exitCodes.done;
}

async function confirm(isOffline: boolean): Promise<void> {
  const claim = isOffline
    ? 'none of the resources in its log runs on this host'
    : 'the other nodes have the configuration to keep';
  if (!canAsk()) throw new HoldfastError('HF_ARGUMENT', `nothing was changed: check that ${claim}, then add --yes`);
  await requireYes(`This archives and empties the store. Have you checked that ${claim}?`);
}

/** An agent that hangs does not answer either, so only a closed socket counts. */
async function refuseIfListening(path: string): Promise<void> {
  const socket = connect({ path });
  const isClosed = await once(socket, 'connect').then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOENT' || code === 'ECONNREFUSED',
  );
  socket.destroy();
  if (!isClosed)
    throw new HoldfastError(
      'HF_CONFLICT',
      `an agent is using the store: run 'systemctl stop holdfast' first, or omit --offline`,
    );
}

/**
 * For a host that is in no cluster. The agent deals with a damaged store, and drops that of Debian's sample cluster.
 * @param founderId its node id if it creates the cluster, which may grow from what the host has run alone
 * @throws HF_EXISTS
 */
export async function refuseOtherStore(
  founderId: number | null,
  stateDir = loadConfigOrDefaults(undefined).config.stateDir,
): Promise<void> {
  const state = await storedState(stateDir).catch((error: unknown) => {
    if (error instanceof HoldfastError) return null;
    throw error;
  });
  if (state === null) return;
  const nodes = Object.values(state.nodes);
  const resources = configuredResources(state).length;
  if (nodes.length <= 1 && (resources === 0 || nodes[0]?.nodeId === founderId)) return;
  const cause = `${stateDir} has the store of an earlier cluster (${list(nodes.map(({ name }) => name))}; ${counted(resources, 'resource')})`;
  const remedy =
    "run 'systemctl stop holdfast' and 'holdfast store set-aside --offline' on this host, or add --keep-store if this is that cluster";
  throw new HoldfastError('HF_EXISTS', `${cause}: ${remedy}`);
}
