/**
 * Reads from a command line which containers it runs. Docker does not know which unit has asked for a container, so there is no
 * other source for that. All else about them is asked of the engine.
 */

import { basename, dirname, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { composeLabels } from './compose.js';
import type { Container, Engine } from './container.js';

export type EngineCommand = NamedCommand | ComposeCommand;

interface NamedCommand {
  /** `start` needs containers that exist. */
  readonly kind: 'run' | 'start';
  readonly engine: Engine;
  /** None if the engine chooses one. */
  readonly names: readonly string[];
  readonly words: readonly string[];
}

export interface ComposeCommand {
  readonly kind: 'compose';
  readonly engine: 'docker';
  readonly projectDirectory: string;
  readonly project: string | undefined;
  readonly file: string | undefined;
  /** Empty if it runs all. */
  readonly services: readonly string[];
}

const clients = ['docker', 'podman', 'docker-compose'];
const text = { type: 'string' } as const;
const texts = { type: 'string', multiple: true } as const;
const upOptions = {
  timeout: { ...text, short: 't' },
  scale: texts,
  pull: text,
  'exit-code-from': text,
  'wait-timeout': text,
};

/** @param directory the working directory of the command */
export function engineCommandsIn(words: readonly string[], directory: string): EngineCommand[] {
  const starts = words.flatMap((word, at) => (clients.includes(basename(word)) ? at : []));
  return starts.flatMap((at, index) => {
    const [client, rest] = [basename(words[at] ?? ''), words.slice(at + 1, starts[index + 1])];
    const changed = words.slice(0, at).lastIndexOf('cd');
    const cwd = changed < 0 ? directory : resolve(directory, words[changed + 1] ?? '');
    if (client === 'docker-compose') return composeIn(rest, cwd);
    if (rest[0] === 'compose') return client === 'docker' ? composeIn(rest.slice(1), cwd) : [];
    return namedIn(client === 'docker' ? 'docker' : 'podman', rest);
  });
}

function composeIn(words: readonly string[], directory: string): EngineCommand[] {
  const verb = words.findIndex((word) => word === 'up' || word === 'start');
  if (verb < 0) return [];
  const known = { file: { ...texts, short: 'f' }, 'project-name': { ...text, short: 'p' }, 'project-directory': text };
  const { values } = parseArgs({ args: words.slice(0, verb), options: known, strict: false });
  const [first] = [values.file ?? []].flat();
  const file = typeof first === 'string' ? resolve(directory, first) : undefined;
  const { 'project-name': project, 'project-directory': chosen } = values;
  const command = {
    kind: 'compose',
    engine: 'docker',
    projectDirectory: resolve(directory, typeof chosen === 'string' ? chosen : dirname(file ?? './.')),
    project: typeof project === 'string' ? project : undefined,
    file,
    services: parseArgs({ args: words.slice(verb + 1), options: upOptions, strict: false }).positionals,
  } as const;
  return [command];
}

function namedIn(engine: Engine, all: readonly string[]): EngineCommand[] {
  const verb = all.findIndex((word) => ['run', 'start', 'exec'].includes(word));
  const [kind, words] = [all[verb], all.slice(verb + 1)];
  if (kind === 'start') return [{ kind, engine, names: words.filter((word) => /^\w[\w.-]*$/.test(word)), words }];
  const name = /(?:^|\0)--name[=\0]([^\0]+)/.exec(words.join('\0'))?.[1];
  return kind === 'run' ? [{ kind, engine, names: name === undefined ? [] : [name], words }] : [];
}

/** True only with evidence, because such a container is stopped along with the unit. */
export function isRunBy(command: EngineCommand, container: Pick<Container, 'name' | 'image' | 'labels'>): boolean {
  const { name, image, labels } = container;
  if (command.kind !== 'compose') {
    // `--name` may also be an option of the container's own program. Podman completes the reference of an image.
    const namesImage = command.words.some((word) => word.includes('$') || isReferenceTo(word, image));
    return command.names.includes(name) && (command.kind === 'start' || namesImage);
  }
  // Several units may run parts of one directory.
  const { projectDirectory, project, file, services } = command;
  const [firstFile = ''] = labels[composeLabels.files]?.split(',') ?? [];
  return (
    labels[composeLabels.directory] === projectDirectory &&
    // These belong to a resource of the type `compose`.
    labels[composeLabels.services] === undefined &&
    (project === undefined || labels[composeLabels.project] === project) &&
    (file === undefined || resolve(projectDirectory, firstFile) === file) &&
    (services.length === 0 || services.includes(labels[composeLabels.service] ?? ''))
  );
}

export function isReferenceTo(word: string, image: string): boolean {
  return [word, `${word}:latest`].some((each) => `/${image}`.endsWith(`/${each}`));
}
