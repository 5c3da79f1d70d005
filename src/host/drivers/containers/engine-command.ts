/** Reads from the command line of a unit which containers it runs, and what they mount. */

import { basename, dirname, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import type { ComposeCall } from './compose.js';
import type { ContainerData, Engine, Mount } from './container-data.js';

/** `endsWithContainer`: the unit ends with any of its containers, which therefore need no restart policy. */
export type EngineCommand = { readonly endsWithContainer: boolean } & (RunCommand | ComposeCommand);

/** Its `name` is empty if the engine chooses one. */
interface RunCommand extends ContainerData {
  readonly kind: 'run';
  readonly engine: Engine;
  /** Its restart policy. */
  readonly policy: string;
}

export interface ComposeCommand {
  readonly kind: 'compose';
  readonly call: ComposeCall;
  readonly projectDirectory: string;
  readonly project: string | undefined;
  readonly file: string | undefined;
  /** Empty if it runs all. */
  readonly services: readonly string[];
}

const text = { type: 'string' } as const;
const texts = { type: 'string', multiple: true } as const;
/** The options of `run` that take no value. All others do. */
const runSwitches =
  /^(-[ditPq]+|--(rm|rmi|detach|interactive|tty|init|privileged|read-only|replace|quiet|publish-all|no-healthcheck|no-hosts|sig-proxy|oom-kill-disable|env-host|http-proxy|read-only-tmpfs))$/;
const upOptions = {
  timeout: { ...text, short: 't' },
  scale: texts,
  pull: text,
  'exit-code-from': text,
  'wait-timeout': text,
};

/**
 * Returns null if the words do not run containers with Docker or Podman.
 * @param directory the working directory of the unit
 */
export function engineCommandIn(words: readonly string[], directory: string): EngineCommand | null {
  const at = words.findIndex((word) => ['docker', 'podman', 'docker-compose'].includes(basename(word)));
  const [client, rest] = [basename(words[at] ?? ''), words.slice(at + 1)];
  if (at < 0) return null;
  const changed = words.slice(0, at).lastIndexOf('cd');
  const cwd = changed < 0 ? directory : resolve(directory, words[changed + 1] ?? '');
  if (client === 'docker-compose') return composeIn(rest, cwd);
  if (client === 'docker' && rest[0] === 'compose') return composeIn(rest.slice(1), cwd);
  const run = rest.indexOf('run');
  return run < 0 ? null : runIn(client === 'docker' ? 'docker' : 'podman', rest.slice(run + 1), cwd);
}

function composeIn(words: readonly string[], directory: string): EngineCommand | null {
  const verb = words.indexOf('up');
  if (verb < 0) return null;
  const options = words.slice(0, verb);
  const known = { file: { ...texts, short: 'f' }, 'project-name': { ...text, short: 'p' }, 'project-directory': text };
  const { values } = parseArgs({ args: options, options: known, strict: false });
  const [first] = [values.file ?? []].flat();
  const file = typeof first === 'string' ? resolve(directory, first) : undefined;
  const { 'project-name': project, 'project-directory': chosen } = values;
  return {
    kind: 'compose',
    endsWithContainer: words.some((word) => /^--(abort-on-container-exit|exit-code-from)\b/.test(word)),
    call: { directory, options },
    projectDirectory: resolve(directory, typeof chosen === 'string' ? chosen : dirname(file ?? './.')),
    project: typeof project === 'string' ? project : undefined,
    file,
    services: parseArgs({ args: words.slice(verb + 1), options: upOptions, strict: false }).positionals,
  };
}

function runIn(engine: Engine, words: readonly string[], directory: string): EngineCommand {
  const options: (readonly [name: string, value: string])[] = [];
  const rest = [...words];
  let endsWithContainer = true;
  // systemd expands a variable to any number of options.
  while (/^[-$]/.test(rest[0] ?? '')) {
    const word = rest.shift() ?? '';
    if (/^(-[itPq]*d[itPq]*|--detach(=true)?)$/.test(word)) endsWithContainer = false;
    const [, name = word, value] = /^(--[^=]+|-\w)=?(.+)?$/s.exec(word) ?? [];
    if (!runSwitches.test(word) && !word.startsWith('$')) options.push([name, value ?? rest.shift() ?? '']);
  }
  const valuesOf = (...names: readonly string[]) =>
    options.flatMap(([name, value]) => (names.includes(name) ? value : []));
  const mounts = [
    ...valuesOf('-v', '--volume').map((each) => shortMount(each, directory)),
    ...valuesOf('--mount').map(longMount),
    ...valuesOf('--tmpfs').map((each) => longMount(`type=tmpfs,target=${each.split(':', 1)[0]}`)),
  ];
  const [name = '', policy = 'no'] = [valuesOf('--name').at(-1), valuesOf('--restart').at(-1)];
  return { kind: 'run', endsWithContainer, engine, policy, name, image: rest[0] ?? '', mounts };
}

/** `[SOURCE:]TARGET[:OPTIONS]` */
function shortMount(value: string, directory: string): Mount {
  const [first = '', target, flags = ''] = value.split(':');
  if (!target?.startsWith('/')) return { type: 'volume', source: '', target: first, isReadOnly: false };
  const isBind = /^[./$]/.test(first);
  const source = first.startsWith('.') ? resolve(directory, first) : first;
  // With Podman's `O`, writes go to an overlay that is discarded.
  return { type: isBind ? 'bind' : 'volume', source, target, isReadOnly: /(^|,)(ro|O)(,|$)/.test(flags) };
}

/** `KEY=VALUE,...` */
function longMount(value: string): Mount {
  const pairs = value.split(',').map((each) => /^([^=]*)=?(.*)$/s.exec(each)?.slice(1) ?? []);
  const field = (...keys: readonly string[]) => pairs.find(([key = '']) => keys.includes(key))?.[1];
  const settings = pairs.flatMap(([key, each = '']) => (key === 'volume-opt' ? [each.split(/=(.*)/s, 2)] : []));
  return {
    type: field('type') ?? 'volume',
    source: field('source', 'src') ?? '',
    target: field('target', 'destination', 'dst') ?? '',
    isReadOnly: ['', 'true', '1'].includes(field('readonly', 'ro') ?? 'false'),
    created: { driver: field('volume-driver') ?? 'local', options: Object.fromEntries(settings) },
  };
}
