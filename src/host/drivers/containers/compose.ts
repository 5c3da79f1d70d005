/** Runs Docker Compose, which alone reads a project's files. */

import * as z from 'zod';
import { HoldfastError } from '../../../core/errors.js';
import type { CommandRunner } from '../../os/process.js';
import { type Outcome, runProgram } from '../../os/programs.js';
import type { ContainerData, Mount } from './container-data.js';

/** Where Compose is run, and its options before the verb. */
export interface ComposeCall {
  readonly directory: string;
  readonly options: readonly string[];
}

export const composeLabels = {
  project: 'com.docker.compose.project',
  directory: 'com.docker.compose.project.working_dir',
  files: 'com.docker.compose.project.config_files',
  service: 'com.docker.compose.service',
  dependsOn: 'com.docker.compose.depends_on',
  isOneOff: 'com.docker.compose.oneoff',
  /** On a container that Holdfast has created: all services of its project, separated by commas. */
  services: 'holdfast.services',
} as const;

const optional = z.exactOptional;

/** Unknown keys are kept, because the result is given back to Compose. */
const projectSchema = z.looseObject({
  name: z.string(),
  services: z.record(
    z.string(),
    z.looseObject({
      image: optional(z.string()),
      labels: optional(z.record(z.string(), z.string())),
      restart: optional(z.string()),
      scale: optional(z.int()),
      deploy: optional(z.looseObject({ replicas: optional(z.int()) })),
      tmpfs: optional(z.array(z.string())),
      volumes: optional(
        z.array(
          z.looseObject({
            type: z.string(),
            source: optional(z.string()),
            target: z.string(),
            read_only: optional(z.boolean()),
          }),
        ),
      ),
    }),
  ),
  volumes: optional(
    z.record(
      z.string(),
      z.looseObject({
        name: z.string(),
        driver: optional(z.string()),
        driver_opts: optional(z.record(z.string(), z.coerce.string())),
      }),
    ),
  ),
});

export type Project = z.output<typeof projectSchema>;
type Service = Project['services'][string];

/** The exit status of env(1) for a failure of its own. */
const noDirectory = 125;
const configMs = 30_000;
const longestConfigBytes = 4 * 1024 * 1024;

/** @throws HF_ARGUMENT if Compose refuses the files or is missing, HF_BUSY if it gives no answer */
export async function resolveProject(run: CommandRunner, call: ComposeCall): Promise<Project> {
  const end = await compose(run, call, ['config', '--format', 'json'], configMs, { keepBytes: longestConfigBytes });
  if (end.failure === null && !end.truncated) return projectSchema.parse(JSON.parse(end.stdout));
  if (end.kind === 'exit' && end.status === noDirectory)
    throw new HoldfastError(
      'HF_ARGUMENT',
      `there is no directory ${call.directory}: create or mount it, or correct the parameter`,
    );
  const cause = `Compose cannot read the project in ${call.directory} (${end.failure ?? 'it is larger than 4 MiB'})`;
  const remedy = "make 'docker compose config' work there, with Compose 2 or later";
  throw new HoldfastError(end.kind === 'exit' ? 'HF_ARGUMENT' : 'HF_BUSY', `${cause}: ${remedy}`);
}

/**
 * Creates and starts the containers. Each of them mounts the permit, so Docker cannot start it while that file is missing,
 * as it is after every boot.
 */
export function bringUp(
  run: CommandRunner,
  { directory }: ComposeCall,
  project: Project,
  permit: string,
  timeoutMs: number,
): Promise<Outcome> {
  const names = Object.entries(project.services).flatMap(([name, service]) => (isScaledToZero(service) ? [] : name));
  const mount = {
    type: 'bind',
    source: permit,
    target: '/.holdfast',
    read_only: true,
    bind: { create_host_path: false },
  };
  const guarded = Object.entries(project.services).map(([name, { profiles: _, labels, volumes = [], ...rest }]) => [
    name,
    { ...rest, labels: { ...labels, [composeLabels.services]: names.sort().join() }, volumes: [...volumes, mount] },
  ]);
  const input = JSON.stringify({ ...project, services: Object.fromEntries(guarded) });
  const options = ['--project-directory', directory, '--project-name', project.name, '--file', '-'];
  const verb = ['up', '--detach', '--remove-orphans', '--quiet-pull'];
  return compose(run, { directory, options }, verb, timeoutMs, { input });
}

function isScaledToZero({ scale, deploy }: Service): boolean {
  return (scale ?? deploy?.replicas) === 0;
}

export function dataOf({ name: project, services, volumes = {} }: Project): ContainerData[] {
  // Compose prints a dollar sign as it is written in its files.
  const plain = (text: string): string => text.replaceAll('$$', '$');
  return Object.entries(services).map(([name, { image = `${project}-${name}`, tmpfs = [], volumes: mounted = [] }]) => {
    const mounts = mounted.map(({ type, source = '', target, read_only = false }): Mount => {
      const declared = type === 'volume' ? volumes[source] : undefined;
      const created = declared && { driver: declared.driver ?? 'local', options: declared.driver_opts ?? {} };
      return {
        type,
        source: plain(declared?.name ?? source),
        target,
        isReadOnly: read_only,
        ...(created && { created }),
      };
    });
    const inMemory = tmpfs.map((each) => ({
      type: 'tmpfs',
      source: '',
      target: each.split(':', 1)[0] ?? '',
      isReadOnly: false,
    }));
    return { name, image, mounts: [...mounts, ...inMemory] };
  });
}

function compose(
  run: CommandRunner,
  { directory, options }: ComposeCall,
  verb: readonly string[],
  timeoutMs: number,
  rest: { readonly keepBytes?: number; readonly input?: string },
): Promise<Outcome> {
  // Published files often use these two variables.
  const shell = [`--chdir=${directory}`, `PWD=${directory}`, 'HOME=/root'];
  const args = [...shell, 'docker', 'compose', ...options, ...verb];
  const explain = ({ stderr }: { readonly stderr: string }): string => causeIn(stderr);
  return runProgram({ name: 'compose', file: 'env', args, timeoutMs, endsGroup: true, explain, ...rest }, run);
}

/** Compose prints its progress and warnings first. */
function causeIn(stderr: string): string {
  return (stderr.trim().split('\n').at(-1) ?? '').slice(0, 500);
}
