/** The commands with which an administrator plans, starts and follows a rolling reboot. */

import { deepStrictEqual } from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import type { Preview, RebootPlan } from '../../../../src/core/explain/preview.js';
import type { RollingRebootStatus } from '../../../../src/status/rolling-reboot/report.js';
import { numberOf } from '../../agents.js';
import { until } from '../../command.js';
import { patienceMs } from '../../guests/guests.js';
import type { GuestLab } from '../../guests/lab.js';
import { untilRun } from '../../runner/rolling-reboot.js';
import { print, step } from '../../steps.js';
import type { Migrations, Site } from './site.js';

/** A command that takes long, and may end with its node. */
export class Session {
  readonly #site: Site;
  readonly #name = `session-${randomUUID()}`;
  readonly #prompt: string;

  private constructor(site: Site, prompt: string) {
    this.#site = site;
    this.#prompt = prompt;
  }

  static async start(site: Site, node: number, command: string): Promise<Session> {
    const session = new Session(site, `node${node}# ${command}`);
    const stem = `/shared/${session.#name}`;
    await site.lab.run(node, 'systemd-run', 'sh', '-c', `${command} >${stem}.out 2>&1; echo $? >${stem}.status`);
    return session;
  }

  get hasEnded(): boolean {
    return this.#site.linesOf(`${this.#name}.status`).join('') !== '';
  }

  print(): void {
    printIndented([this.#prompt, ...this.#site.linesOf(`${this.#name}.out`)]);
  }

  async untilSuccess(): Promise<void> {
    await until(`'${this.#prompt}' to end`, () => this.hasEnded, patienceMs).finally(() => this.print());
    deepStrictEqual(this.#site.linesOf(`${this.#name}.status`), ['0']);
  }
}

function printIndented(lines: readonly string[]): void {
  for (const line of lines) print(`    ${line}`.trimEnd());
}

/** Runs a command that ends soon, and prints it with its output. */
export async function show(lab: GuestLab, node: number, command: string): Promise<void> {
  const said = await lab.shell(node, `${command} 2>&1`);
  printIndented([`node${node}# ${command}`, ...said.trimEnd().split('\n')]);
}

export interface Plan {
  /** The nodes in the order of their turns. */
  readonly order: readonly number[];
  readonly migrations: Migrations;
}

export function dryRun({ lab, vms }: Site): Promise<Plan> {
  return step('the dry run gives the plan', async () => {
    await show(lab, 1, 'holdfast cluster reboot --dry-run');
    const said = await lab.shell(1, 'holdfast cluster reboot --dry-run --json');
    const { turns, refill } = (JSON.parse(said) as Preview & { rollingReboot: RebootPlan }).rollingReboot;
    const moves = [...turns.flatMap((turn) => turn.moves), ...refill];
    const movesOf = (sid: string) => moves.flatMap((move) => (move.sid === sid ? `${move.from} to ${move.to}` : []));
    return {
      order: turns.map(({ node }) => numberOf(node)),
      migrations: Object.fromEntries(vms.all.map(({ sid }) => [sid, movesOf(sid)])),
    };
  });
}

/**
 * Reboots all nodes with one command on one of them, and rejects unless that does what the plan says.
 * @param meanwhile runs once the command is under way
 */
export async function rebootAll(site: Site, plan: Plan, meanwhile?: () => Promise<void>): Promise<void> {
  const { lab } = site;
  const [first = 1] = plan.order;
  const last = plan.order.at(-1) ?? 1;
  const limitMs = plan.order.length * 2 * patienceMs;
  for (const hook of ['before-reboot', 'after-reboot', 'after-run'] as const)
    site.addHook(hook, '99-record', 'echo "$HOLDFAST_HOOK $HOLDFAST_NODE" >>/shared/hooks');
  const migrations = await site.observe(lab.machines, async () => {
    const starter = await Session.start(site, last, 'holdfast cluster reboot --yes --wait');
    await meanwhile?.();
    await step(`the command on node${last} reboots all nodes, and node${first} sees the run to its end`, async () => {
      const isLastTurn = ({ node }: RollingRebootStatus) => node === `node${last}`;
      await untilRun(lab, 'the last turn', isLastTurn, limitMs);
      const follower = await Session.start(site, first, 'holdfast cluster reboot --status --wait');
      await untilRun(lab, 'the end of the run', ({ phase }) => phase === 'done', limitMs);
      starter.print();
      await follower.untilSuccess();
    }).catch((error: unknown) => {
      starter.print();
      throw error;
    });
  });
  await step('the order and the moves were those of the plan, and each hook has run once', async () => {
    deepStrictEqual(migrations, plan.migrations);
    const turns = plan.order.flatMap((node) => [`before-reboot node${node}`, `after-reboot node${node}`]);
    const ends = lab.machines.map((node) => `after-run node${node}`);
    const lines = site.linesOf('hooks');
    deepStrictEqual([...lines.slice(0, turns.length), ...lines.slice(turns.length).sort()], [...turns, ...ends]);
  });
}
