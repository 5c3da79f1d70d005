/**
 * The fence devices of a simulated cluster (§2.7): each node has a BMC, whose address (`ip`) is the name of the node. A
 * BMC has its own network and power supply. One with the address `liar` always reports the node as off.
 *
 * The same device serves as a hypervisor, if its agent is one. Only then does it tell a suspended node from one that is on or off.
 */

import {
  isHypervisor,
  type PowerAction,
  type PowerAnswer,
  type PowerState,
} from '../../../core/state/fence-devices.js';
import type { FenceDevices, PowerTarget } from '../../../ports/fence-devices.js';
import type { Random, Timeline } from '../time.js';

/** The behaviour of one node's BMC. */
export interface BmcBehaviour {
  /** It does not answer. */
  readonly silent: boolean;
  /** It answers, and does nothing. */
  readonly refuses: boolean;
  /** It does nothing, and reports the node as off. */
  readonly lies: boolean;
  /** It needs this long to carry out a command, milliseconds. It does so even if the caller has given up. */
  readonly lagMs: number;
  /** It shares the host's NIC, and is unreachable for this long after each change of the power state, milliseconds. */
  readonly linkOutageMs: number;
  /** It is wired to this node instead. */
  readonly switches: string | null;
}

const healthy: BmcBehaviour = {
  silent: false,
  refuses: false,
  lies: false,
  lagMs: 300,
  linkOutageMs: 0,
  switches: null,
};
/** The time until a fence agent has logged in and read the state, milliseconds. */
const loginMs = [60, 250] as const;
/** After this time, a fence agent gives up on a BMC that does not answer or does not obey. */
const giveUpMs = 20_000;

/** The names of the node whose power state a fence device is about to change, and of the node that requested it. */
export interface SimPowerOff {
  readonly by: string;
  readonly target: string;
  /** What the sender had when it called the BMC. A call cannot be cancelled. Absent: the same as now. */
  readonly sender?: { readonly commitIndex: number; readonly ringIds: readonly number[] };
}

interface Host {
  readonly up: boolean;
  readonly isPaused: boolean;
  readonly isSaved: boolean;
  readonly commitIndex: number;
  readonly corosync: { readonly ring: { readonly members: readonly { readonly nodeId: number }[] } | null };
  powerOn(): void;
  holdOff(): void;
  resume(): void;
}

export interface BmcSurroundings {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly hostOf: (name: string) => Host | undefined;
  readonly onCommand: (action: 'on' | 'off', command: SimPowerOff) => void;
}

const locked = 'refuses, because the VM is locked: wait for its backup to end';

function stateOf({ up, isPaused, isSaved }: Host, agent: string): PowerState {
  if (isHypervisor(agent) && isPaused) return 'suspended';
  return up && !isSaved ? 'on' : 'off';
}

export class SimBmcs {
  readonly #world: BmcSurroundings;
  readonly #behaviour = new Map<string, BmcBehaviour>();
  readonly #strangers = new Set<string>();
  /** By address, when the link of a BMC is back. */
  readonly #linkUpMs = new Map<string, number>();

  constructor(world: BmcSurroundings) {
    this.#world = world;
  }

  /** Changes the BMC of a node; null: it is healthy again. */
  behave(name: string, change: Partial<BmcBehaviour> | null): void {
    if (change === null) this.#behaviour.delete(name);
    else this.#behaviour.set(name, { ...this.behaviourOf(name), ...change });
  }

  /** Another host has replaced that one, with an unconfigured BMC. */
  replaced(name: string): void {
    this.#strangers.add(name);
  }

  isSilent(name: string): boolean {
    return this.behaviourOf(name).silent;
  }

  /** True if the BMC reports the state of its own node now. */
  answers(name: string): boolean {
    const { silent, lies, switches } = this.behaviourOf(name);
    const hasLink = this.#world.timeline.nowMs >= (this.#linkUpMs.get(name) ?? 0);
    return !silent && !lies && switches === null && hasLink && !this.#strangers.has(name);
  }

  /** True if the BMC answers now, and carries out commands on its own node. It may be slow. */
  works(name: string): boolean {
    return this.answers(name) && !this.behaviourOf(name).refuses;
  }

  behaviourOf(name: string): BmcBehaviour {
    return this.#behaviour.get(name) ?? (name === 'liar' ? { ...healthy, lies: true } : healthy);
  }

  /** The fence agents on one node. `deliver` reaches the calling agent, as long as that is alive. */
  portFor(by: string, deliver: (run: () => void) => void): FenceDevices {
    return {
      examine: async ({ parameters }) => ({ parameters, warnings: [] }),
      run: (device, action, limitMs) =>
        new Promise((resolve) => {
          this.#run(by, device, action, limitMs, (answer) => deliver(() => resolve(answer)));
        }),
    };
  }

  #run(
    by: string,
    { agent, parameters, readsFirst }: PowerTarget,
    action: PowerAction,
    limitMs: number,
    answer: (answer: PowerAnswer) => void,
  ): void {
    const { timeline, random, hostOf, onCommand } = this.#world;
    const { ip = '' } = parameters;
    const behaviour = this.behaviourOf(ip);
    const target = hostOf(behaviour.switches ?? ip);
    const beganMs = timeline.nowMs;
    const caller = hostOf(by);
    const sender = {
      commitIndex: caller?.commitIndex ?? 0,
      ringIds: caller?.corosync.ring?.members.map(({ nodeId }) => nodeId) ?? [],
    };
    const isInTime = (): boolean => timeline.nowMs - beganMs < limitMs;
    const tooLate = (): void => answer({ problem: 'did not answer: check the network path to it' });
    const giveUp = (): void => void timeline.after(Math.min(giveUpMs, beganMs + limitMs - timeline.nowMs), tooLate);
    if (behaviour.lies) {
      timeline.after(random.within(loginMs), () => answer({ power: 'off' }));
      return;
    }
    if (
      behaviour.silent ||
      target === undefined ||
      this.#strangers.has(ip) ||
      beganMs < (this.#linkUpMs.get(ip) ?? 0)
    ) {
      giveUp();
      return;
    }
    const read = (): PowerAnswer => ({ power: stateOf(target, agent) });
    timeline.after(random.within(loginMs), () => {
      if (!isInTime()) return tooLate();
      const isOff = stateOf(target, agent) === 'off';
      if (action === 'off' && isOff) return answer({ power: 'off' });
      if (action === 'status' || (action === 'on' && !isOff)) return answer(read());
      if (behaviour.refuses) return isHypervisor(agent) ? answer({ problem: locked }) : giveUp();
      onCommand(action, { by, target: behaviour.switches ?? ip, sender });
      timeline.after(behaviour.lagMs, () => {
        if (action === 'off') target.holdOff();
        else if (target.isSaved && !isHypervisor(agent)) target.resume();
        else target.powerOn();
        this.#linkUpMs.set(ip, timeline.nowMs + behaviour.linkOutageMs);
        if (!isInTime()) return;
        if (behaviour.linkOutageMs > 0) giveUp();
        else answer({ ...read(), ...(readsFirst && { wasOn: true }) });
      });
      const leftMs = beganMs + limitMs - timeline.nowMs;
      if (behaviour.lagMs >= leftMs) timeline.after(leftMs, tooLate);
    });
  }
}
