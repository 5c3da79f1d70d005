/** Compares one resource of a document with the cluster's, and returns the command that makes them equal. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import { type BatchPart, configuredState, type ServiceRecord } from '../../core/state/cluster-state.js';
import { asConfigured } from '../../core/state/pending-change.js';
import { mayRun } from '../../core/state/service-states.js';
import { type ResourceSettings, settingsOf } from '../../core/state/settings.js';
import type { DefinitionFormat, FoundResource, ResourceDriver } from '../../ports/resource-driver.js';
import { refuseOtherData, withDiskLocations } from '../changes/data.js';
import type { ChangeContext } from '../changes/planned-change.js';
import { firstOwner, knownPlace, refuseChange } from '../changes/resources.js';
import { withTpm, withTpmOn } from '../changes/tpm.js';
import { agentNamed, defaultsFor, driverOf } from '../drivers.js';
import { KeyError } from './document.js';
import { orderOfRemovals } from './export.js';
import { secretMark, type WantedResource } from './read.js';

export interface PlannedResource {
  readonly part: BatchPart;
  readonly warnings: readonly string[];
  /** What changes in its definition. */
  readonly summary?: string;
}

/** Looks each resource agent up once. */
export class AgentNames {
  readonly #names = new Map<string, Promise<string>>();

  fullName(driver: ResourceDriver, typed: string): Promise<string> {
    const name = this.#names.get(typed) ?? agentNamed(driver, typed);
    this.#names.set(typed, name);
    return name;
  }
}

/** Returns null if nothing differs. @throws HoldfastError */
export async function planResource(
  context: ChangeContext,
  wanted: WantedResource,
  agents: AgentNames,
  isForced: boolean,
): Promise<PlannedResource | null> {
  const { sid, parameters, requested } = wanted;
  const known = context.state.services[sid];
  const driver = driverOf(context, sid);
  if (wanted.agent === '' && driver.agents !== undefined)
    throw new HoldfastError('HF_ARGUMENT', `${sid} needs a resource agent: add one, such as agent = "IPaddr2"`);
  const agent = await agents.fullName(driver, wanted.agent);
  const { summary, ...found } = await definitionOf(context, driver, wanted);
  const settings = {
    ...defaultsFor(driver),
    definition: '',
    ...found,
    ...wanted.settings,
    agent,
    parameters,
    requested,
  };
  if (known === undefined) return planAddition(context, wanted, settings);
  const revision = settings.definition === known.definition ? {} : revisionAfter(known, wanted, summary, isForced);
  const change = await planChange(context, known, { ...settings, ...revision });
  return change && { part: change, warnings: [], ...(summary !== undefined && { summary }) };
}

/**
 * A file may replace a definition only if it knows of the last edit on a node. A forced one takes the place of that
 * edit, so that its next change is accepted too.
 * @throws HF_CONFLICT
 */
function revisionAfter(known: ServiceRecord, wanted: WantedResource, summary: string | undefined, isForced: boolean) {
  const { sid, revision = '' } = known;
  if (revision === '' || revision === wanted.revision) return {};
  if (isForced) return { revision: wanted.revision };
  const harm = `${sid} was edited on its node after this file was written, which this would undo (${summary})`;
  throw new KeyError(['definition'], 'HF_CONFLICT', `${harm}: export the configuration again, or add --force`);
}

/** A resource keeps its definition unless the document has one. A new one gets it from this node, as with `add`. */
async function definitionOf(
  { state }: ChangeContext,
  driver: ResourceDriver,
  { sid, definition, markedDefinition, variables }: WantedResource,
): Promise<Partial<FoundResource> & { readonly summary?: string }> {
  const known = state.services[sid];
  if (definition === undefined) {
    if (variables !== undefined)
      throw new KeyError(
        ['uefi-variables'],
        'HF_ARGUMENT',
        'uefi-variables needs a definition: add it, or remove this key',
      );
    if (driver.vms === undefined) return { definition: known?.definition ?? '' };
    return known === undefined
      ? driver.vms.find(sid)
      : { definition: known.definition, cpus: known.cpus, memoryMiB: known.memoryMiB };
  }
  try {
    const format = driver.vms?.format;
    if (format === undefined)
      throw new HoldfastError('HF_ARGUMENT', `only libvirt VMs have a definition: remove that of ${sid}`);
    const runs = known !== undefined && mayRun(known.state) && known.state !== 'fence';
    const found = format.read({ text: definition, variables: variables ?? null }, known?.definition ?? null, runs);
    if (markedDefinition !== undefined) refuseShownSecret(format, markedDefinition);
    return found;
  } catch (error) {
    return inDefinition(error);
  }
}

function refuseShownSecret(format: DefinitionFormat, marked: string): void {
  let isShown = true;
  try {
    isShown = format
      .write(format.read({ text: marked, variables: null }, null).definition, () => '')
      .text.includes(secretMark);
  } catch (error) {
    // The mark has broken a name or a number, which are never hidden.
    if (!(error instanceof HoldfastError)) throw error;
  }
  if (!isShown) return;
  const text = "the definition cannot keep a secret in this place, because 'holdfast export' would print it";
  throw new HoldfastError('HF_ARGUMENT', `${text}: see holdfast-cluster.toml(5)`);
}

function inDefinition(error: unknown): never {
  throw error instanceof HoldfastError ? new KeyError(['definition'], error.code, error.message) : error;
}

async function planAddition(
  context: ChangeContext,
  { sid, node, definition, revision }: WantedResource,
  settings: ResourceSettings,
): Promise<PlannedResource> {
  const driver = driverOf(context, sid);
  const nodeId = knownPlace(context, sid, node) ?? firstOwner(context, settings);
  const isRevised = definition !== undefined && revision !== '';
  const command = { type: 'resource-add', sid, nodeId, ...settings, ...(isRevised && { revision }) } as const;
  await driver.validate(command);
  // Without a definition in the file, it is a guest of this node, as with `add`.
  const isOwnGuest = definition === undefined && settings.definition !== '';
  if (isOwnGuest) await refuseOtherData(context, command);
  const flaw = driver.vms?.flawOf(command) ?? null;
  // An export names the node with the newest TPM state, which then stores it. This node may have an old one.
  const isOfOtherNode = definition !== undefined && nodeId !== null && nodeId !== context.selfId;
  const tpm = isOfOtherNode ? withTpmOn(driver, command, nodeId) : await withTpm(context, driver, command);
  const { added, unshared } = await withDiskLocations(context, tpm.added, isOwnGuest);
  const flaws = flaw === null ? [] : [`${flaw.text}: run 'holdfast check --fix ${sid}' on its node`];
  return { part: added, warnings: [...unshared, ...flaws, ...tpm.warnings] };
}

async function planChange(
  context: ChangeContext,
  known: ServiceRecord,
  wanted: ResourceSettings,
): Promise<BatchPart | null> {
  const { sid, agent, parameters, definition } = asConfigured(known);
  // A file that disables the resource has to end a retry, which would enable it again.
  const requested = (wanted.requested === 'disabled' && known.retriedAs) || configuredState(known);
  const present: ResourceSettings = { ...settingsOf(known), agent, parameters, definition, requested };
  const { requires, after } = orderOfRemovals(context.state, known);
  const kept = { requires: [...wanted.requires, ...requires], after: [...wanted.after, ...after] };
  const differing = Object.entries({ ...wanted, ...kept }).filter(
    ([name, value]) => !isSame(value, Reflect.get(present, name)),
  );
  const changes: Partial<ResourceSettings> = Object.fromEntries(differing);
  refuseChange(context, known, changes.requested);
  if (differing.length === 0) return null;
  const driver = driverOf(context, sid);
  if (changes.agent !== undefined || changes.parameters !== undefined) await driver.validate({ sid, ...wanted });
  if (changes.definition !== undefined)
    await driver.vms?.validateReplacement(definition, changes.definition).catch(inDefinition);
  const unset = Object.keys(parameters).filter((name) => !Object.hasOwn(wanted.parameters, name));
  return { type: 'resource-set', sid, changes, unset };
}

/** Compares settings. The order of a list has no meaning. */
export function isSame(a: unknown, b: unknown): boolean {
  if (Array.isArray(a) && Array.isArray(b)) return isDeepStrictEqual(new Set(a), new Set(b));
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return a === b;
  const names = new Set([...Object.keys(a), ...Object.keys(b)]);
  return [...names].every((name) => isSame(Reflect.get(a, name), Reflect.get(b, name)));
}
