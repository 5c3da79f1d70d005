/** `holdfast fence`: shows the fence devices, and finds this node's BMC. */

import { ownBmc } from '../../host/fence-devices/own-bmc.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { type ExitCode, exitCodes, paintFor, print, printable, printJson, warn, withProgress } from '../kit/output.js';
import { isUsable, renderDevice } from './render.js';

/** @returns the exit code 1 if a device is unusable */
export async function listFenceDevices({ socket, json }: CommonOptions): Promise<ExitCode> {
  const { devices } = await withProgress('holdfastd', new AgentClient(socket, warn).get('/v1/fence-devices'));
  if (json) await printJson({ devices });
  else if (devices.length === 0) await print("there are no fence devices: 'holdfast fence scan' finds this node's BMC");
  else await print(devices.flatMap((device) => renderDevice(device, paintFor())).join('\n'));
  return devices.every(isUsable) ? exitCodes.done : exitCodes.failed;
}

/** Prints the command that adds this node's BMC as its fence device. */
export async function scanFence({ socket, json }: CommonOptions): Promise<ExitCode> {
  const found = await withProgress('the BMC', ownBmc());
  const { local } = await new AgentClient(socket, warn).get('/v1/status');
  const node = local.name ?? 'NODE';
  if ('problem' in found) {
    if (json) await printJson({ node, address: null, problem: found.problem });
    else await print(printable(`no BMC was found: ${found.problem}`));
    return exitCodes.failed;
  }
  const { address, cipher } = found;
  const settings = [`ip=${address}`, ...(cipher === null ? [] : [`cipher=${cipher}`]), 'username=USER'];
  const command = `holdfast fence add ${node} ${settings.join(' ')} --secret password`;
  if (json) await printJson({ node, address, cipher, command });
  else {
    await print(
      printable(`the BMC of ${node} has the address ${address}. Run this, with a BMC user that may control the power:`),
    );
    await print(printable(`  ${command}`));
  }
  return exitCodes.done;
}
