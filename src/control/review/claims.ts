/** Finds the claims of new and changed resources, and refuses those that conflict with another resource. */

import { findClaims } from '../../agent/claims.js';
import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import { newResource } from '../../core/state/apply/resources.js';
import { type Claim, ClaimIndex } from '../../core/state/claim-index.js';
import { candidatesFor, isStorage, mayWrite, refuseConflict } from '../../core/state/claims.js';
import {
  type ClusterState,
  type Command,
  configuredState,
  type ServiceRecord,
} from '../../core/state/cluster-state.js';
import { siteOf } from '../../core/state/data-evidence.js';
import { noFootprint } from '../../core/state/footprint.js';
import { recordsClaims } from '../../core/state/needed-version.js';
import { asConfigured } from '../../core/state/pending-change.js';
import { mayRun } from '../../core/state/service-states.js';
import type { Draft } from '../changes/draft.js';
import { changesIdentity, eachPart, type Part, partsIn, type Scene } from './scene.js';

type ResourcePart = Part<'resource-add' | 'resource-set'>;

export async function reviewClaims(scene: Scene): Promise<void> {
  const parts = partsIn(scene, 'resource-add', 'resource-set').filter((part) => mayClaimMore(scene.state, part));
  const changed = new Map<string, ServiceRecord>();
  await eachPart(scene, parts, async (part) => {
    const resource = await withOwnClaims(scene, part);
    if (resource !== null) changed.set(part.sid, resource);
    return [];
  });
  for (const [sid, { claims }] of changed) if (claims !== undefined) scene.claims.set(sid, claims);
  if (![...changed.values()].some(({ claims }) => claims?.length)) return;
  const state = scene.parts.every(({ type }) => type === 'resource-add') ? scene.state : scene.after();
  const unrecorded = await unrecordedIn(scene);
  // Of two parts that conflict, the later one is refused.
  const earlier = new ClaimIndex();
  for (const part of parts) {
    const resource = changed.get(part.sid);
    if (resource === undefined) continue;
    const { claims = [] } = resource;
    const present = [
      ...candidatesFor(scene.state, resource).map(({ sid }) => sid),
      ...unrecorded.index.candidatesFor(claims),
    ].flatMap((sid) => {
      const other = changed.has(sid) ? undefined : state.services[sid];
      return other === undefined ? [] : { claims: unrecorded.claims.get(sid) ?? [], ...other };
    });
    const added = [...earlier.candidatesFor(claims)].flatMap((sid) => changed.get(sid) ?? []);
    const refusal = refuseConflict(state, resource, [...present, ...added]);
    if (refusal !== null) scene.refuse(part, new HoldfastError(refusal.code, refusal.message));
    earlier.add(part.sid, resource);
  }
}

/** Returns the command with the claims that its review has found, so that its commit refuses a conflict too. */
export function withClaims<Each extends Command>(
  state: ClusterState,
  command: Each,
  found: ReadonlyMap<string, readonly Claim[]> | undefined,
): Each {
  if (command.type === 'batch')
    return { ...command, parts: command.parts.map((part) => withClaims(state, part, found)) };
  const claims =
    command.type === 'resource-add' || command.type === 'resource-set' ? found?.get(command.sid) : undefined;
  if (claims === undefined || !recordsClaims(state)) return command;
  // A running VM keeps the disks of its old definition open, so its node records the change.
  const isRedefinedLive =
    command.type === 'resource-set' &&
    !changesIdentity(command) &&
    mayRun(state.services[command.sid]?.state ?? 'stopped');
  return isRedefinedLive ? command : { ...command, claims };
}

function mayClaimMore({ services }: ClusterState, part: ResourcePart): boolean {
  if (part.type === 'resource-add' || isRedefinition(part)) return true;
  const { requested, stack, requires } = part.changes;
  const known = services[part.sid];
  if (known === undefined || !asConfigured(known).claims?.some(isStorage)) return false;
  const beginsToWrite = requested !== undefined && mayWrite(requested) && !mayWrite(configuredState(known));
  return beginsToWrite || (stack ?? requires) !== undefined;
}

function isRedefinition(part: Part<'resource-set'>): boolean {
  return changesIdentity(part) || part.changes.definition !== undefined;
}

/** If a driver or the storage cannot answer, the other checks say so, and the resource's node records the claims later. */
async function withOwnClaims(scene: Scene, part: ResourcePart): Promise<ServiceRecord | null> {
  const { state, selfId, checks, drivers } = scene;
  const record = part.type === 'resource-add' ? newResource(state, part, 0) : scene.after().services[part.sid];
  if (record === undefined) return null;
  const { pendingChange: _, ...resource } = asConfigured(record);
  if (part.type === 'resource-set' && !isRedefinition(part)) return resource;
  const driver = drivers.get(typeOf(part.sid));
  if (driver?.claimsOf === undefined) return resource;
  // What only a run shows is claimed by its node, so it is not observed for this.
  const located = await checks.locateDisks({ footprint: noFootprint, ...resource }).catch(() => null);
  const isHere = selfId !== null && (resource.nodeId ?? selfId) === selfId;
  // The record of its data is about to be made, or describes the old definition.
  const { diskLocations: _locations, lastRun: _run, hasRun: _hasRun, ...fresh } = resource;
  const claims = await findClaims(driver, fresh, located, isHere ? siteOf(state, selfId) : null).catch(() => null);
  return claims === null ? resource : { ...resource, claims };
}

/** The claims of the resources whose record has none, as after an upgrade. Only their nodes know their storage. */
interface Unrecorded {
  readonly index: ClaimIndex;
  readonly claims: Map<string, readonly Claim[]>;
  /** How many changes of a list it includes. */
  seen: number;
}

/** So that not each change of a list visits all resources. */
const knownInLists = new WeakMap<Draft, Unrecorded>();
/** Records never change, so a driver is asked once about each. */
const knownByRecord = new WeakMap<ServiceRecord, readonly Claim[]>();
const atOnce = 64;

async function unrecordedIn({ state, draft, drivers }: Scene): Promise<Unrecorded> {
  const known = draft && knownInLists.get(draft);
  const unrecorded = known ?? { index: new ClaimIndex(), claims: new Map(), seen: 0 };
  const sids = known === undefined ? Object.keys(state.services) : (draft?.changed.slice(known.seen) ?? []);
  const records = sids.flatMap((sid) => state.services[sid] ?? []).filter((each) => !asConfigured(each).claims);
  const note = async (record: ServiceRecord): Promise<void> => {
    const ask = () => drivers.get(typeOf(record.sid))?.claimsOf?.(asConfigured(record));
    const claims = knownByRecord.get(record) ?? (await ask()?.catch(() => undefined));
    if (claims === undefined) return;
    knownByRecord.set(record, claims);
    unrecorded.claims.set(record.sid, claims);
    unrecorded.index.add(record.sid, { claims });
  };
  for (let at = 0; at < records.length; at += atOnce) await Promise.all(records.slice(at, at + atOnce).map(note));
  unrecorded.seen = draft?.changed.length ?? 0;
  if (draft) knownInLists.set(draft, unrecorded);
  return unrecorded;
}
