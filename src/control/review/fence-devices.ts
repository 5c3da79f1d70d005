/** Checks new, changed and removed fence devices. */

import { HoldfastError } from '../../core/errors.js';
import { addressOf, type DeviceSettings, isHypervisor } from '../../core/state/fence-devices.js';
import { eachPart, partsIn, type Scene } from './scene.js';

/** In milliseconds. A working device needs a fraction of this. */
const firstAnswerMs = 8_000;

export async function reviewDevices(scene: Scene): Promise<void> {
  if (partsIn(scene, 'fence-device-set', 'fence-device-remove').length === 0) return;
  const { fenceDevices: after = {} } = scene.after();
  const set = partsIn(scene, 'fence-device-set');
  for (const { id, machine } of Object.values(scene.state.fenceDevices ?? {})) {
    const now = after[id];
    if (machine !== null && now?.machine === null)
      scene.warn(`${id} is no longer validated, so it is not used: run '${validateCommand(now)}'`);
  }
  await eachPart(scene, set, async ({ device }) => {
    const { id, nodeId, level, agent, parameters } = device;
    const same = Object.values(after).filter(
      (each) => each.id !== id && addressOf(each.parameters) === addressOf(parameters),
    );
    const copy = same.find((each) => each.nodeId === nodeId && each.level === level && each.agent === agent);
    if (copy !== undefined)
      throw new HoldfastError('HF_EXISTS', `${id} already exists as ${copy.id}: change that one instead`);
    refuseMixed(device, Object.values(after));
    const twin = same.find((each) => each.nodeId !== nodeId);
    const warnings = twin
      ? [`${id} has the same address as ${twin.id}, which belongs to another node: check both`]
      : [];
    const answer = await scene.fenceDevices.run(device, 'status', firstAnswerMs);
    if ('problem' in answer) return [...warnings, `this node cannot use ${id}, because it ${answer.problem}`];
    const wasValidated = (scene.state.fenceDevices?.[id]?.machine ?? null) !== null;
    return wasValidated
      ? warnings
      : [...warnings, `${id} is not used until it is validated: run '${validateCommand(device)}'`];
  });
}

/** The BMC would prove a saved VM dead before its hypervisor could object. @throws HF_CONFLICT */
function refuseMixed({ id, nodeId, agent }: DeviceSettings, all: readonly DeviceSettings[]): void {
  const other = all.find((each) => each.nodeId === nodeId && isHypervisor(each.agent) !== isHypervisor(agent));
  if (other === undefined) return;
  const why =
    'a node that is fenced by its hypervisor can have no other kind of device, which would report it as off while it is saved';
  throw new HoldfastError('HF_CONFLICT', `${id} conflicts with ${other.id}, because ${why}: remove ${other.id} first`);
}

function validateCommand({ id, level }: DeviceSettings): string {
  return `holdfast fence validate ${id.slice(0, id.lastIndexOf('/'))}${level === 1 ? '' : ` --level ${level}`}`;
}
