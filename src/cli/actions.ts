/** The commands that ask the agent: they send a request and print the answer. */

import type { ChangeAnswer, Reads } from '../api/answers.js';
import { stackNamed } from '../control/changes/stacks.js';
import type { RuleReport } from '../control/control.js';
import { HoldfastError } from '../core/errors.js';
import type { Explanation } from '../core/explain/explanation.js';
import { nearestName } from '../core/names.js';
import type { ClusterOptions } from '../core/state/settings.js';
import { localTime } from '../host/os/local-time.js';
import { optionNames, parseOption } from '../pve/datacenter.js';
import { AgentClient, type Change, type CommonOptions, type Place } from './kit/agent-client.js';
import {
  type ExitCode,
  exitCodes,
  interruption,
  paintFor,
  print,
  printable,
  printJson,
  warn,
  withProgress,
} from './kit/output.js';
import { withStacks } from './kit/service-names.js';
import { nothingToDo } from './pve/ha-manager.js';
import {
  renderCheck,
  renderDecision,
  renderEvent,
  renderExplanation,
  renderGroup,
  renderLoss,
  renderOptions,
  renderPreview,
  renderResource,
  renderRule,
  renderTiming,
  ruleLine,
} from './render.js';

export interface ChangeOptions extends CommonOptions {
  readonly timeoutMs: number;
  readonly dryRun: boolean;
  /** A change that was made already is no error. */
  readonly asHaManager?: boolean;
}

async function printLines(lines: readonly string[]): Promise<void> {
  if (lines.length > 0) await print(lines.join('\n'));
}

async function printAnswer(value: unknown, json: boolean, render: () => readonly string[]): Promise<void> {
  if (json) await printJson(value);
  else await printLines(render());
}

function ask<Path extends keyof Reads>(socket: string, path: Path, place?: Place): Promise<Reads[Path]> {
  return withProgress('holdfastd', new AgentClient(socket, warn).get(path, place));
}

/** Asks for `path`, prints the answer and returns it. */
async function show<Path extends keyof Reads>(
  { socket, json }: CommonOptions,
  path: Path,
  render: (answer: Reads[Path]) => readonly string[],
  place?: Place,
): Promise<Reads[Path]> {
  const answer = await ask(socket, path, place);
  await printAnswer(answer, json, () => render(answer));
  return answer;
}

export async function timing(options: CommonOptions): Promise<ExitCode> {
  const paint = paintFor();
  const { fits } = await show(options, '/v1/timing', (report) => renderTiming(report, paint));
  return fits ? exitCodes.done : exitCodes.failed;
}

export async function explain(sid: string, options: CommonOptions): Promise<ExitCode> {
  const render = (explanation: Explanation) => renderExplanation(explanation, paintFor());
  const path = '/v1/resources/{sid}/explanation';
  if (stackNamed(sid) === null) {
    await show(options, path, render, { name: sid });
    return exitCodes.done;
  }
  const { services } = await ask(options.socket, '/v1/status');
  const parts = await Promise.all(withStacks([sid], services).map((name) => ask(options.socket, path, { name })));
  await printAnswer({ stack: stackNamed(sid), parts }, options.json, () =>
    parts.flatMap((part, at) => [...(at === 0 ? [] : ['']), ...render(part)]),
  );
  return exitCodes.done;
}

/** Shows what would follow from the loss of a node, for all its services or for one of them. */
export async function explainLoss(
  node: string,
  sid: string | undefined,
  { socket, json }: CommonOptions,
): Promise<ExitCode> {
  const all = await ask(socket, '/v1/nodes/{node}/loss', { name: node });
  const isMeant = (each: string): boolean => sid === undefined || each === sid || each.endsWith(`:${sid}`);
  const report = { ...all, resources: all.resources.filter((each) => isMeant(each.sid)) };
  if (sid !== undefined && report.resources.length === 0)
    throw new HoldfastError('HF_NOT_FOUND', `${sid} does not run on ${all.node}: 'holdfast status' shows what does`);
  await printAnswer(report, json, () => renderLoss(report, paintFor()));
  return exitCodes.done;
}

export interface DecisionFilter {
  readonly limit: number;
  readonly service: string | undefined;
  readonly node: string | undefined;
  readonly user: string | undefined;
  readonly since: number | undefined;
  readonly until: number | undefined;
}

export async function decisions(filter: DecisionFilter, options: CommonOptions): Promise<ExitCode> {
  const paint = paintFor();
  const given = Object.entries(filter).filter(([, value]) => value !== undefined);
  const query = new URLSearchParams(Object.fromEntries(given.map(([name, value]) => [name, String(value)]))).toString();
  const render = (answer: Reads['/v1/decisions']) =>
    answer.decisions.toReversed().map((decision) => renderDecision(decision, paint));
  const { decisions: found, knownSinceMs } = await show(options, '/v1/decisions', render, { query });
  if (found.length === 0) warn('no decision fits');
  // Without a filter, nobody expects all of them.
  if (given.length > 1 && found.length === filter.limit)
    warn(`there may be earlier ones: --limit shows more than ${filter.limit}`);
  const isCut = filter.user === undefined && filter.since !== undefined && filter.since < knownSinceMs;
  if (isCut) warn(`before ${localTime(knownSinceMs)}, only the changes of users are known`);
  return exitCodes.done;
}

export async function config(
  sid: string | undefined,
  type: string | undefined,
  { socket, json }: CommonOptions,
): Promise<ExitCode> {
  if (sid !== undefined) {
    const resource = await ask(socket, '/v1/resources/{sid}', { name: sid });
    await printAnswer(resource, json, () => renderResource(resource));
    return exitCodes.done;
  }
  const all = await ask(socket, '/v1/resources');
  const resources = all.resources.filter((each) => type === undefined || each.sid.startsWith(`${type}:`));
  await printAnswer({ resources }, json, () => resources.flatMap(renderResource));
  return exitCodes.done;
}

export async function definition(sid: string | undefined, { socket, json }: CommonOptions): Promise<ExitCode> {
  if (sid === undefined) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      "--definition needs a VM: name one, as in 'holdfast config vm:web --definition'",
    );
  }
  const stored = await ask(socket, '/v1/resources/{sid}/definition', { name: sid });
  await printAnswer(stored, json, () => stored.definition.split('\n'));
  return exitCodes.done;
}

export async function groups(options: CommonOptions): Promise<ExitCode> {
  await show(options, '/v1/groups', (answer) => answer.groups.flatMap(renderGroup));
  return exitCodes.done;
}

export interface RuleFilter {
  readonly id?: string | undefined;
  readonly type?: string;
  readonly resource?: string;
}

/** @param brief prints one line per rule */
export async function rules(filter: RuleFilter, brief: boolean, { socket, json }: CommonOptions): Promise<ExitCode> {
  const reports =
    filter.id === undefined
      ? (await ask(socket, '/v1/rules')).rules
      : [await ask(socket, '/v1/rules/{rule}', { name: filter.id })];
  const { type, resource } = filter;
  const wanted = reports
    .filter(({ rule }) => type === undefined || rule.type === type)
    .filter(({ rule }) => resource === undefined || rule.resources.some((sid) => hasName(sid, resource)));
  const paint = paintFor();
  const render = (each: RuleReport) => (brief ? [ruleLine(each, paint)] : renderRule(each, paint));
  await printAnswer({ rules: wanted }, json, () => wanted.flatMap(render));
  return exitCodes.done;
}

/** Accepts `vm:100` and `100` for `vm:100`. */
function hasName(sid: string, name: string): boolean {
  return sid === name || sid.slice(sid.indexOf(':') + 1) === name;
}

/** Finds out which nodes can run a resource. Fails if `node` cannot, or if no node can. */
export async function check(
  request: Readonly<Record<string, unknown>>,
  node: string | undefined,
  { socket, json }: CommonOptions,
): Promise<ExitCode> {
  const answer = new AgentClient(socket, warn).act('/v1/check', request, checkMs);
  const { sid, nodes, warnings } = await withProgress('the check', answer);
  const asked = nodes.filter((each) => node === undefined || each.node === node);
  if (asked.length === 0) {
    const known = nodes.map((each) => each.node).join(', ');
    const text =
      nodes.length > 1
        ? `there is no node ${node}: the nodes are ${known}`
        : `${node} knows nothing of ${sid} yet: run this command there, or add ${sid} first`;
    throw new HoldfastError('HF_NOT_FOUND', text);
  }
  const paint = paintFor();
  const report = { sid, nodes: asked, warnings };
  await printAnswer(report, json, () => asked.flatMap((each) => renderCheck(sid, each, paint)));
  if (!json) for (const warning of warnings) warn(warning);
  return asked.some(({ canRun }) => canRun === true) ? exitCodes.done : exitCodes.failed;
}

/** Fails if a channel does not work, or if there is none. */
export async function testNotifications({ socket, json }: CommonOptions): Promise<ExitCode> {
  const answer = new AgentClient(socket, warn).act('/v1/notifications/test', {}, testMs);
  const { channels } = await withProgress('the test messages', answer);
  if (channels.length === 0) {
    const remedy = 'set command or webhook in the table [notify] of its holdfast.conf, and restart holdfastd';
    throw new HoldfastError('HF_CONFIG', `this node sends no notifications: ${remedy}`);
  }
  await printAnswer({ channels }, json, () =>
    channels.map(({ channel, problem }) =>
      printable(`${channel}: ${problem === null ? 'sent' : `FAILED, ${problem}`}`),
    ),
  );
  return channels.every(({ problem }) => problem === null) ? exitCodes.done : exitCodes.failed;
}

export async function options(common: CommonOptions): Promise<ExitCode> {
  await show(common, '/v1/options', renderOptions);
  return exitCodes.done;
}

/** Reads the arguments of `holdfast options NAME=VALUE...`. @throws HF_ARGUMENT */
export function optionChanges(pairs: Readonly<Record<string, string>>): Partial<ClusterOptions> {
  let changes: Partial<ClusterOptions> = {};
  for (const [name, text] of Object.entries(pairs)) {
    const parsed = parseOption(name, text);
    if (parsed === null) {
      const near = nearestName(name, optionNames);
      const hint = near === undefined ? `the options are ${optionNames.join(', ')}` : `did you mean ${near}?`;
      throw new HoldfastError('HF_ARGUMENT', `there is no cluster option "${name}": ${hint}`);
    }
    if ('problem' in parsed) throw new HoldfastError('HF_ARGUMENT', parsed.problem);
    if (parsed.note !== null) warn(`${name}: ${parsed.note}`);
    changes = { ...changes, ...parsed.changes };
  }
  return changes;
}

export async function watch({ socket, json }: CommonOptions): Promise<ExitCode> {
  const ending = new AbortController();
  process.once('SIGINT', () => ending.abort()).once('SIGTERM', () => ending.abort());
  const paint = paintFor();
  for await (const event of new AgentClient(socket).events(ending.signal)) {
    if (!(await print(json ? JSON.stringify(event) : renderEvent(event, paint)))) break;
  }
  return exitCodes.done;
}

/** Limit for a check. The node may have to wait for systemd, libvirt or a disk on the network. */
const checkMs = 90_000;
/** Limit for a test of the notifications. It waits for the message that is being sent, and each may take 30 s. */
const testMs = 90_000;

/** Asks for a change and waits until it is committed. A dry run asks for a preview instead. */
export async function change(wanted: Change, options: ChangeOptions): Promise<ExitCode> {
  try {
    return await makeChange(wanted, options);
  } catch (error) {
    const isLenient = options.asHaManager === true && !options.json;
    const why = isLenient ? await nothingToDo(error, wanted, options.socket) : null;
    if (why === null) throw error;
    await print(printable(why));
    return exitCodes.done;
  }
}

async function makeChange(wanted: Change, options: ChangeOptions): Promise<ExitCode> {
  const { json, timeoutMs } = options;
  if (options.dryRun) {
    const client = new AgentClient(options.socket);
    const preview = await withProgress('the preview', client.preview(wanted.path, wanted.body, timeoutMs));
    await printAnswer(preview, json, () => renderPreview(preview, paintFor()));
    return exitCodes.done;
  }
  const answer = await made(wanted, options);
  if (json) await printJson(answer);
  else await printChange(answer, wanted.done);
  return exitCodes.done;
}

/** Makes a change, and prints nothing. */
export async function made(wanted: Change, { socket, timeoutMs }: ChangeOptions): Promise<ChangeAnswer> {
  const { path, body, make, ifUnknown } = wanted;
  const client = new AgentClient(socket);
  const message = 'interrupted: the change may or may not have been made; check before you repeat it';
  const answer = make === undefined ? client.change(path, body, timeoutMs) : make(client, timeoutMs);
  try {
    return await interruptibly('the commit', message, answer);
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'HF_OUTCOME_UNKNOWN' || ifUnknown === undefined)
      throw error;
    throw new HoldfastError(error.code, `${error.message}; ${ifUnknown}`);
  }
}

async function printChange(answer: ChangeAnswer, done: Change['done']): Promise<void> {
  const name = answer.sid ?? answer.group ?? answer.rule ?? answer.device ?? answer.node ?? '';
  const others = answer.comigrated.map((sid) => `${sid} moves too, because a rule keeps them on the same node`);
  await printLines([
    answer.unchanged && name !== '' ? `${name} already exists with these settings: nothing has changed` : done(name),
    ...others,
  ]);
  for (const warning of answer.warnings) warn(warning);
}

/** Waits for an answer. Ctrl-C and SIGTERM end the wait with the message. */
export async function interruptibly<Answer>(what: string, message: string, answer: Promise<Answer>): Promise<Answer> {
  const interrupted = interruption(message);
  try {
    return await withProgress(what, Promise.race([answer, interrupted.passed]));
  } finally {
    interrupted.stop();
  }
}

/** The agent answers within 60 s, whether the shutdown is prepared or not. */
const shutdownAnswerMs = 90_000;

/** Has the agent prepare the shutdown of this node, and returns when that is done. */
export async function shutdown(kind: string, { socket, json }: CommonOptions): Promise<ExitCode> {
  const message = 'interrupted: this node continues to prepare its shutdown; repeat the command to wait for it';
  await interruptibly('the services of this node to stop or move', message, prepared(new AgentClient(socket), kind));
  if (json) await printJson({ prepared: true });
  else await print(`this node can ${kind === 'reboot' ? 'reboot' : 'power off'} now: no service runs here any more`);
  return exitCodes.done;
}

async function prepared(client: AgentClient, kind: string): Promise<void> {
  while (!(await client.act('/v1/node/shutdown', { kind }, shutdownAnswerMs)).prepared);
}
