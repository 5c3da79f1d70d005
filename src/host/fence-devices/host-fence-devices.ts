/**
 * Powers nodes off and on through their hypervisors, or the fence agents that are installed on this node. Those are child
 * processes of holdfastd, in its sandbox, because they need only the network.
 *
 * No secret appears in the arguments of any process, see wrappers.ts.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { type HypervisorAgent, isHypervisor } from '../../core/state/fence-devices.js';
import type {
  ExaminedDevice,
  FenceDevices,
  PowerAction,
  PowerAnswer,
  PoweredBy,
  PowerTarget,
} from '../../ports/fence-devices.js';
import { errorCode, type ProcessEnd, type ProcessOutput } from '../os/process.js';
import { type Parameters, withDefaults } from './agents.js';
import { checkParameters, checkValues, hostNameWarning } from './check.js';
import { DeviceProblem, type Hypervisor, perform } from './hypervisors/hypervisor.js';
import { LibvirtHypervisor } from './hypervisors/libvirt.js';
import { proxmoxVe } from './hypervisors/proxmox-ve.js';
import { inputFor, knownOf } from './input.js';
import { callAgent, InstalledAgents } from './installed-agents.js';
import { indefiniteState, isExplained, noAnswer, problemOf } from './problems.js';
import { invocationOf } from './wrappers.js';

/** An agent is killed this long before the caller's deadline, so that there is time to read how far it got. */
function endingMs(limitMs: number): number {
  return Math.min(500, Math.max(100, limitMs / 10));
}

export interface FenceDevicesOptions {
  /** The directory of the fence agents. Default `/usr/sbin`. */
  readonly directory?: string;
  /** Default `/usr/bin/ssh`. */
  readonly ssh?: string;
}

export class HostFenceDevices implements FenceDevices {
  readonly #agents: InstalledAgents;
  readonly #hypervisors: Readonly<Record<HypervisorAgent, Hypervisor>>;

  constructor({ directory = '/usr/sbin', ssh }: FenceDevicesOptions = {}) {
    this.#agents = new InstalledAgents(directory);
    this.#hypervisors = { libvirt: new LibvirtHypervisor(ssh), 'proxmox-ve': proxmoxVe };
  }

  /**
   * Checks the settings of a fence device without contacting it. Returns warnings as sentences.
   * @throws HF_ARGUMENT for what no device may have, HF_AGENT for what the agent does not accept or lacks on this node
   */
  async checkDevice(agent: string, parameters: Parameters): Promise<readonly string[]> {
    return checkParameters(await this.#agents.find(agent, parameters), parameters);
  }

  async examine({ agent, parameters: typed }: PoweredBy): Promise<ExaminedDevice> {
    if (isHypervisor(agent)) {
      const parameters = this.#hypervisors[agent].examine(typed);
      return { parameters, warnings: (parameters.ip ?? '').split(',').flatMap((host) => hostNameWarning(host) ?? []) };
    }
    const parameters = withDefaults(agent, typed);
    return { parameters, warnings: await this.checkDevice(agent, parameters) };
  }

  async run(device: PowerTarget, action: PowerAction, limitMs: number): Promise<PowerAnswer> {
    if (!device.readsFirst) return this.#run(device, action, limitMs);
    const beganMs = performance.now();
    // The command is sent whatever becomes of the reading, and needs most of the time.
    const before = await this.#run(device, 'status', Math.floor(limitMs / 4));
    const answer = await this.#run(device, action, Math.floor(limitMs - (performance.now() - beganMs)));
    return 'power' in answer && 'power' in before && before.power === 'on' ? { ...answer, wasOn: true } : answer;
  }

  async #run(device: PoweredBy, action: PowerAction, limitMs: number): Promise<PowerAnswer> {
    const answered = new AbortController();
    const late = sleep(limitMs, { problem: noAnswer(limitMs) }, { signal: answered.signal });
    try {
      return await Promise.race([this.#ask(device, action, limitMs), late]);
    } catch (error) {
      if (error instanceof DeviceProblem) return { problem: error.message };
      const why = error instanceof HoldfastError ? error.message : `of a local error (${errorCode(error)})`;
      return { problem: `cannot be queried, because ${why}` };
    } finally {
      answered.abort();
    }
  }

  async #ask({ agent: name, parameters }: PoweredBy, action: PowerAction, limitMs: number): Promise<PowerAnswer> {
    const deadlineMs = performance.now() + limitMs - endingMs(limitMs);
    if (isHypervisor(name)) return askHypervisor(this.#hypervisors[name], parameters, action, deadlineMs);
    const agent = await this.#agents.find(name, parameters);
    checkValues(agent, parameters);
    const known = knownOf(parameters, agent.metaData);
    const invocation = await invocationOf(agent, known, deadlineMs - performance.now());
    try {
      // Verbose output also goes to the journal, so the periodic status query is run verbosely only after a failure.
      for (let explains = action !== 'status'; ; explains = true) {
        const leftMs = deadlineMs - performance.now();
        if (leftMs <= 0) return { problem: noAnswer(limitMs) };
        const input = inputFor(agent, invocation, { action, explains, limitMs });
        const end = await callAgent(agent.path, input, leftMs, invocation.environment);
        const power = powerIn(end, action);
        if (power === 'on' && !isReallyOn(end)) return { problem: indefiniteState };
        if (power !== null) return { power };
        if (explains || end.kind !== 'exit' || isExplained(end))
          return { problem: problemOf(name, end, known, limitMs) };
      }
    } finally {
      await invocation.cleanUp?.();
    }
  }
}

async function askHypervisor(hypervisor: Hypervisor, parameters: Parameters, action: PowerAction, deadlineMs: number) {
  // The parameters end up in arguments and requests, whoever has put them into the log.
  const vm = await hypervisor.open(hypervisor.examine(parameters), deadlineMs);
  try {
    return await perform(vm, action);
  } finally {
    await vm.close?.();
  }
}

/**
 * The exit status and the output with which agents confirm that they have read a state back. The status alone proves
 * nothing: it is also 0 if an agent has only shown its help, and 2 if Python cannot read the agent.
 */
const proofs = [
  { action: 'status', exit: 0, words: /^Status: ON$/m, power: 'on' },
  { action: 'status', exit: 2, words: /^Status: OFF$/m, power: 'off' },
  { action: 'on', exit: 0, words: /^Success: .*ON$/m, power: 'on' },
  { action: 'off', exit: 0, words: /^Success: .*OFF$/m, power: 'off' },
] as const;

function powerIn(end: ProcessEnd & ProcessOutput, action: PowerAction): 'on' | 'off' | null {
  const status = end.kind === 'exit' ? end.status : null;
  const proof = proofs.find((each) => each.action === action && each.exit === status && each.words.test(end.stdout));
  return proof?.power ?? null;
}

/**
 * fence_redfish reports every PowerState but Off as on, and then sends no command: a node that is still powering off would stay
 * off. Whenever the agent changes the power, it also logs the states that it reads.
 */
function isReallyOn({ stderr }: ProcessOutput): boolean {
  const state = [...stderr.matchAll(/PowerState is: (.*)/g)].at(-1)?.[1]?.trim();
  return state === undefined || state === 'On' || state === 'PoweringOn';
}
