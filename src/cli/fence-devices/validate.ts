/** `holdfast fence validate NODE`: evacuates a node, power-cycles it with its fence devices, and reports the result. */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { list } from '../../core/text.js';
import type { FenceDeviceStatus, NodeStatus, StatusReport } from '../../status/report.js';
import { AgentClient, type CommonOptions, segment } from '../kit/agent-client.js';
import { interruptibly } from '../kit/changes.js';
import { type ExitCode, exitCodes, print, printable, printJson, warn } from '../kit/output.js';
import { canAsk, isConfirmed } from '../kit/question.js';

export interface ValidateFenceOptions extends CommonOptions {
  /** Only this level. If absent, all unvalidated levels, or else all. */
  readonly level?: number;
  readonly yes: boolean;
  readonly timeoutMs: number;
  /** The polling interval. */
  readonly lookMs?: number;
}

/** Live-migrating the resources of a node takes minutes. */
const emptyMs = 1_800_000;
/** An agent restart takes less than this. */
const silenceMs = 30_000;

export async function validateFence(name: string, options: ValidateFenceOptions): Promise<ExitCode> {
  const message = `interrupted, but the cluster continues: if ${name} stays in maintenance, run 'holdfast maintenance disable ${name}'`;
  return interruptibly('the validation', message, new Validation(name, options).run());
}

class Validation {
  readonly #name: string;
  readonly #options: ValidateFenceOptions;
  readonly #client: AgentClient;

  constructor(name: string, options: ValidateFenceOptions) {
    this.#name = name;
    this.#options = options;
    this.#client = new AgentClient(options.socket, warn);
  }

  async run(): Promise<ExitCode> {
    const before = await this.#client.get('/v1/status');
    const levels = this.#levels(before);
    refuseUnready(before, this.#name);
    await this.#confirm(before);
    const isOwn = this.#nodeIn(before).maintenance;
    if (!isOwn) await this.#maintain(true);
    try {
      await this.#follow(
        ({ services, state }) => services === 0 && state === 'maintenance',
        emptyMs,
        'is not empty yet',
      );
      for (const level of levels) await this.#test(level);
    } finally {
      if (!isOwn) await this.#maintain(false);
    }
    const after = this.#devicesIn(await this.#client.get('/v1/status')).filter(({ level }) => levels.includes(level));
    if (this.#options.json) await printJson({ node: this.#name, devices: after });
    else for (const device of after) await print(printable(verdict(device)));
    return after.every(({ state }) => state === 'validated') ? exitCodes.done : exitCodes.failed;
  }

  /** @throws HF_NOT_FOUND, HF_CONFLICT */
  #levels(report: StatusReport): number[] {
    const name = this.#name;
    const { level } = this.#options;
    this.#nodeIn(report);
    if (report.local.name === name) {
      const why = `${name} is this node, so this command would be powered off with it`;
      throw new HoldfastError('HF_CONFLICT', `${why}: run it on another node`);
    }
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
    const question = `${name} will be POWER-CYCLED, without a shutdown.${moved} Continue?`;
    if (!canAsk()) {
      throw new HoldfastError('HF_ARGUMENT', `the validation powers ${name} off: add --yes to confirm`);
    }
    if (!(await isConfirmed(question))) throw new HoldfastError('HF_ARGUMENT', 'not confirmed: nothing was done');
  }

  async #test(level: number): Promise<void> {
    await this.#client.change(`/v1/nodes/${segment(this.#name)}/fence-validation`, { level }, this.#options.timeoutMs);
    await this.#say(`${this.#name} is being powered off by its fence devices of level ${level}`);
    // The cluster gives up by itself, with a reason.
    const { power } = await this.#follow((node) => node.power !== 'off', Number.POSITIVE_INFINITY, '');
    // A device that does not answer has powered nothing off.
    if (power === null) return;
    await this.#say(`${this.#name} is being powered on again: waiting for it to boot`);
    await this.#follow((node) => node.power === null, Number.POSITIVE_INFINITY, '');
  }

  async #maintain(enabled: boolean): Promise<void> {
    const name = this.#name;
    await this.#client.change(`/v1/nodes/${segment(name)}/maintenance`, { enabled }, this.#options.timeoutMs);
    await this.#say(
      enabled ? `${name} is being evacuated: its resources move to other nodes` : `${name} accepts resources again`,
    );
  }

  /** Polls the node until it is in the wanted state. */
  async #follow(isWanted: (node: NodeStatus) => boolean, limitMs: number, fault: string): Promise<NodeStatus> {
    const startMs = performance.now();
    let heardMs = startMs;
    for (; ; await sleep(this.#options.lookMs ?? 1_000)) {
      const report = await this.#client.get('/v1/status').catch((error: unknown) => {
        if (performance.now() - heardMs >= silenceMs) throw error;
        return null;
      });
      if (report === null) continue;
      heardMs = performance.now();
      const node = this.#nodeIn(report);
      if (isWanted(node)) return node;
      // Before the validation, nothing should power it off.
      const isLost = node.power === null && !isPresent(node);
      if (isLost) throw new HoldfastError('HF_CONFLICT', `${this.#name} is unreachable: bring it back first`);
      if (performance.now() - startMs < limitMs) continue;
      throw new HoldfastError('HF_CONFLICT', `${this.#name} ${fault}: 'holdfast status' shows what is left there`);
    }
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

function isPresent({ state }: NodeStatus): boolean {
  return state === 'online' || state === 'maintenance';
}

/** Refuses now what the cluster would refuse only after the evacuation. @throws HF_CONFLICT */
function refuseUnready({ nodes }: StatusReport, name: string): void {
  const missing = nodes.find((node) => node.state !== 'gone' && !isPresent(node));
  if (missing !== undefined) {
    throw new HoldfastError('HF_CONFLICT', `${missing.name} is unreachable: bring it back before you validate ${name}`);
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
