/** The edits that operators make to the definitions of VMs, the nodes that truly have them, and a driver that finds them. */

import { limits } from '../../core/state/cluster-state.js';
import { hashOf } from '../../core/state/digest.js';
import type { DefinedVms, DefinitionSync, ResourceDefinition } from '../../ports/resource-driver.js';

export interface SimEdit {
  readonly definition: string;
  /** The node on which it was made, and those to which a live migration has carried it. */
  readonly nodeIds: Set<number>;
}

export function digestOfEdit(definition: string): string {
  return String(hashOf(definition));
}

export class SimDefinitions {
  /** By sid, the last edit. It ends when the VM runs without it. */
  readonly edits = new Map<string, SimEdit>();
  /** By node id, the listener of its newest agent. */
  readonly #listeners = new Map<number, (sid: string) => void>();
  #count = 0;

  edit(sid: string, nodeIds: readonly number[], isTooLong: boolean): void {
    const notes = isTooLong ? 'x'.repeat(limits.definition) : '';
    this.edits.set(sid, { definition: `<domain edit='${++this.#count}'>${notes}</domain>`, nodeIds: new Set(nodeIds) });
    for (const nodeId of nodeIds) this.#listeners.get(nodeId)?.(sid);
  }

  /** The operator shortens every definition that is too long. */
  putRight(): void {
    for (const [sid, { definition, nodeIds }] of this.edits)
      if (definition.length > limits.definition) this.edit(sid, [...nodeIds], false);
  }

  /** @param settle lets promises resolve before time passes */
  driverFor(nodeId: number, settle: () => void): DefinedVms {
    const size = { cpus: 0, memoryMiB: 0 };
    return {
      definitions: {
        connect: () => undefined,
        retain: () => undefined,
        show: ({ definition }) => definition,
        onChange: (listener) => void this.#listeners.set(nodeId, listener),
        sync: async (resource) => {
          settle();
          return this.#sync(resource, nodeId);
        },
      },
      format: {
        revisionAfter: () => null,
        editIn: (before, after) => (before === after ? null : digestOfEdit(after)),
        outlineOf: () => ({ uuid: '', disks: [] }),
        sizeOf: () => size,
        write: (text) => ({ text, variables: null }),
        read: ({ text }) => ({ definition: text, ...size }),
      },
      guestAgent: { obstacleOf: () => null, ping: async () => null },
      find: async () => ({ definition: '', ...size }),
      sightingsOf: async () => [],
      validateReplacement: async () => undefined,
      flawOf: () => null,
      titleOf: () => '',
    };
  }

  /** Follows the table in host/drivers/libvirt/definitions/ownership.ts. */
  #sync({ sid, definition, custody, place }: ResourceDefinition, nodeId: number): DefinitionSync {
    const { role, lateEdit, ranElsewhereIndex = 0 } = custody ?? {};
    const edit = this.edits.get(sid);
    // Another node's copy is left alone while it runs, as it does between a migration and the log's record of that.
    if (role === 'unsettled' || (role === 'other' && place === 'assigned')) return {};
    if (role === 'other' && ranElsewhereIndex > 0 && edit !== undefined && edit.nodeIds.size > 1)
      edit.nodeIds.delete(nodeId);
    if (!edit?.nodeIds.has(nodeId) || edit.definition === definition) return role === 'other' ? {} : { unstored: null };
    return role === 'other' && lateEdit !== 'store'
      ? {}
      : { change: { definition: edit.definition, summary: 'simulated' } };
  }
}
