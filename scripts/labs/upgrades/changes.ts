/** One client on each node that changes the configuration about once a second, and notes what was committed when. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Lab } from '../cluster/lab.js';
import type { Commit, Side } from './verdict.js';

const pauseMs = 1_000;
/** An agent answers a change that was lost with its leader only after 20 s. Waiting for that would hide when commits resume. */
const patienceMs = 2_000;

/** Each change adds a group with a new name, so that a lost one shows in the end. */
export class Changes {
  readonly commits: Commit[] = [];
  readonly #lab: Lab;
  readonly #done: Promise<unknown>;
  #isStopped = false;

  /** @param sideOf returns which agent runs on a node now */
  constructor(lab: Lab, sideOf: (node: number) => Side, nowMs: () => number) {
    this.#lab = lab;
    this.#done = Promise.all(
      lab.machines.map(async (node) => {
        for (let number = 1; !this.#isStopped; number++) {
          const name = `change-${node}-${number}`;
          const side = sideOf(node);
          const group = { name, nodes: [{ name: `node${node}` }] };
          const { code } = await lab.ask(node, 'POST', '/v1/groups', group, patienceMs);
          if (code === 200) this.commits.push({ name, node, side, atMs: nowMs() });
          await sleep(pauseMs);
        }
      }),
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }

  /** Returns the names of the committed changes that a node lacks. */
  async missingOn(node: number): Promise<string[]> {
    const { body } = await this.#lab.ask(node, 'GET', '/v1/groups');
    const { groups = [] } = body as { readonly groups?: readonly { readonly name: string }[] };
    const known = new Set(groups.map(({ name }) => name));
    return this.commits.map(({ name }) => name).filter((name) => !known.has(name));
  }
}
