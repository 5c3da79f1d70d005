/** Asks Docker and Podman about images, volumes and networks, through their command lines, which agree in this. */

import * as z from 'zod';
import { HoldfastError } from '../../../core/errors.js';
import type { CommandRunner } from '../../os/process.js';
import { runProgram, unquoted } from '../../os/programs.js';
import { bareId, type Container, containerSchema, type Engine } from './container.js';

const imageSchema = z
  .object({
    Id: z.string(),
    Created: z.string().nullish(),
    RepoDigests: z.array(z.string()).nullish(),
    Config: z.object({ Volumes: z.record(z.string(), z.unknown()).nullish() }).nullish(),
  })
  .transform(({ Id, Created, RepoDigests, Config }) => ({
    id: bareId(Id),
    /** By the wall clock; 0 if it does not say. */
    builtMs: Date.parse(Created ?? '') || 0,
    /** The references by which a registry has exactly this image. Podman also makes one up for a local image. */
    digests: (RepoDigests ?? []).filter((each) => !each.startsWith('localhost/')),
    /** The paths that it declares as volumes. */
    volumes: Object.keys(Config?.Volumes ?? {}),
  }));

const volumeSchema = z
  .object({
    Name: z.string(),
    Driver: z.string(),
    Mountpoint: z.string(),
    Options: z.record(z.string(), z.string()).nullish(),
  })
  .transform(({ Name, Driver, Mountpoint, Options }) => ({
    name: Name,
    driver: Driver,
    directory: Mountpoint,
    options: Options ?? {},
  }));

export type Image = z.output<typeof imageSchema>;
export type Volume = z.output<typeof volumeSchema>;

const answerMs = 20_000;
const pullMs = 600_000;

/** Each method rejects with HF_BUSY if the engine does not answer. */
export class Engines {
  readonly #run: CommandRunner;

  constructor(run: CommandRunner) {
    this.#run = run;
  }

  /** Returns null if this node has no image with that reference or id. */
  async image(engine: Engine, reference: string): Promise<Image | null> {
    const [image] = await this.#inspect(engine, 'image', [reference], imageSchema);
    return image ?? null;
  }

  /** Leaves out those that this node does not have. */
  volumes(engine: Engine, names: readonly string[]): Promise<Volume[]> {
    return this.#inspect(engine, 'volume', names, volumeSchema);
  }

  containers(engine: Engine, names: readonly string[]): Promise<Container[]> {
    return this.#inspect(engine, 'container', names, containerSchema);
  }

  async networks(engine: Engine): Promise<string[]> {
    return (await this.#ask(engine, ['network', 'ls', '--format', '{{.Name}}'])).split('\n');
  }

  async pull(engine: Engine, reference: string): Promise<void> {
    await this.#ask(engine, ['pull', '--quiet', '--', reference], pullMs);
  }

  async tag(engine: Engine, source: string, reference: string): Promise<void> {
    await this.#ask(engine, ['tag', '--', source, reference]);
  }

  /** The exit status is the same for a missing object and for an engine that is down, so a listing tells these apart. */
  async #inspect<Result>(engine: Engine, kind: string, names: readonly string[], schema: z.ZodType<Result>) {
    if (names.length === 0) return [];
    const end = await this.#try(engine, [kind, 'inspect', '--', ...names], answerMs);
    if (end.failure !== null) await this.#ask(engine, [kind, 'ls', '--quiet']);
    if (end.kind !== 'exit' || (end.failure === null && end.stdout === ''))
      throw silent(engine, [kind, 'inspect'], end.failure ?? 'its answer was lost');
    return z.array(schema).parse(JSON.parse(end.stdout.trim() || '[]') ?? []);
  }

  async #ask(engine: Engine, args: readonly string[], timeoutMs = answerMs): Promise<string> {
    const { failure, stdout } = await this.#try(engine, args, timeoutMs);
    if (failure !== null) throw silent(engine, args, failure);
    return stdout;
  }

  #try(engine: Engine, args: readonly string[], timeoutMs: number) {
    // The logins of registries are in root's home.
    const call = { name: engine, file: engine, args, timeoutMs, environment: { HOME: '/root' } };
    return runProgram({ ...call, keepBytes: 4 * 1024 * 1024, explain: unquoted }, this.#run);
  }
}

function silent(engine: Engine, args: readonly string[], failure: string | null): HoldfastError {
  const command = [engine, ...args.filter((word) => !/^(--|\{)/.test(word))].join(' ');
  return new HoldfastError('HF_BUSY', `'${command}' has failed (${failure}): run it on this node to see why`);
}
