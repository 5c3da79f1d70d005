/**
 * Combines each type of resource with each way in which something other than Holdfast can start it. Each combination has to be
 * prevented, or refused by `add`. The few that remain are listed, and Holdfast has to stop their copies.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { columns, until } from '../../command.js';
import { print, type Step } from '../../steps.js';
import { patienceMs } from '../guests.js';
import type { GuestLab } from '../lab.js';
import { setUpEngines } from './engines.js';
import { Sightings } from './sightings.js';
import { marks, type Trial, trials } from './start-trials.js';

/** holdfast-start-guard(7) names them too. */
const remaining: Readonly<Record<string, string>> = {
  'mount-directly': 'the kernel asks nobody before a mount',
  'compose-directly': 'Compose replaces the guarded containers with its own',
  'docker-directly': 'Docker has no hook for a container that Holdfast has not created',
  'quadlet-directly': 'the container is no part of the unit, and is not found',
  'service-directly': 'the process is no part of the unit, and is not found',
  'ocf-timer': 'nothing stands between a resource agent and what it manages',
  'ocf-socket': 'nothing stands between a resource agent and what it manages',
  'ocf-hand': 'nothing stands between a resource agent and what it manages',
};

/** It runs all resources, loses power, and returns. */
const victim = 2;
const dropIns = '/etc/systemd/system/holdfast.service.d';

export async function otherStarts(lab: GuestLab, step: Step): Promise<void> {
  const results = new Map<Trial, string>();
  const sightings = new Sightings(lab, marks);
  const sh = (node: number, script: string): Promise<string> => lab.shell(node, script);
  const runOnlyOn = (all: readonly Trial[], isHost: (node: number) => boolean) => (): boolean => {
    const now = sightings.look();
    return all.every(({ name }) => now.get(name)?.size === 1 && [...(now.get(name) ?? [])].every(isHost));
  };
  const triggerAll = async (all: readonly Trial[]): Promise<void> => {
    for (const { trigger } of all) await sh(victim, `(${trigger}) >/dev/null 2>&1 || :`);
    await sleep(5_000);
  };
  try {
    await step(`the nodes get ${trials.length} workloads`, async () => {
      await setUpEngines(lab);
      const script = [...trials.map(({ setUp }) => setUp), 'systemctl daemon-reload'].join('\n');
      await Promise.all(lab.machines.map((node) => sh(node, script)));
    });
    await step(`they are added, and start on node${victim}`, async () => {
      for (const trial of trials) {
        const add = `holdfast add ${trial.sid} ${trial.options} --node node${victim} --failback 0`;
        // A refusal has the status 3.
        if ((await sh(victim, `${add} >/dev/null || { [ $? = 3 ] && echo refused; }`)) !== '')
          results.set(trial, 'refused');
      }
      // What was refused is nobody's resource.
      for (const node of lab.machines) await sh(node, [...results.keys()].map(({ tearDown }) => tearDown).join('\n'));
      const added = trials.filter((trial) => !results.has(trial));
      await until(
        'all to run',
        runOnlyOn(added, (node) => node === victim),
        3 * patienceMs,
      );
    });
    const added = trials.filter((trial) => !results.has(trial));
    await step(`node${victim} loses power, and they fail over`, async () => {
      // Its agent would stop a copy before that is seen.
      await sh(
        victim,
        `mkdir -p ${dropIns}; printf '[Unit]\\nConditionPathExists=/run/lab-agent\\n' >${dropIns}/late.conf; sync`,
      );
      await lab.powerOff(victim);
      await until(
        'all to run',
        runOnlyOn(added, (node) => node !== victim),
        4 * patienceMs,
      );
    });
    await step(`node${victim} returns, and everything tries to start them there`, async () => {
      sightings.forget();
      await lab.boot(victim);
      await sh(victim, 'systemctl start docker');
      await triggerAll(added);
      await sh(victim, `rm ${dropIns}/late.conf; systemctl daemon-reload; systemctl start holdfast`);
      await lab.untilWhole(patienceMs);
      await triggerAll(added.filter(({ name }) => !(name in remaining)));
      for (const trial of added)
        results.set(trial, sightings.seen.get(trial.name)?.has(victim) ? 'remains' : 'prevented');
    });
    const rows = trials.map((trial) => [trial.type, trial.way, results.get(trial) ?? '', remaining[trial.name] ?? '']);
    print(`\n${columns([['type', 'started', 'result', 'reason'], ...rows], 4)}\n`);
    await step('only the listed ones have run twice, and Holdfast stops those that it can find', async () => {
      const wrong = trials.filter((trial) => (results.get(trial) === 'remains') !== trial.name in remaining);
      if (wrong.length > 0) throw new Error(`the list is wrong about ${wrong.map(({ name }) => name).join(', ')}`);
      const found = added.filter(({ name }) => !remaining[name]?.endsWith('is not found'));
      await until(
        'the copies to stop',
        runOnlyOn(found, (node) => node !== victim),
        10 * patienceMs,
      );
    });
    await step('after its removal, an enabled service starts anywhere', async () => {
      await sh(1, `holdfast remove ${added.map(({ sid }) => sid).join(' ')} --yes --wait`);
      await sh(victim, 'systemctl start service-boot; systemctl is-active service-boot');
    });
  } finally {
    sightings.end();
  }
}
