/** Previews and makes changes through the agent's socket. */

import type { Acts } from '../../../api/answers.js';
import type { ListPreview } from '../../../control/changes/change-planner.js';
import type { Mutation } from '../../../control/changes/table.js';
import type { Preview } from '../../../core/explain/preview.js';
import { combined } from '../../previews.js';
import { requestOf } from '../../requests.js';
import { type Connection, errorIn, Refusal } from '../host.js';

export interface Previewed {
  readonly preview: ListPreview;
  /** The changes that are not refused. */
  readonly accepted: readonly Mutation[];
  /** One for each of them, or one for the whole list. */
  readonly digests: readonly string[];
}

/** What has become of one change. */
export type Result = { readonly warnings: readonly string[]; readonly unchanged?: boolean } | Error;

type Digested<Answer> = Answer & { readonly digest: string };

/** An addition is previewed and made by the node that has the guest. */
function isList(mutations: readonly Mutation[]): boolean {
  return mutations.length > 1 && mutations.every(({ path }) => path !== '/v1/resources');
}

export async function preview(connection: Connection, mutations: readonly Mutation[]): Promise<Previewed> {
  const acceptedBy = ({ refused, refusals }: ListPreview): readonly Mutation[] =>
    refused === null ? mutations.filter((_, index) => !refusals.some(({ at }) => at === index)) : [];
  if (isList(mutations)) {
    const ask = (some: readonly Mutation[]) =>
      connection.request('POST', '/v1/preview', { changes: some.map(requestOf) }) as Promise<Digested<ListPreview>>;
    const whole = await ask(mutations);
    const accepted = acceptedBy(whole);
    // The digest has to be that of the changes that are sent.
    const rest =
      accepted.length === mutations.length ? whole : accepted.length === 0 ? null : await preview(connection, accepted);
    return { preview: whole, accepted, digests: rest === null ? [] : 'digests' in rest ? rest.digests : [rest.digest] };
  }
  const answers: (Digested<Preview> | Error)[] = [];
  for (const { path, body } of mutations.map(requestOf)) {
    const answer = connection.request('POST', `${path}?dry-run=1`, body) as Promise<Digested<Preview>>;
    answers.push(await answer.catch((error: Error) => error));
  }
  const whole = combined(answers);
  const digests = answers.flatMap((answer) =>
    answer instanceof Error || answer.refused !== null ? [] : [answer.digest],
  );
  return { preview: whole, accepted: acceptedBy(whole), digests };
}

/** The agent refuses a change whose effect is no longer that of its preview. */
export async function make(connection: Connection, { accepted, digests }: Previewed): Promise<Result[]> {
  const post = (path: string, body: unknown, digest: string | undefined): Promise<unknown> =>
    connection
      .request('POST', digest === undefined ? path : `${path}?preview=${encodeURIComponent(digest)}`, body)
      .catch((error: Error) => error);
  if (isList(accepted)) {
    const answer = (await post('/v1/changes', { changes: accepted.map(requestOf) }, digests[0])) as
      | Acts['/v1/changes']
      | Error;
    if (answer instanceof Error) return accepted.map(() => answer);
    return answer.results.map((each) => ('error' in each ? (errorIn(each) ?? new Error('no reason was given')) : each));
  }
  const results: Result[] = [];
  for (const [at, { path, body }] of accepted.map(requestOf).entries())
    results.push((await post(path, body, digests[at])) as Result);
  return results;
}

export function isOutdated(result: Result): boolean {
  return result instanceof Refusal && result.code === 'HF_PREVIEW_OUTDATED';
}
