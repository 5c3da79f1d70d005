/** `holdfast fence`: shows the fence devices, and checks them. */

import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { ask, printLines } from '../kit/answers.js';
import { type ExitCode, exitCodes, paintFor, print, printJson, withProgress } from '../kit/output.js';
import { isUsable, renderDevice } from './render.js';

const noDevices = "there are no fence devices: 'holdfast fence scan' finds this node's BMC";

/** @returns the exit code 1 if a device is unusable */
export async function listFenceDevices({ socket, json }: CommonOptions): Promise<ExitCode> {
  const { devices } = await ask(socket, '/v1/fence-devices');
  if (json) await printJson({ devices });
  else if (devices.length === 0) await print(noDevices);
  else await print(devices.flatMap((device) => renderDevice(device, paintFor())).join('\n'));
  return devices.every(isUsable) ? exitCodes.done : exitCodes.failed;
}

/** The agent asks 16 devices at a time, for up to 10 s. */
const checkMs = 120_000;

/** @returns the exit code 1 if a device does not work now */
export async function checkFenceDevices(node: string | undefined, { socket, json }: CommonOptions): Promise<ExitCode> {
  const answer = new AgentClient(socket).act('/v1/fence-check', node === undefined ? {} : { node }, checkMs);
  const { devices } = await withProgress('the fence devices', answer);
  const lines = devices.map(({ id, node, power, host, problem }) =>
    problem === null
      ? `${id} works: ${node} is ${power}${host === undefined ? '' : `, hosted by ${host}`}`
      : `${id} FAILS: it ${problem}`,
  );
  if (json) await printJson({ devices });
  else await printLines(devices.length === 0 ? [noDevices] : lines);
  return devices.every(({ problem }) => problem === null) ? exitCodes.done : exitCodes.failed;
}
