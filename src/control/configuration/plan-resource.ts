/** Compares one resource of a document with the cluster's, and returns the command that makes them equal. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import type { BatchPart, ServiceRecord } from '../../core/state/cluster-state.js';
import { type ResourceSettings, settingsOf } from '../../core/state/settings.js';
import type { Finding, FoundResource, ResourceDriver } from '../../ports/resource-driver.js';
import type { ChangeContext } from '../changes/planned-change.js';
import { agentNamed, driverOf, firstOwner, knownPlace, refuseChange, withDiskLocations } from '../changes/resources.js';
import { withTpm, withTpmOn } from '../changes/tpm.js';
import { KeyError } from './document.js';
import { defaultsFor } from './export.js';
import type { WantedResource } from './read.js';

export interface PlannedResource {
  readonly part: BatchPart;
  /** What would start a new resource here outside Holdfast's control, or keeps it from running here. */
  readonly findings: readonly Finding[];
  readonly warnings: readonly string[];
  /** What changes in its definition. */
  readonly summary?: string;
}

/** Keeps what is the same for all resources with one agent. */
export class AgentFacts {
  readonly #names = new Map<string, Promise<string>>();
  readonly #remarked = new Set<string>();

  fullName(driver: ResourceDriver, typed: string): Promise<string> {
    const name = this.#names.get(typed) ?? agentNamed(driver, typed);
    this.#names.set(typed, name);
    return name;
  }

  /** True only once for each agent. */
  needsRemarks(agent: string): boolean {
    const isNew = agent === '' || !this.#remarked.has(agent);
    this.#remarked.add(agent);
    return isNew;
  }
}

/** Returns null if nothing differs. @throws HoldfastError */
export async function planResource(
  context: ChangeContext,
  wanted: WantedResource,
  agents: AgentFacts,
): Promise<PlannedResource | null> {
  const { sid, parameters, requested } = wanted;
  const known = context.state.services[sid];
  const driver = driverOf(context, sid);
  if (wanted.agent === '' && driver.agentNamed !== undefined)
    throw new HoldfastError('HF_ARGUMENT', `${sid} needs a resource agent: add one, such as agent = "IPaddr2"`);
  const agent = await agents.fullName(driver, wanted.agent);
  const { summary, ...found } = await definitionOf(driver, wanted, known);
  const settings = {
    ...defaultsFor(driver),
    definition: '',
    ...found,
    ...wanted.settings,
    agent,
    parameters,
    requested,
  };
  if (known === undefined) return planAddition(context, wanted, settings, agents);
  const change = await planChange(context, known, settings);
  return change && { part: change, findings: [], warnings: [], ...(summary !== undefined && { summary }) };
}

/** A resource keeps its definition unless the document has one. A new one gets it from this node, as with `add`. */
async function definitionOf(
  driver: ResourceDriver,
  { sid, definition, variables }: WantedResource,
  known: ServiceRecord | undefined,
): Promise<Partial<FoundResource> & { readonly summary?: string }> {
  if (definition === undefined) {
    if (variables !== undefined)
      throw new KeyError(
        ['uefi-variables'],
        'HF_ARGUMENT',
        'uefi-variables needs a definition: add it, or remove this key',
      );
    if (driver.find === undefined) return {};
    return known === undefined
      ? driver.find(sid)
      : { definition: known.definition, cpus: known.cpus, memoryMiB: known.memoryMiB };
  }
  try {
    if (driver.definitionFormat !== undefined)
      return driver.definitionFormat.read(
        { text: definition, variables: variables ?? null },
        known?.definition ?? null,
      );
    throw new HoldfastError('HF_ARGUMENT', `only libvirt VMs have a definition: remove that of ${sid}`);
  } catch (error) {
    return inDefinition(error);
  }
}

function inDefinition(error: unknown): never {
  throw error instanceof HoldfastError ? new KeyError(['definition'], error.code, error.message) : error;
}

async function planAddition(
  context: ChangeContext,
  { sid, node, definition }: WantedResource,
  settings: ResourceSettings,
  agents: AgentFacts,
): Promise<PlannedResource> {
  const driver = driverOf(context, sid);
  const nodeId = knownPlace(context, sid, node) ?? firstOwner(context, settings);
  const command = { type: 'resource-add', sid, nodeId, ...settings } as const;
  await driver.validate(command);
  const findings = await context.checks.of(command);
  const remarks = agents.needsRemarks(settings.agent) ? await driver.remarks?.(command).catch(() => []) : [];
  const flaw = driver.flawOf?.(command) ?? null;
  // An export names the node with the newest TPM state, which then stores it. This node may have an old one.
  const isOfOtherNode = definition !== undefined && nodeId !== null && nodeId !== context.selfId;
  const tpm = isOfOtherNode ? withTpmOn(context, driver, command, nodeId) : await withTpm(context, driver, command);
  const { added, unshared } = await withDiskLocations(context, tpm.added, settings);
  const flaws = flaw === null ? [] : [`${flaw.text}: run 'holdfast check --fix ${sid}' on its node`];
  return { part: added, findings, warnings: [...unshared, ...flaws, ...tpm.warnings, ...(remarks ?? [])] };
}

async function planChange(
  context: ChangeContext,
  known: ServiceRecord,
  wanted: ResourceSettings,
): Promise<BatchPart | null> {
  const { sid, agent, parameters, definition, requested } = known;
  const present: ResourceSettings = { ...settingsOf(known), agent, parameters, definition, requested };
  const differing = Object.entries(wanted).filter(([name, value]) => !isSame(value, Reflect.get(present, name)));
  const changes: Partial<ResourceSettings> = Object.fromEntries(differing);
  refuseChange(context, known, changes.requested);
  if (differing.length === 0) return null;
  const driver = driverOf(context, sid);
  if (changes.agent !== undefined || changes.parameters !== undefined) await driver.validate({ sid, ...wanted });
  if (changes.definition !== undefined)
    await driver.validateReplacement?.(definition, changes.definition).catch(inDefinition);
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
