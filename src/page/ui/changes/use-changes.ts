/** Makes changes, after the user has seen their effect. */

import equal from 'fast-deep-equal';
import { type ComponentType, useMemo, useState } from 'react';
import type { Mutation } from '../../../control/changes/table.js';
import { combined } from '../../previews.js';
import { actionWords } from '../../text/actions.js';
import { isHarmless } from '../../text/consequences.js';
import { type Connection, Refusal } from '../host.js';
import { isOutdated, make, type Previewed, preview, type Result } from './requests.js';

export interface VariantProps {
  readonly mutations: readonly Mutation[];
  readonly replace: (mutations: readonly Mutation[]) => void;
}

export interface Proposal {
  /** Fields in the dialog with which the user varies the change, such as the target of a move. */
  readonly Variants?: ComponentType<VariantProps>;
  /** Builds the change of a form again, from what the cluster is now. Resolves with null if the form was closed. */
  readonly rebuild?: () => Promise<readonly Mutation[] | null>;
  /** Runs when all changes have been made. */
  readonly onDone?: () => void;
}

/** Requests a change, or several of the same kind. Resolves once it has been made, or the user is asked. */
export type Propose = (wanted: Mutation | readonly Mutation[], proposal?: Proposal) => Promise<void>;

export interface Question {
  readonly mutations: readonly Mutation[];
  readonly proposal: Proposal;
  /** Null until it has arrived. */
  readonly previewed: Previewed | null;
  /** The user has confirmed an earlier preview, which no longer holds. */
  readonly isRepeated?: boolean;
  readonly isConfirmed?: boolean;
}

export interface Report {
  readonly id: number;
  readonly variant: 'success' | 'warning' | 'danger';
  readonly title: string;
  readonly lines: readonly string[];
}

interface Shown {
  readonly question: Question | null;
  /** A change without a dialog is under way. */
  readonly isBusy: boolean;
  readonly reports: readonly Report[];
}

export type Changes = Shown & Pick<ChangeFlow, 'propose' | 'confirm' | 'cancel' | 'dismiss'>;

export function useChanges(connection: Connection, refresh: () => Promise<void>): Changes {
  const [shown, setShown] = useState<Shown>({ question: null, isBusy: false, reports: [] });
  const flow = useMemo(() => new ChangeFlow(connection, refresh, setShown), [connection, refresh]);
  return { ...shown, propose: flow.propose, confirm: flow.confirm, cancel: flow.cancel, dismiss: flow.dismiss };
}

let reports = 0;

class ChangeFlow {
  readonly #connection: Connection;
  readonly #refresh: () => Promise<void>;
  readonly #update: (change: (before: Shown) => Shown) => void;
  /** Counts the proposals, so that the preview of one that was cancelled or replaced is dropped. */
  #turn = 0;

  constructor(
    connection: Connection,
    refresh: () => Promise<void>,
    update: (change: (before: Shown) => Shown) => void,
  ) {
    this.#connection = connection;
    this.#refresh = refresh;
    this.#update = update;
  }

  readonly propose: Propose = (wanted, proposal = {}) =>
    this.#consider({ mutations: [wanted].flat(), proposal, previewed: null });

  readonly cancel = (): void => {
    this.#turn++;
    this.#show({ question: null, isBusy: false });
  };

  readonly dismiss = (id: number): void =>
    this.#update((before) => ({ ...before, reports: before.reports.filter((each) => each.id !== id) }));

  readonly confirm = async (question: Question): Promise<void> => {
    const { mutations, proposal, previewed } = question;
    if (previewed === null) return;
    const turn = this.#turn;
    this.#update((before) => ({ ...before, question: before.question && { ...question, isConfirmed: true } }));
    // A list that a form sends whole must not drop what someone else has added since the preview.
    const now = proposal.rebuild === undefined ? mutations : await proposal.rebuild().catch(() => mutations);
    if (turn !== this.#turn) return;
    if (now === null) return this.cancel();
    const results = equal(now, mutations) ? await make(this.#connection, previewed) : null;
    if (results === null || results.every(isOutdated))
      return this.#consider({ mutations: now, proposal, previewed: null, isRepeated: true });
    await this.#refresh();
    const all = reportsOn(previewed, results).map((report) => ({ ...report, id: ++reports }));
    if (turn === this.#turn) this.cancel();
    this.#update((before) => ({ ...before, reports: [...before.reports, ...all] }));
    if (!results.some((result) => result instanceof Error)) proposal.onDone?.();
  };

  async #consider(question: Question): Promise<void> {
    const { mutations, proposal, isRepeated } = question;
    const turn = ++this.#turn;
    const isAsked = proposal.Variants !== undefined || isRepeated === true;
    this.#show(isAsked ? { question, isBusy: false } : { isBusy: true });
    const previewed = await preview(this.#connection, mutations).catch(
      (error: Error): Previewed => ({ preview: combined([error]), accepted: [], digests: [] }),
    );
    if (turn !== this.#turn) return;
    const [only] = previewed.accepted;
    const isDecided = !isAsked && only !== undefined && mutations.length === 1 && isHarmless(only, previewed.preview);
    if (isDecided) await this.confirm({ ...question, previewed });
    else this.#show({ question: { ...question, previewed }, isBusy: false });
  }

  #show(changed: Partial<Shown>): void {
    this.#update((before) => ({ ...before, ...changed }));
  }
}

function reportsOn(
  { accepted, preview: { warnings: known } }: Previewed,
  results: readonly Result[],
): Omit<Report, 'id'>[] {
  const made = accepted.filter((_, at) => !(results[at] instanceof Error));
  const errors = results.filter((result) => result instanceof Error);
  const fresh = results
    .flatMap((result) => (result instanceof Error ? [] : result.warnings))
    .filter((text) => !known.includes(text));
  const failure =
    accepted.length === 1 ? 'The change has failed' : `${errors.length} of ${accepted.length} changes have failed`;
  const title = errors.every((error) => error instanceof Refusal) ? failure : 'The outcome is unknown';
  return [
    ...(made.length === 0
      ? []
      : [
          {
            variant: fresh.length === 0 ? 'success' : 'warning',
            title: actionWords(made).done,
            lines: [...new Set(fresh)],
          } as const,
        ]),
    ...(errors.length === 0
      ? []
      : [{ variant: 'danger', title, lines: [...new Set(errors.map(({ message }) => message))] } as const]),
  ];
}
