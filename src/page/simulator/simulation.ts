/** The simulator behind the page: advances time at the chosen speed, and applies the user's actions to the cluster. */

import type { ListPreview } from '../../control/changes/change-planner.js';
import { changeTable, type Mutation, targetOf } from '../../control/changes/table.js';
import type { ShownResource } from '../../control/control.js';
import type { ControlledAgent } from '../../control/controlled-agent.js';
import { LocalControl } from '../../control/local-control.js';
import { AssertionError, HoldfastError } from '../../core/errors.js';
import type { Explanation } from '../../core/explain/explanation.js';
import { identifierRule, isIdentifier, sidPattern, sidRule } from '../../core/names.js';
import type { Command } from '../../core/state/cluster-state.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import type { Fault } from '../../sim/faults.js';
import { cutAt, longestMs, RecordedRun, type Recording } from '../../sim/recording.js';
import type { LogEntry, Subject, View } from '../history.js';
import { bestInformed, SimulatedAnswers } from './answers.js';
import { pollIntervalMs, Watch } from './watch.js';

/** The page's clock starts here. By then, the cluster is complete and its first VMs are running. */
export const beginMs = 30_000;
/** `step` searches this far ahead for an event. */
const longestStepMs = 600_000;

interface PlayOptions {
  readonly onEntry?: ((entry: LogEntry) => void) | undefined;
  /** Receives the progress, 0 to 1. */
  readonly onProgress?: (share: number) => void;
}
const progressEveryMs = 10_000;

interface Question {
  readonly nodeId: number;
  readonly command: Command;
  readonly resolve: (answer: Promise<unknown>) => void;
}

export class Simulation {
  #watch: Watch;
  #run: RecordedRun;
  readonly #answers = new SimulatedAnswers();
  /** Planned commands. They are passed to the agents between two time slices. */
  #questions: Question[] = [];

  private constructor(recording: Recording, onEntry: PlayOptions['onEntry']) {
    this.#watch = new Watch(beginMs, onEntry);
    const { observer } = this.#watch;
    this.#run = new RecordedRun(recording, { observer }, (fault) => this.#watch.noteDone(fault));
    this.#watch.attach(this.#run.world);
  }

  /** Replays a recording to its end, at full speed. */
  static async open(recording: Recording, { onEntry, onProgress }: PlayOptions = {}): Promise<Simulation> {
    const simulation = new Simulation(recording, onEntry);
    const endMs = Math.max(beginMs, recording.endMs);
    for (let ms = 0; ms < endMs; ms += progressEveryMs) {
      onProgress?.(ms / endMs);
      await simulation.#runTo(Math.min(endMs, ms + progressEveryMs));
    }
    onProgress?.(1);
    return simulation;
  }

  /** Violated safety rules, one sentence each. */
  get violations(): readonly string[] {
    return this.#run.world.violations.map(({ rule, text }) => `${rule}: ${text}`);
  }

  get recording(): Recording {
    return this.#run.recording;
  }

  /** A longer run could not be opened again. */
  get isOver(): boolean {
    return this.#run.nowMs >= longestMs;
  }

  advance(byMs: number): Promise<void> {
    return this.#runTo(Math.min(longestMs, this.#run.nowMs + byMs));
  }

  /** Advances time until the next log entry. Resolves with false if there is none for 10 minutes. */
  async step(): Promise<boolean> {
    const { entries } = this.#watch;
    const endMs = this.#run.nowMs + longestStepMs;
    while (this.#watch.entries === entries && this.#run.nowMs < endMs) await this.advance(pollIntervalMs);
    return this.#watch.entries !== entries;
  }

  /** Returns the recording up to some time ago. */
  before(byMs: number): Recording {
    return cutAt(this.recording, Math.max(beginMs, this.#run.nowMs - byMs));
  }

  async #runTo(untilMs: number): Promise<void> {
    while (this.#run.nowMs < untilMs) {
      for (const { nodeId, command, resolve } of this.#questions.splice(0)) {
        resolve(this.#run.act({ kind: 'ask', node: nodeId, command }));
      }
      await this.#run.runTo(Math.min(untilMs, this.#run.nowMs + pollIntervalMs));
      this.#watch.look();
    }
  }

  act(fault: Fault): void {
    void this.#run.act(fault);
    this.#watch.look();
  }

  /** Resolves with warnings when the change is committed, for which time has to pass. Rejects as an agent does. */
  async change(mutation: Mutation): Promise<readonly string[]> {
    refuseNames(mutation);
    return (await this.#control().changes.mutate(mutation)).warnings;
  }

  /** Returns the effect of changes. No time has to pass for it. Rejects as an agent does. */
  async preview(mutations: readonly Mutation[]): Promise<ListPreview> {
    mutations.forEach(refuseNames);
    return this.#control().changes.previewAll(mutations);
  }

  view({ sid = null, node = null }: Partial<Subject> = {}): View {
    const about = <Answer>(ask: (control: LocalControl, sid: string) => Answer): Answer | null => {
      try {
        return sid === null ? null : ask(this.#control(), sid);
      } catch (error) {
        if (error instanceof HoldfastError) return null;
        throw error;
      }
    };
    const forecast = [...this.#watch.lostNodes, ...(node === null ? [] : [node])];
    const answers = bestInformed(this.#run.world) && this.#answers.of(this.#control(), forecast, this.#run.nowMs);
    return this.#watch.view(answers ?? null, {
      explanation: about<Explanation>((control, each) => control.work.explain(each)),
      configuration: about<ShownResource>((control, each) => control.resource(each)),
      types: [...drivers.keys()],
    });
  }

  /**
   * Returns the control of the leader, or of another agent if there is none. It changes nothing outside the recording.
   */
  #control(): LocalControl {
    const { world } = this.#run;
    const node = bestInformed(world);
    const agent = node?.agent ?? null;
    if (node === undefined || agent === null) {
      throw new HoldfastError('HF_NO_QUORUM', 'no agent is running: power on a node, or start its agent');
    }
    const controlled: ControlledAgent = {
      node: agent.node,
      revision: agent.revision,
      connected: agent.connected,
      checks: agent.checks,
      fenceDevices: agent.fenceDevices,
      tasks: agent.tasks,
      failedStarts: agent.failedStarts,
      managerInput: () => {
        const input = agent.managerInput();
        return input && { ...input, leader: input.leader.copy() };
      },
      request: (command) =>
        new Promise<unknown>((resolve) => {
          this.#questions.push({ nodeId: node.nodeId, command, resolve });
        }).then(Number),
      whyTooNew: (command) => agent.whyTooNew(command),
      subscribe: notHere,
      decisions: notHere,
      eventsAfter: notHere,
      prepareShutdown: notHere,
      setAside: notHere,
    };
    return new LocalControl(controlled, drivers, this.#answers.reportsOf(node, agent));
  }
}

/** A real agent checks these names when it reads the request. */
function refuseNames(mutation: Mutation): void {
  const { subject } = changeTable[mutation.path];
  const name = targetOf(mutation);
  if (subject === 'sid' && !sidPattern.test(name)) {
    throw new HoldfastError('HF_ARGUMENT', `the name "${name}" ${sidRule}`);
  }
  if (subject === 'group' && !isIdentifier(name)) {
    throw new HoldfastError('HF_ARGUMENT', `the name "${name}" ${identifierRule}`);
  }
}

function notHere(): never {
  throw new AssertionError('the simulator does not support this request');
}

/** Every VM and container can be added, wherever it is. */
const drivers: ReadonlyMap<string, ResourceDriver> = new Map(
  ['vm', 'ct'].map((type) => [
    type,
    { type, validate: async () => undefined, run: notHere, monitorIntervalMs: notHere },
  ]),
);
