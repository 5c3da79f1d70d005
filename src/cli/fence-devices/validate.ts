/** `holdfast fence validate`: evacuates a node, power-cycles it with its fence devices, and reports the result. */

import { HoldfastError } from '../../core/errors.js';
import { list } from '../../core/text.js';
import type { FenceDeviceStatus, NodeStatus, StatusReport } from '../../status/report.js';
import { isUp } from '../../status/running.js';
import { AgentClient, type CommonOptions, segment } from '../kit/agent-client.js';
import { interruptibly } from '../kit/changes.js';
import { type ExitCode, exitCodes, print, printable, printJson, warn } from '../kit/output.js';
import { polled } from '../kit/polling.js';
import { canAsk, requireYes } from '../kit/question.js';
import { commitStep } from '../kit/waiting.js';
import { whenDispensable, whileEmpty } from '../nodes/evacuation.js';

export interface ValidateFenceOptions extends CommonOptions {
  /** Only this level. If absent, all unvalidated levels, or else all. */
  readonly level?: number;
  readonly yes: boolean;
  readonly timeoutMs: number;
  /** The polling interval. */
  readonly lookMs?: number;
}

export async function validateFence(name: string, options: ValidateFenceOptions): Promise<ExitCode> {
  const devices = await validated(name, new Validation(name, options).run());
  if (options.json) await printJson({ node: name, devices });
  return devices.every(isValidated) ? exitCodes.done : exitCodes.failed;
}

/** Validates all devices that need it. It stops at the first failure, whose cause the others may share. */
export async function validateAllFences(options: ValidateFenceOptions): Promise<ExitCode> {
  const { fenceDevices, local } = await new AgentClient(options.socket, warn).get('/v1/status');
  if (fenceDevices.length === 0)
    throw new HoldfastError('HF_NOT_FOUND', "there are no fence devices: run 'holdfast fence scan --add --ssh'");
  const names = [...new Set(fenceDevices.flatMap((device) => (isValidated(device) ? [] : device.node)))];
  const others = names.filter((name) => name !== local.name);
  const own = names.filter((name) => name === local.name);
  if (names.length > 0 && !options.yes)
    await confirm(list([...others, ...own]), ', one at a time and after its evacuation');
  const devices: FenceDeviceStatus[] = [];
  const each = { ...options, yes: true };
  for (const name of others) {
    if (devices.every(isValidated)) devices.push(...(await validated(name, new Validation(name, each).run())));
  }
  const isGood = devices.every(isValidated);
  if (options.json) await printJson({ devices });
  else if (names.length === 0) await print('all fence devices are already validated');
  const [self] = own;
  if (!isGood || self === undefined) return isGood ? exitCodes.done : exitCodes.failed;
  return (await validated(self, new Validation(self, each).runOnItself())).every(isValidated)
    ? exitCodes.done
    : exitCodes.failed;
}

function validated(name: string, validation: Promise<FenceDeviceStatus[]>): Promise<FenceDeviceStatus[]> {
  const message = `interrupted, but the cluster continues: if ${name} stays in maintenance, run 'holdfast maintenance disable ${name}'`;
  return interruptibly('the validation', message, validation);
}

function isValidated({ state }: FenceDeviceStatus): boolean {
  return state === 'validated';
}

async function confirm(names: string, how: string, more = ''): Promise<void> {
  if (!canAsk()) throw new HoldfastError('HF_ARGUMENT', `the validation powers ${names} off: add --yes to confirm`);
  await requireYes(`${names} will be POWER-CYCLED${how}, without a shutdown.${more} Continue?`);
}

/** A refusal or a cancellation is final if it is repeated this often. */
const conflictRetries = 2;

/** A node whose disk has stalled, or whose agent has restarted, is unreachable until it has joined again. */
const rejoinMs = 60_000;

type Outcome = 'tested' | 'cancelled';
const whyCancelled = 'because another node or its vote was missing';

class Validation {
  readonly #name: string;
  readonly #options: ValidateFenceOptions;
  readonly #client: AgentClient;
  #hasEndedMaintenance = false;

  constructor(name: string, options: ValidateFenceOptions) {
    this.#name = name;
    this.#options = options;
    this.#client = new AgentClient(options.socket, warn);
  }

  /** Returns the devices that it has tested. */
  async run(): Promise<FenceDeviceStatus[]> {
    const before = await this.#client.get('/v1/status');
    this.#nodeIn(before);
    if (before.local.name === this.#name) {
      const why = `${this.#name} is this node, so this command would be powered off with it`;
      throw new HoldfastError('HF_CONFLICT', `${why}: run it on another node, or use --all`);
    }
    const levels = this.#levels(before);
    refuseUnready(before, this.#name);
    await this.#confirm(before);
    await this.#drained(async () => {
      for (const level of levels) await this.#repeated(() => this.#test(level));
    });
    return this.#results(levels);
  }

  /** The other nodes complete the validation, so this returns only if it fails. One run can test only one level. */
  async runOnItself(): Promise<FenceDeviceStatus[]> {
    const before = await this.#client.get('/v1/status');
    const [level = 1, ...later] = this.#levels(before);
    refuseUnready(before, this.#name);
    const next =
      later.length === 0 ? "'holdfast fence list' shows the result" : 'repeat this command for the next level';
    const test = async (isEvacuated: boolean): Promise<Outcome> => {
      await this.#say(`this command ends with ${this.#name}: when it is back, ${next}`);
      return this.#test(level, isEvacuated);
    };
    // The request ends the maintenance, so each attempt needs its own evacuation.
    await this.#repeated(() => this.#drained(test));
    return this.#results([level]);
  }

  async #drained<Result>(test: (isEvacuated: boolean) => Promise<Result>): Promise<Result> {
    const evacuation = this.#evacuation();
    this.#hasEndedMaintenance = false;
    return whileEmpty(await whenDispensable(evacuation), evacuation, test);
  }

  /** A cancelled test says nothing about the devices, whatever an earlier one has found. @throws HF_CONFLICT */
  async #repeated(test: () => Promise<Outcome>): Promise<void> {
    const before = await this.#client.get('/v1/status');
    for (let left = conflictRetries; (await test()) === 'cancelled'; left--) {
      await this.#refuseAfterOutage(before);
      if (left === 0) {
        const what = `the validation of ${this.#name} was cancelled ${conflictRetries + 1} times, ${whyCancelled}`;
        throw new HoldfastError('HF_CONFLICT', `${what}: run 'holdfast doctor', fix what it finds, and try again`);
      }
      await whenDispensable(this.#evacuation());
    }
  }

  /**
   * A leader that was lost may have sent the power-off before its successor cancelled it. If a node went down, a miswired
   * device may be the cause, and another attempt would kill that node again. @throws HF_CONFLICT
   */
  async #refuseAfterOutage(before: StatusReport): Promise<void> {
    const wereUp = before.nodes.filter(isUp);
    const upIn = ({ nodes }: StatusReport, { nodeId }: NodeStatus) =>
      nodes.filter(isUp).find((node) => node.nodeId === nodeId);
    const { last } = await polled(
      { waitMs: rejoinMs, lookMs: this.#options.lookMs },
      () => this.#client.get('/v1/status'),
      async (report) => wereUp.every((node) => upIn(report, node)),
    );
    const down = wereUp.find((node) => upIn(last, node)?.bootId !== node.bootId);
    if (down === undefined) return;
    const remedy = `check that the devices of ${this.#name} control no other node, and try again when all nodes are up`;
    throw new HoldfastError('HF_CONFLICT', `${down.name} went down, so the validation has no result: ${remedy}`);
  }

  /** Reports on the devices of these levels. */
  async #results(levels: readonly number[]): Promise<FenceDeviceStatus[]> {
    const after = this.#devicesIn(await this.#client.get('/v1/status')).filter(({ level }) => levels.includes(level));
    for (const device of after) await this.#say(verdict(device));
    return after;
  }

  #evacuation() {
    const { timeoutMs, lookMs } = this.#options;
    const [say, hasEndedMaintenance] = [(text: string) => this.#say(text), () => this.#hasEndedMaintenance];
    return { client: this.#client, name: this.#name, timeoutMs, lookMs, say, hasEndedMaintenance };
  }

  /** @throws HF_NOT_FOUND */
  #levels(report: StatusReport): number[] {
    const name = this.#name;
    const { level } = this.#options;
    const devices = this.#devicesIn(report);
    const found = [...new Set(devices.map((device) => device.level))];
    if (found.length === 0 || (level !== undefined && !found.includes(level))) {
      const which = level === undefined ? '' : ` of level ${level}`;
      throw new HoldfastError('HF_NOT_FOUND', `${name} has no fence device${which}: run 'holdfast fence add ${name}'`);
    }
    const isNew = (each: number): boolean =>
      devices.some((device) => device.level === each && device.state !== 'validated');
    return level === undefined ? (found.some(isNew) ? found.filter(isNew) : found) : [level];
  }

  async #confirm({ services }: StatusReport): Promise<void> {
    const name = this.#name;
    if (this.#options.yes) return;
    const there = services.filter(({ node }) => node === name).map(({ sid }) => sid);
    const moved = there.length === 0 ? '' : ` Its resources move to other nodes first: ${list(there)}.`;
    await confirm(name, '', moved);
  }

  async #test(level: number, endsMaintenance = false): Promise<Outcome> {
    await this.#request({ level, ...(endsMaintenance && { endsMaintenance }) });
    this.#hasEndedMaintenance = endsMaintenance;
    await this.#say(`${this.#name} is being powered off by its fence devices of level ${level}`);
    const { power, isValidationCancelled } = await this.#follow((node) => node.power !== 'off');
    if (isValidationCancelled) await this.#say(`the power-off of ${this.#name} is cancelled, ${whyCancelled}`);
    // A device that does not answer has powered nothing off.
    else if (power !== null) await this.#say(`${this.#name} is being powered on again: waiting for it to boot`);
    if (power !== null) await this.#follow((node) => node.power === null);
    return isValidationCancelled ? 'cancelled' : 'tested';
  }

  /**
   * A node that has just come back may cause another view, or its vote may have become unusable again since the last status.
   * After an unknown outcome, a retry could cycle this node twice.
   */
  async #request(body: { readonly level: number; readonly endsMaintenance?: true }): Promise<unknown> {
    const path = `/v1/nodes/${segment(this.#name)}/fence-validation` as const;
    for (let left = conflictRetries; ; left--) {
      try {
        return await commitStep(this.#client, { path, body }, this.#options.timeoutMs);
      } catch (error) {
        if (left === 0 || !(error instanceof HoldfastError) || error.code !== 'HF_CONFLICT') throw error;
        await whenDispensable(this.#evacuation());
      }
    }
  }

  /** Polls the node until it is in the wanted state. The cluster gives up by itself, with a reason. */
  async #follow(isWanted: (node: NodeStatus) => boolean): Promise<NodeStatus> {
    const times = { waitMs: Number.POSITIVE_INFINITY, lookMs: this.#options.lookMs };
    const read = () => this.#client.get('/v1/status');
    const { last, isInterrupted } = await polled(times, read, async (report) => isWanted(this.#nodeIn(report)));
    if (isInterrupted) throw new HoldfastError('HF_OUTCOME_UNKNOWN', 'interrupted, but the validation continues');
    return this.#nodeIn(last);
  }

  /** @throws HF_NOT_FOUND */
  #nodeIn({ nodes }: StatusReport): NodeStatus {
    const node = nodes.find(({ name }) => name === this.#name);
    if (node !== undefined) return node;
    throw new HoldfastError('HF_NOT_FOUND', `there is no node ${this.#name}: 'holdfast status' lists them`);
  }

  #devicesIn({ fenceDevices }: StatusReport): FenceDeviceStatus[] {
    return fenceDevices.filter(({ node }) => node === this.#name);
  }

  async #say(text: string): Promise<void> {
    if (!this.#options.json) await print(printable(text));
  }
}

/** Refuses now what the cluster would refuse only after the evacuation. @throws HF_CONFLICT */
function refuseUnready({ nodes, disarm }: StatusReport, name: string): void {
  if (disarm !== null) {
    throw new HoldfastError(
      'HF_CONFLICT',
      `${name} cannot be powered off while the cluster is disarmed: run 'holdfast arm'`,
    );
  }
  const missing = nodes.find((node) => node.state !== 'gone' && !isUp(node));
  if (missing !== undefined) {
    throw new HoldfastError('HF_CONFLICT', `${missing.name} is unreachable: bring it back before you validate ${name}`);
  }
  if (nodes.some((node) => node.name === name && (node.otherGuests ?? 0) > 0)) {
    throw new HoldfastError(
      'HF_CONFLICT',
      `the validation would kill unmanaged guests on ${name}: stop or move them first`,
    );
  }
  const busy = nodes.find(({ power }) => power !== null);
  if (busy !== undefined) {
    throw new HoldfastError('HF_BUSY', `${busy.name} is being power-cycled: wait until it is back`);
  }
}

function verdict({ id, node, state, problem }: FenceDeviceStatus): string {
  if (state === 'validated') return `${id} is validated: it powered off ${node}, and no other node`;
  return `${id} is NOT validated: ${problem ?? 'the validation did not start'}`;
}
