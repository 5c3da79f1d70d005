/** What adding or moving a VM means for the state of its emulated TPM. */

import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import type { Command, ServiceRecord } from '../../core/state/cluster-state.js';
import { hasRoomForTpm } from '../../core/state/settings-size.js';
import { tpmSourceOf } from '../../core/state/tpm.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import type { ChangeContext } from './planned-change.js';

type Addition = Command & { type: 'resource-add' };

const unstored =
  'its current TPM state is not stored in the cluster yet, so after a start on another node the guest may ask for its disk recovery key: keep that key at hand';

interface WithTpm {
  readonly added: Addition;
  readonly warnings: readonly string[];
}

/** Adds this node's TPM state, because the first start may be on another node. If it cannot be stored, the VM starts here. */
export async function withTpm(context: ChangeContext, driver: ResourceDriver, command: Addition): Promise<WithTpm> {
  const { state, selfId } = context;
  const found = await driver.vms?.definitions.tpm?.find(command.definition).catch(({ message }: Error) => {
    throw new HoldfastError('HF_BUSY', `${command.sid} cannot be added, because ${message}`);
  });
  if (!found || selfId === null) return { added: command, warnings: [] };
  if (hasRoomForTpm(state, command.sid, found.data))
    return { added: { ...command, tpm: { ...found, nodeId: selfId } }, warnings: [] };
  return withTpmOn(driver, { ...command, nodeId: command.nodeId ?? selfId }, selfId);
}

/** Records only which node has the state. That node stores it when it can. */
export function withTpmOn(driver: ResourceDriver, command: Addition, nodeId: number): WithTpm {
  const id = driver.vms?.definitions.tpm?.idOf(command.definition) ?? null;
  if (id === null) return { added: command, warnings: [] };
  return { added: { ...command, tpm: { id, data: '', nodeId } }, warnings: [unstored] };
}

/** For a move that is not live. Once the log knows that the state does not fit, unstored.ts refuses such a move instead. */
export function tpmWarnings(context: ChangeContext, service: ServiceRecord, targetId: number): string[] {
  const driver = context.drivers.get(typeOf(service.sid));
  const isLost = tpmSourceOf(service) !== targetId && driver?.vms?.definitions.tpm?.isUnstored(service);
  return isLost ? [unstored] : [];
}
