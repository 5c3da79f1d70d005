/** `holdfast completion --names KIND`: the names that the completion script offers, one per line. */

import type { Reads } from '../../api/answers.js';
import { HoldfastError } from '../../core/errors.js';
import { type ClusterOption, clusterOptions, resourceSettings } from '../../core/state/settings.js';
import { AgentClient } from '../kit/agent-client.js';
import { printLines } from '../kit/answers.js';
import { printable } from '../kit/output.js';
import { type NameKind, optionWords, resourceTypes } from './values.js';

/** The shell takes no keys while it waits. */
const timeoutMs = 3_000;

type Read = <Path extends keyof Reads>(path: Path) => Promise<Reads[Path]>;

const lookups: Readonly<Record<NameKind, (read: Read) => Promise<readonly string[]>>> = {
  resource: async (read) => (await read('/v1/status')).services.map(({ sid }) => sid),
  stack: async (read) => (await read('/v1/status')).services.flatMap(({ stack }) => stack?.name ?? []),
  node: async (read) => (await read('/v1/status')).nodes.map(({ name }) => name),
  'fence-device': async (read) => (await read('/v1/fence-devices')).devices.map(({ id }) => id),
  guest: async (read) => (await read('/v1/guests')).guests.map(({ sid }) => sid),
  group: async (read) => (await read('/v1/groups')).groups.map(({ name }) => name),
  rule: async (read) => (await read('/v1/rules')).rules.map(({ rule }) => rule.id),
  incident: async (read) => (await read('/v1/incidents')).incidents.map(({ id }) => id),
  agent: async (read) => (await read('/v1/agents')).agents.flatMap((agent) => [agent, agent.replace(/.*:/, '')]),
  warning: async () => Object.keys((await import('../../status/warnings/table.js')).warningTable),
  type: async () => resourceTypes.map((type) => `${type}:`),
  setting: async () => Object.values(resourceSettings).map(({ flag }) => flag),
  option: async () =>
    Object.values<ClusterOption>(clusterOptions).flatMap((row) => {
      const words = optionWords(row);
      return (words.length === 0 ? [''] : words).map((word) => `${row.pveName}=${word}`);
    }),
};

/** @throws HF_ARGUMENT for an unknown kind */
export async function printNames(kind: string, socket: string): Promise<void> {
  const lookUp = Object.entries(lookups).find(([name]) => name === kind)?.[1];
  if (lookUp === undefined)
    throw new HoldfastError('HF_ARGUMENT', `--names must be one of ${Object.keys(lookups).join(', ')}, not "${kind}"`);
  const names = await lookUp((path) => new AgentClient(socket).get(path, {}, timeoutMs));
  // A name with a control character cannot be typed, and a line break would make two names of it.
  await printLines([...new Set(names)].filter((name) => printable(name) === name));
}
