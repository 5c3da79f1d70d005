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
  /** Builds the change of a form again, from what the cluster is now. Null if the form was closed. Rejects if it no longer applies. */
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
  /** The one that is on the screen. The preview of any other is dropped when it arrives. */
  #question: Question | null = null;
  /** The number of changes without a dialog that are under way. */
  #underWay = 0;

  constructor(
    connection: Connection,
    refresh: () => Promise<void>,
    update: (change: (before: Shown) => Shown) => void,
  ) {
    this.#connection = connection;
    this.#refresh = refresh;
    this.#update = update;
  }

  readonly propose: Propose = (wanted, proposal = {}) => {
    const question = { mutations: [wanted].flat(), proposal, previewed: null };
    return proposal.Variants === undefined ? this.#makeIfHarmless(question) : this.#ask(question);
  };

  readonly cancel = (): void => this.#show(null);

  readonly dismiss = (id: number): void =>
    this.#update((before) => ({ ...before, reports: before.reports.filter((each) => each.id !== id) }));

  readonly confirm = async (question: Question): Promise<void> => {
    if (question.previewed === null) return;
    const confirmed = { ...question, isConfirmed: true };
    this.#show(confirmed);
    await this.#make(question, question.previewed);
    if (this.#question === confirmed) this.#show(null);
  };

  async #ask(question: Question): Promise<void> {
    this.#show(question);
    const previewed = await this.#preview(question);
    if (this.#question === question) this.#show({ ...question, previewed });
  }

  async #makeIfHarmless(question: Question): Promise<void> {
    this.#count(1);
    const previewed = await this.#preview(question);
    const [only] = previewed.accepted;
    if (only !== undefined && question.mutations.length === 1 && isHarmless(only, previewed.preview))
      await this.#make(question, previewed);
    else if (this.#question === null) this.#show({ ...question, previewed });
    else this.#giveUp(`"${actionWords(question.mutations).question}" needs a confirmation too. Request it again.`);
    this.#count(-1);
  }

  async #make({ mutations, proposal }: Question, previewed: Previewed): Promise<void> {
    // A list that a form sends whole must not drop what someone else has added since the preview.
    const now = proposal.rebuild === undefined ? mutations : await proposal.rebuild().catch((error: Error) => error);
    if (now === null) return;
    if (now instanceof Error) return this.#giveUp(now.message);
    const results = equal(now, mutations) ? await make(this.#connection, previewed) : null;
    if (results === null || results.every(isOutdated))
      return this.#ask({ mutations: now, proposal, previewed: null, isRepeated: true });
    await this.#refresh();
    this.#report(reportsOn(previewed, results));
    if (!results.some((result) => result instanceof Error)) proposal.onDone?.();
  }

  #preview({ mutations }: Question): Promise<Previewed> {
    return preview(this.#connection, mutations).catch((error: Error) => ({
      preview: combined([error]),
      accepted: [],
      digests: [],
    }));
  }

  #show(question: Question | null): void {
    this.#question = question;
    this.#update((before) => ({ ...before, question }));
  }

  #count(change: number): void {
    this.#underWay += change;
    this.#update((before) => ({ ...before, isBusy: this.#underWay > 0 }));
  }

  #giveUp(why: string): void {
    this.#report([{ variant: 'warning', title: 'The change was not made', lines: [why] }]);
  }

  #report(added: readonly Omit<Report, 'id'>[]): void {
    const numbered = added.map((report) => ({ ...report, id: ++reports }));
    this.#update((before) => ({ ...before, reports: [...before.reports, ...numbered] }));
  }
}

function reportsOn(
  { accepted, preview: { warnings: known } }: Previewed,
  results: readonly Result[],
): Omit<Report, 'id'>[] {
  const made = accepted.filter((_, at) => !(results[at] instanceof Error));
  const errors = results.filter((result) => result instanceof Error);
  const isUnchanged = results.every((result) => result instanceof Error || result.unchanged);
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
            title: isUnchanged ? 'Nothing was changed: it is already as requested.' : actionWords(made).done,
            lines: [...new Set(fresh)],
          } as const,
        ]),
    ...(errors.length === 0
      ? []
      : [{ variant: 'danger', title, lines: [...new Set(errors.map(({ message }) => message))] } as const]),
  ];
}
