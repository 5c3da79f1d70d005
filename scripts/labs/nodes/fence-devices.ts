/** Debian's fence agents, called by the agent of the installed unit, inside its sandbox. They power-cycle a node. */

import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { machineUri } from '../bmcs/redfish-mock.js';
import { type BmcState, password, userName } from '../bmcs/state.js';
import { root, until } from '../command.js';
import { patienceMs } from '../guests/guests.js';
import { address, type GuestLab } from '../guests/lab.js';

const program = `${root}dist/scripts/labs/bmcs/main.js`;
const lookMs = 100;

/** Adds two devices for the last node, and has each of them validated. */
export async function fenceDevices(lab: GuestLab): Promise<void> {
  const node = lab.machines.at(-1) ?? 3;
  const name = `node${node}`;
  const file = lab.shared('bmcs.json');
  await lab.client(program, address(254), file);
  await until('the BMCs to start', async () => existsSync(file), patienceMs);
  const state = (): BmcState => JSON.parse(readFileSync(file, 'utf8')) as BmcState;
  const { ipmiPort, redfishPort } = state();
  const common = [`ip=${address(254)}`, `username=${userName}`, `password=${password}`];
  await lab.run(1, 'holdfast', 'fence', 'add', name, ...common, `ipport=${ipmiPort}`, 'cipher=3');
  const redfish = [`ipport=${redfishPort}`, 'ssl_insecure=1', `systems_uri=${machineUri}`];
  await lab.run(1, 'holdfast', 'fence', 'add', name, '--agent', 'fence_redfish', '--level', '2', ...common, ...redfish);
  for (const level of ['1', '2']) {
    const validation = { isOver: false };
    const validated = lab.run(1, 'holdfast', 'fence', 'validate', name, '--yes', '--level', level).finally(() => {
      validation.isOver = true;
    });
    await Promise.all([validated, obey(lab, node, () => state().isOn, validation)]);
    await lab.untilWhole(patienceMs);
  }
  for (const level of ['1', '2']) await lab.run(1, 'holdfast', 'fence', 'remove', `${name}/${level}`);
}

/** Powers the node on and off as its BMCs say. */
async function obey(
  lab: GuestLab,
  node: number,
  wantsOn: () => boolean,
  validation: { readonly isOver: boolean },
): Promise<void> {
  let isOn = true;
  for (; !validation.isOver; await sleep(lookMs)) {
    if (wantsOn() === isOn) continue;
    isOn = !isOn;
    await (isOn ? lab.boot(node) : lab.powerOff(node));
  }
}
