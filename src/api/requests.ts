/** Validates the bodies of the POST requests that are not in the table of changes. The parsers throw only HF_ARGUMENT. */

import { setImmediate } from 'node:timers/promises';
import { z } from 'zod';
import { maxListedChanges } from '../control/changes/change-list.js';
import type { Rehearsal } from '../control/changes/change-planner.js';
import { type Mutation, parseMutation } from '../control/changes/table.js';
import { applyRequest } from '../control/configuration/configuration-planner.js';
import {
  agent,
  boolean,
  list,
  type NameKind,
  node,
  parameters,
  pathNames,
  sid,
  thingNamedIn,
  word,
} from '../control/fields.js';
import { parseBody } from '../control/parse-body.js';
import type { CheckRequest } from '../control/resource-check.js';
import { remedyForReference } from '../control/unusable-names.js';
import { HoldfastError } from '../core/errors.js';
import { limits } from '../core/state/cluster-state.js';
import { quoted } from '../core/text.js';
import type { Changes } from './agent-access.js';
import type { Acts } from './answers.js';
import type { NameInPath } from './paths.js';

const checkSchema = z.strictObject({
  sid,
  agent: z.exactOptional(agent),
  parameters: z.exactOptional(parameters),
  fix: z.exactOptional(boolean),
});

export function parseCheck(body: unknown): CheckRequest {
  return parseBody(checkSchema, body);
}

const balanceSchema = z.strictObject({ interrupt: z.exactOptional(boolean) });

/** Returns true if resources may be stopped for a move. */
export function parseBalance(body: unknown): boolean {
  return parseBody(balanceSchema, body).interrupt === true;
}

const fenceCheckSchema = z.strictObject({ node: z.exactOptional(node), local: z.exactOptional(z.boolean()) });

export function parseFenceCheck(body: unknown): z.output<typeof fenceCheckSchema> {
  return parseBody(fenceCheckSchema, body);
}

const fencePeerSchema = z.strictObject({ name: z.string().min(1).max(limits.text) });

export function parseFencePeer(body: unknown): string {
  return parseBody(fencePeerSchema, body).name;
}

const shutdownSchema = z.strictObject({ kind: word(['reboot', 'poweroff']) });

export function parseShutdown(body: unknown): 'reboot' | 'poweroff' {
  return parseBody(shutdownSchema, body).kind;
}

const idsSchema = z.strictObject({ ids: z.exactOptional(list(z.string({ error: 'must be a string' }), 1_000)) });

/** Returns null if the body names none, which means all. */
export function parseIds(body: unknown): readonly string[] | null {
  return parseBody(idsSchema, body).ids ?? null;
}

const nothingSchema = z.strictObject({});

/** Accepts only an empty body. */
export function parseNothing(body: unknown): void {
  parseBody(nothingSchema, body);
}

// ---- rehearsals ----

/** The longest body of a rehearsal, in bytes. The settings of a whole cluster fit. */
export const maxRehearsalBytes = 2 * limits.settingsSize;

/** The changes that an import makes. */
const rehearsable = ['/v1/groups', '/v1/resources', '/v1/rules', '/v1/options'] as const;
const pathRule = `must be one of ${rehearsable.join(', ')}`;
const rehearsalSchema = z.strictObject({
  changes: list(
    z.strictObject({ path: z.string({ error: pathRule }), body: z.unknown() }),
    limits.groups + limits.services + limits.rules,
  ),
});

const changeListSchema = z.strictObject({
  changes: list(z.strictObject({ path: z.string({ error: 'must be a string' }), body: z.unknown() }), maxListedChanges),
});

export function parseChangeList(body: unknown): z.output<typeof changeListSchema>['changes'] {
  return parseBody(changeListSchema, body).changes;
}

/** Returns the digest in `?preview=`; undefined if there is none. */
export function confirmedDigest(query: URLSearchParams): string | undefined {
  const digest = query.get('preview');
  if (digest === null) return undefined;
  if (!/^[0-9a-f]{1,64}$/.test(digest))
    throw new HoldfastError('HF_ARGUMENT', `preview must be the digest from a preview's answer, not ${quoted(digest)}`);
  if (query.get('dry-run') === '1')
    throw new HoldfastError('HF_ARGUMENT', 'a dry run cannot confirm a preview: leave out either dry-run or preview');
  return digest;
}

/** The body of each request that is not a change. */
export const actBodies: Readonly<Record<keyof Acts, z.ZodObject>> = {
  '/v1/resets/acknowledge': nothingSchema,
  '/v1/incidents/acknowledge': idsSchema,
  '/v1/notifications/test': nothingSchema,
  '/v1/balance': balanceSchema,
  '/v1/store/set-aside': nothingSchema,
  '/v1/fence-check': fenceCheckSchema,
  '/v1/check': checkSchema,
  '/v1/drbd/fence-peer': fencePeerSchema,
  '/v1/node/shutdown': shutdownSchema,
  '/v1/node/shutdown/preview': shutdownSchema,
  '/v1/configuration/preview': applyRequest,
  '/v1/configuration/apply': applyRequest,
  '/v1/changes': changeListSchema,
  '/v1/preview': rehearsalSchema,
  '/v1/rehearsal': rehearsalSchema,
  '/v1/proxmox/take-over': nothingSchema,
  '/v1/proxmox/give-back': nothingSchema,
};

/** The agent itself validates the bodies in a list, which takes up to 50 µs for each. */
const changesPerTurn = 200;

export async function* changesIn(body: unknown): AsyncGenerator<{ readonly path: string; readonly body?: unknown }> {
  for (const [at, change] of parseBody(rehearsalSchema, body).changes.entries()) {
    yield change;
    if ((at + 1) % changesPerTurn === 0) await setImmediate();
  }
}

/**
 * Checks whether the agent would accept a list of changes in sequence. An import asks this first. A malformed change in
 * the list is reported as refused.
 */
export async function rehearse(body: unknown, changes: Changes): Promise<Rehearsal> {
  const mutations: Mutation[] = [];
  let malformed: HoldfastError | null = null;
  for await (const each of changesIn(body)) {
    try {
      mutations.push(rehearsedMutation(each.path, each.body));
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      malformed = error;
      break;
    }
  }
  const rehearsal = await changes.rehearse(mutations);
  if (rehearsal.refusal !== null || malformed === null) return rehearsal;
  return { ...rehearsal, refusal: { code: malformed.code, message: malformed.message } };
}

function rehearsedMutation(path: string, body: unknown): Mutation {
  const known = rehearsable.find((each) => each === path);
  if (known === undefined) throw new HoldfastError('HF_ARGUMENT', `the path ${quoted(path)} ${pathRule}`);
  return parseMutation(known, '', body);
}

/** Returns the name that a path contains. @throws HF_ARGUMENT */
export function decodeName({ kind, encoded }: NameInPath): string {
  try {
    return parseName(kind, decodeURIComponent(encoded));
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    throw new HoldfastError('HF_ARGUMENT', 'the path has a % that is not followed by two hexadecimal digits');
  }
}

function parseName(kind: NameKind, value: string): string {
  const { what, rule, schema } = pathNames[kind];
  const { error } = schema.safeParse(value);
  if (error === undefined) return value;
  const thing = thingNamedIn(error.issues[0]);
  const remedy = thing === undefined ? '' : `: ${remedyForReference(thing)}`;
  throw new HoldfastError('HF_ARGUMENT', `the name of the ${what} ${rule}, not ${quoted(value)}${remedy}`);
}
