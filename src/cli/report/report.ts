/** `holdfast report`: writes one archive with what a bug report needs, and without secrets. */

import { type FileHandle, open, rm } from 'node:fs/promises';
import { arch, hostname, release } from 'node:os';
import { packageVersion } from '../../api/version.js';
import type { Exported } from '../../control/configuration/export.js';
import type { FailedStarts } from '../../control/node-records.js';
import { HoldfastError } from '../../core/errors.js';
import { isSecret } from '../../core/secrets.js';
import { secretMarksOf } from '../../core/state/settings.js';
import { defaultConfigFile, loadConfigOrDefaults } from '../../host/config.js';
import { configurationText } from '../configuration/toml-writer.js';
import { AgentClient } from '../kit/agent-client.js';
import {
  type ExitCode,
  exitCodes,
  output,
  print,
  printable,
  printJson,
  warn,
  withEscapedControls,
} from '../kit/output.js';
import { SignOffRecords } from '../sign-off/record.js';
import { archiveOf } from './archive.js';
import { corosyncConf, holdfastConf, journalOf, packageVersions, type Redacted } from './host-files.js';
import { redacted, Scrubber } from './scrubber.js';

export interface ReportOptions {
  readonly json: boolean;
  /** The agent's socket; null for the configured one. */
  readonly socket: string | null;
  /** The agent's configuration file, if the user named one. */
  readonly config: string | undefined;
  readonly file: string | undefined;
  /** Include the values of the resources' parameters, except for known secrets. */
  readonly withParameters?: boolean;
  /** Ask the other nodes for their records, too. */
  readonly isClusterWide?: boolean;
}

/** Runs another command of this program. */
type Run = (args: readonly string[]) => Promise<unknown>;

interface Missing {
  readonly name: string;
  readonly reason: string;
}

interface Collected {
  readonly files: ReadonlyMap<string, string>;
  readonly missing: readonly Missing[];
}

const exportMs = 60_000;

export async function report(options: ReportOptions, run: Run): Promise<ExitCode> {
  const now = new Date();
  const host = hostname()
    .replace(/[^\w-].*/, '')
    .slice(0, 32);
  const directory = `holdfast-report-${host}-${now.toISOString().replace(/[-:]|\.\d+/g, '')}`;
  const path = options.file ?? `${directory}.tar.gz`;
  const file = await create(path);
  let collected: Collected;
  try {
    collected = await collect(options, run);
    const files = new Map([...collected.files].map(([name, text]) => [`${directory}/${name}`, text]));
    await file.writeFile(archiveOf(files, now.getTime())).catch((error) => Promise.reject(cannotWrite(path, error)));
  } catch (error) {
    await rm(path, { force: true });
    throw error;
  } finally {
    await file.close();
  }
  const { files, missing } = collected;
  for (const { name, reason } of options.json ? [] : missing) warn(`cannot collect ${name}: ${reason}`);
  if (options.json) await printJson({ file: path, files: [...files.keys()], missing });
  else
    await print(
      `wrote ${printable(path)}: it has no known secrets, but names and addresses; read it before you share it`,
    );
  return exitCodes.done;
}

/** An existing file is refused: it may be readable by others, or a link that another user has placed. */
async function create(path: string): Promise<FileHandle> {
  return open(path, 'wx', 0o600).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw cannotWrite(path, error);
    throw new HoldfastError('HF_EXISTS', `${path} already exists: remove it, or name another file`);
  });
}

function cannotWrite(path: string, { code }: NodeJS.ErrnoException): HoldfastError {
  return new HoldfastError('HF_OUTPUT', `cannot write ${path} (${code}): name a file in a writable directory`);
}

async function collect(options: ReportOptions, run: Run): Promise<Collected> {
  const { config } = loadConfigOrDefaults(options.config);
  const socket = options.socket ?? config.socket;
  const client = new AgentClient(socket);
  const missing: Missing[] = [];
  const attempt = <Result>(name: string, get: Promise<Result>): Promise<Result | null> =>
    get.catch((error: Error) => {
      missing.push({ name, reason: error.message });
      return null;
    });

  // The secrets come first, because everything else is scrubbed of them.
  const confPath = process.env.COROSYNC_MAIN_CONFIG_FILE ?? '/etc/corosync/corosync.conf';
  const confs: Readonly<Record<string, Redacted | null>> = {
    'holdfast.conf': await attempt('holdfast.conf', holdfastConf(options.config ?? defaultConfigFile)),
    'corosync.conf': await attempt('corosync.conf', corosyncConf(confPath)),
  };
  const exported = await attempt('configuration.toml', client.get('/v1/configuration', {}, exportMs));
  const known = exported ? Promise.resolve(Object.values(exported.secrets)) : secretsOfResources(client);
  const secrets = await attempt('the status and the history', known);
  // Root gets the values of parameters in the agent's messages, so those need the list of secrets.
  const status = secrets && (await attempt('status.json', client.get('/v1/status')));
  const scrubber = new Scrubber(
    [...(secrets ?? []), ...Object.values(confs).flatMap((conf) => conf?.secrets ?? [])],
    [
      ...(status?.nodes.map(({ name }) => name) ?? []),
      ...(status?.services.map(({ sid }) => sid) ?? []),
      ...Object.values(exported?.configuration.resources ?? {}).map(({ agent }) => String(agent)),
    ],
  );

  const files = new Map<string, string>();
  const add = async (name: string, get: Promise<string>): Promise<void> => {
    const text = await attempt(name, get);
    if (text !== null) files.set(name, `${scrubber.text(text).trimEnd()}\n`);
  };
  const jsonOf = (value: object): string => `${withEscapedControls(JSON.stringify(scrubber.value(value), null, 2))}\n`;
  const command = (...args: readonly string[]) => outputOf(() => run(['--socket', socket, ...args]));
  const withConfig = options.config === undefined ? [] : ['--config', options.config];
  for (const [name, conf] of Object.entries(confs)) if (conf !== null) await add(name, Promise.resolve(conf.text));
  if (exported !== null)
    files.set(
      'configuration.toml',
      `${configurationText(scrubber.value(withoutValues(exported, options.withParameters === true)))}\n`,
    );
  if (secrets !== null) {
    await add('status.txt', command('status', '--verbose'));
    if (status !== null) files.set('status.json', jsonOf(status));
    await add('timing.txt', command('timing'));
    await add('incidents.txt', command('incidents', '--since', '52w'));
    await add('decisions.txt', command('decisions', '--limit', '1000'));
    const failed = await attempt('failed-starts.json', client.get('/v1/failed-starts'));
    if (failed !== null) files.set('failed-starts.json', jsonOf(withoutOutput(failed)));
    for (const { nodeId, name } of (options.isClusterWide && status?.nodes) || []) {
      for (const record of ['resets', 'history'] as const) {
        // A path in the archive has at most 100 bytes.
        const path = `nodes/${`${nodeId}-${name}`.replace(/[^\w-]/g, '_').slice(0, 15)}-${record}.json`;
        const answer = await attempt(path, client.get(`/v1/nodes/{node}/${record}`, { name }));
        if (answer !== null) files.set(path, jsonOf(answer));
      }
    }
  }
  await add('doctor.txt', command('doctor', ...withConfig));
  await add('resets.txt', command('why', '--all', ...withConfig));
  await add('last-reset.txt', command('why', ...withConfig));
  await add('watchdogs.txt', command('watchdog', 'list', ...withConfig));
  await add('validations.txt', command('watchdog', 'validate', '--all', ...withConfig));
  if ((await new SignOffRecords(config.stateDir).all().catch(() => [])).length > 0)
    await add('sign-off.txt', command('sign-off', '--all'));
  const system = `holdfast ${packageVersion}\nnode ${process.versions.node}\nlinux ${release()} ${arch()}\n`;
  await add(
    'versions.txt',
    attempt('the versions of packages', packageVersions()).then((text) => system + (text ?? '')),
  );
  for (const unit of ['holdfast', 'corosync']) await add(`journal-${unit}.txt`, journalOf(`${unit}.service`));
  const reasons = scrubber.value(missing);
  if (reasons.length > 0) files.set('missing.txt', reasons.map(({ name, reason }) => `${name}: ${reason}\n`).join(''));
  return { files, missing: reasons };
}

/** For an agent that is too old or too busy to export. No agent shows the passwords of fence devices or channels. */
async function secretsOfResources(client: AgentClient): Promise<string[]> {
  const { resources } = await client.get('/v1/resources');
  return resources.flatMap(({ parameters, probe, ...settings }) => [
    ...Object.entries(parameters).flatMap(([name, value]) =>
      value !== null && isSecret(name, value, secretMarksOf(settings.sid, settings)) ? [value] : [],
    ),
    probe.replace(/^command:\S*\s*|^[^?]*\??/, ''),
  ]);
}

/** Even the harmless values are left out unless they are asked for. So are UEFI variables, whatever the agent has exported. */
function withoutValues({ configuration }: Exported, keepsParameters: boolean): Exported['configuration'] {
  const resources = JSON.stringify(configuration.resources, (key, value) => {
    if (key !== 'parameters' || keepsParameters) return key === 'uefi-variables' ? redacted : value;
    return Object.fromEntries(Object.keys(value).map((name) => [name, redacted]));
  });
  return { ...configuration, resources: JSON.parse(resources) };
}

/** The command line of a unit, and what any program prints, may have a password that Holdfast does not know. */
function withoutOutput({ failedStarts, unknown }: FailedStarts): FailedStarts {
  return {
    failedStarts: failedStarts.map((each) => ({
      ...each,
      command: each.command?.split(' ')[0] ?? null,
      lastLines: [],
    })),
    unknown,
  };
}

/** Returns what a command prints, with its warnings. */
async function outputOf(command: () => Promise<unknown>): Promise<string> {
  const parts: string[] = [];
  const stream = {
    write(text: string, done?: () => void): boolean {
      parts.push(text);
      done?.();
      return true;
    },
  };
  const before = { ...output };
  Object.assign(output, { stdout: stream, stderr: stream });
  try {
    await command();
    return parts.join('');
  } finally {
    Object.assign(output, before);
  }
}
