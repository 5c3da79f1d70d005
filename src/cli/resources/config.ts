/** `holdfast config`: shows the settings of resources, or the definition of a VM. */

import type { ShownResource } from '../../control/control.js';
import { HoldfastError } from '../../core/errors.js';
import { isProxmoxHost } from '../../proxmox/host.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer } from '../kit/answers.js';
import { section, word } from '../kit/format.js';
import { type ExitCode, exitCodes, printable } from '../kit/output.js';
import { renderManagerResource } from '../proxmox/ha-manager.js';
import { chosenSettings } from './chosen-settings.js';

export async function config(
  sid: string | undefined,
  type: string | undefined,
  { socket, json, asHaManager }: CommonOptions & { readonly asHaManager?: boolean },
): Promise<ExitCode> {
  const isProxmox = isProxmoxHost();
  const render = (resource: ShownResource) =>
    (asHaManager ? renderManagerResource : renderResource)(resource, isProxmox);
  if (sid !== undefined) {
    const resource = await ask(socket, '/v1/resources/{sid}', { name: sid });
    await printAnswer(resource, json, () => render(resource));
    return exitCodes.done;
  }
  const all = await ask(socket, '/v1/resources');
  const resources = all.resources.filter((each) => type === undefined || each.sid.startsWith(`${type}:`));
  await printAnswer({ resources }, json, () => resources.flatMap(render));
  return exitCodes.done;
}

export async function definition(sid: string | undefined, { socket, json }: CommonOptions): Promise<ExitCode> {
  if (sid === undefined) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      "--definition needs a VM: name one, as in 'holdfast config vm:web --definition'",
    );
  }
  const stored = await ask(socket, '/v1/resources/{sid}/definition', { name: sid });
  await printAnswer(stored, json, () => stored.definition.split('\n'));
  return exitCodes.done;
}

/** Omits settings that have their default value. */
export function renderResource(resource: ShownResource, isProxmox = false): readonly string[] {
  const settings = chosenSettings(resource, isProxmox).map(([{ flag }, text]) => `${flag} ${word(text)}`);
  return section(resource.sid, [
    ...(resource.agent === '' ? [] : [`agent ${word(resource.agent)}`]),
    ...Object.entries(resource.parameters).map(([name, value]) =>
      value === null
        ? `param ${printable(name)} (only root sees the value)`
        : `param ${printable(name)}=${word(value)}`,
    ),
    `state ${resource.state}`,
    ...settings,
  ]);
}
