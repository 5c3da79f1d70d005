/** Runs Docker Compose, which alone reads a project's files. Its errors repeat their text, so only root gets to see those. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../../core/errors.js';
import { aside, type Problem, problem } from '../../../core/problem.js';
import type { DriverOutcome } from '../../../ports/resource-driver.js';
import type { CommandRunner, ProcessOutput } from '../../os/process.js';
import { type Outcome, runProgram, unquoted } from '../../os/programs.js';
import { type Project, projectSchema, servicesOf } from './compose-project.js';

/** Where Compose is run, and the files that the resource names. */
export interface ComposeCall {
  readonly directory: string;
  readonly files: readonly string[];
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

/** Where each container that Holdfast creates has the permit. */
export const permitTarget = '/.holdfast';

/** Compose refuses the files. */
export class ComposeError extends HoldfastError {
  readonly failure: NonNullable<DriverOutcome['failure']>;

  constructor(words: Problem, end: Outcome) {
    super(end.kind === 'exit' ? 'HF_ARGUMENT' : 'HF_BUSY', words);
    this.failure = failureOf('config', end);
  }
}

/** No program of the shell's or of Docker's exits with this status. */
const noDirectory = 200;
const configMs = 30_000;
const longestConfigBytes = 4 * 1024 * 1024;

/** Compose takes the first of each list that exists. */
const defaultNames = [
  ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml'],
  ['compose.override.yml', 'compose.override.yaml', 'docker-compose.override.yml', 'docker-compose.override.yaml'],
];

/** @throws HF_ARGUMENT if Compose refuses the files or is missing, HF_BUSY if it gives no answer */
export async function resolveProject(run: CommandRunner, call: ComposeCall): Promise<Project> {
  return projectSchema.parse(await configOf(run, call));
}

/**
 * Creates and starts the containers from the project's own files. One more file makes each of them mount the permit, so Docker
 * cannot start it while that is missing, as it is after every boot.
 */
export async function bringUp(
  run: CommandRunner,
  call: ComposeCall,
  project: Project,
  permit: string,
  timeoutMs: number,
): Promise<Outcome> {
  const names = servicesOf(project).map(({ name }) => name);
  const mount = {
    type: 'bind',
    source: permit,
    target: permitTarget,
    read_only: true,
    bind: { create_host_path: false },
  };
  const guard = { labels: { [composeLabels.services]: names.sort().join() }, volumes: [mount] };
  const input = JSON.stringify({ services: Object.fromEntries(names.map((name) => [name, guard])) });
  const files = [...(call.files.length > 0 ? call.files : await foundFiles(run, call)), '-'];
  const verb = ['--project-name', project.name, 'up', '--detach', '--remove-orphans', '--quiet-pull'];
  return compose(run, { ...call, files }, verb, timeoutMs, input);
}

export function failureOf(verb: string, end: Outcome): NonNullable<DriverOutcome['failure']> {
  return { command: `docker compose ${verb}`, exitStatus: end.kind === 'exit' ? end.status : null, output: end.stderr };
}

/**
 * Returns the files that Compose finds by itself. It stops looking as soon as it is given one, and does not say which it has
 * read. So a guess counts only if it gives the same project.
 */
async function foundFiles(run: CommandRunner, call: ComposeCall): Promise<readonly string[]> {
  const [wanted, listing] = await Promise.all([
    configOf(run, call),
    inDirectory(run, call.directory, ['ls', '--', ...defaultNames.flat()], configMs),
  ]);
  const givesProject = async (files: readonly string[]) =>
    files.length > 0 && isDeepStrictEqual(await configOf(run, { ...call, files }).catch(() => null), wanted);
  const present = listing.stdout.split('\n');
  const usual = defaultNames.flatMap((names) => names.find((name) => present.includes(name)) ?? []);
  if (await givesProject(usual)) return usual;
  // Compose reads the variable from .env.
  // biome-ignore lint/suspicious/noTemplateCurlyInString: Compose expands it
  const input = JSON.stringify({ name: 'files', services: { files: { image: 'x${COMPOSE_FILE:-}' } } });
  const { services } = projectSchema.parse(await configOf(run, { ...call, files: ['-'] }, input));
  const named = (services.files?.image ?? '').slice(1).split(':').filter(Boolean);
  if (await givesProject(named)) return named;
  const cause = `it is not clear which files Compose reads in ${call.directory}`;
  throw new HoldfastError('HF_ARGUMENT', problem(cause, 'name them with the parameter file'));
}

async function configOf(run: CommandRunner, call: ComposeCall, input?: string): Promise<unknown> {
  const { directory } = call;
  const end = await compose(run, call, ['config', '--format', 'json'], configMs, input);
  if (end.failure === null && end.stdout === '')
    throw new HoldfastError('HF_BUSY', `the answer of Compose about ${directory} was lost: try again`);
  if (end.failure === null && !end.truncated) return JSON.parse(end.stdout);
  const refusal = (cause: string, remedy: string) => new ComposeError(problem(cause, remedy), end);
  if (end.kind === 'exit' && end.status === noDirectory)
    throw refusal(`there is no directory ${directory}`, 'create or mount it, or correct the parameter');
  const version = end.kind === 'exit' ? await compose(run, { directory, files: [] }, ['version'], configMs) : null;
  if (version?.kind === 'exit' && version.status !== 0)
    throw refusal('Compose 2 is not installed', "install Docker's Compose plug-in, or run the project in a unit");
  const hint = end.truncated ? 'it is larger than 4 MiB' : hintIn(end, directory) || (end.failure ?? '');
  const remedy = "run 'docker compose config' there to see why";
  throw refusal(`Compose cannot read the project in ${directory}${aside(hint)}`, remedy);
}

/** The kinds of error that a public text may name. Nothing else is taken from Compose's words. */
const knownErrors =
  /unexpected character|unterminated quoted value|invalid interpolation format|required variable|no configuration file provided|no such file or directory|did not find expected \w+ ?\w*|mapping values are not allowed|additional propert(y|ies)/i;

/** Returns the file, the line and the kind of an error, as far as Compose names them. */
function hintIn({ stderr }: ProcessOutput, directory: string): string {
  const rest = stderr.split(`${directory}/`)[1] ?? '';
  const file = /^[\w./-]*\.(env|ya?ml)\b/.exec(rest)?.[0];
  return [file, /: (line \d{1,5}): /.exec(stderr)?.[1], knownErrors.exec(stderr)?.[0]].filter(Boolean).join(', ');
}

function compose(
  run: CommandRunner,
  { directory, files }: ComposeCall,
  verb: readonly string[],
  timeoutMs: number,
  input?: string,
): Promise<Outcome> {
  const command = ['docker', 'compose', ...files.flatMap((each) => ['--file', each]), ...verb];
  return inDirectory(run, directory, command, timeoutMs, input);
}

function inDirectory(
  run: CommandRunner,
  directory: string,
  command: readonly string[],
  timeoutMs: number,
  input?: string,
) {
  // Published files often use these two variables.
  const args = ['-c', `cd -- "$0" || exit ${noDirectory}; export PWD HOME=/root; exec "$@"`, directory, ...command];
  const call = { name: 'compose', file: 'sh', args, timeoutMs, endsGroup: true, keepBytes: longestConfigBytes };
  return runProgram({ ...call, explain: unquoted, ...(input !== undefined && { input }) }, run);
}
