/** What the user can do with a resource, or with several. */

import { useState } from 'react';
import type { Mutation } from '../../../control/changes/table.js';
import { typeOf } from '../../../core/names.js';
import { counted } from '../../../core/text.js';
import type { ServiceStatus } from '../../../status/report.js';
import type { Propose, VariantProps } from '../changes/use-changes.js';
import { useCluster } from '../context.js';
import { CheckField, SelectField, TextField } from '../kit/fields.js';
import type { Action } from '../kit/menu.js';

type Named = Pick<ServiceStatus, 'sid'>;

export const retryOf = ({ sid }: Named): Mutation => ({ path: '/v1/resources/{sid}/retry', name: sid, body: {} });
const restartOf = ({ sid }: Named): Mutation => ({ path: '/v1/resources/{sid}/restart', name: sid, body: {} });
const stopOf = ({ sid }: Named): Mutation => ({ path: '/v1/resources/{sid}/stop', name: sid, body: {} });
const requestOf =
  (state: 'started' | 'disabled' | 'ignored') =>
  ({ sid }: Named): Mutation => ({ path: '/v1/resources/{sid}', name: sid, body: { state, unset: [] } });

/** The usual one comes first. */
export function actionsFor(service: ServiceStatus, propose: Propose, targetFor: TargetFor): Action[] {
  const { sid, activity, requested } = service;
  const action = (text: string, mutation: Mutation): Action => ({ text, act: () => propose(mutation) });
  const move = (kind: MoveKind, text: string): Action => ({
    text,
    act: () => proposeMove(propose, kind, [service], targetFor),
  });
  const moves =
    typeOf(sid) === 'vm' ? [move('migrate', 'Migrate'), move('relocate', 'Relocate')] : [move('relocate', 'Relocate')];
  const stop: Action = { text: 'Stop', act: () => propose(stopOf(service), { Variants: StopVariants }) };
  const [disable, release] = [
    action('Disable', requestOf('disabled')(service)),
    action('Leave unmanaged', requestOf('ignored')(service)),
  ];
  const removal: Mutation = { path: '/v1/resources/{sid}/remove', name: sid, body: { purge: false } };
  const remove: Action = {
    text: requested === 'ignored' ? 'Remove' : 'Stop and remove',
    isDanger: true,
    act: () => propose(removal, { Variants: RemovalVariants }),
  };
  if (requested === 'ignored') return [action('Manage again', requestOf('started')(service)), remove];
  if (activity === 'failed') return [action('Retry', retryOf(service)), disable, ...moves, release, remove];
  if (requested === 'disabled') return [action('Enable', requestOf('started')(service)), ...moves, release, remove];
  if (requested === 'stopped')
    return [action('Start', requestOf('started')(service)), ...moves, disable, release, remove];
  const rest = [action('Restart', restartOf(service)), stop, disable, release, remove];
  return activity === 'migrating'
    ? [action('Cancel move', { path: '/v1/resources/{sid}/cancel', name: sid, body: {} }), ...rest]
    : [...moves, ...rest];
}

export function actionsForAll(
  services: readonly ServiceStatus[],
  propose: Propose,
  targetFor: TargetFor,
  onDone: () => void,
): Action[] {
  const forAll = (text: string, mutationOf: (service: Named) => Mutation): Action => ({
    text,
    act: () => propose(services.map(mutationOf), { onDone }),
  });
  return [
    { text: 'Migrate', act: () => proposeMove(propose, 'migrate', services, targetFor, onDone) },
    forAll('Start', requestOf('started')),
    forAll('Stop', stopOf),
    forAll('Restart', restartOf),
  ];
}

type MoveKind = 'migrate' | 'relocate';

/** Returns the node that the dialog of a move begins with. */
export type TargetFor = (services: readonly ServiceStatus[]) => string | Promise<string>;

export async function proposeMove(
  propose: Propose,
  kind: MoveKind,
  services: readonly ServiceStatus[],
  targetFor: TargetFor,
  onDone?: () => void,
): Promise<void> {
  const body = { node: await targetFor(services) };
  const mutations = services.map(({ sid }): Mutation => ({ path: `/v1/resources/{sid}/${kind}`, name: sid, body }));
  await propose(mutations, { Variants: MoveVariants, ...(onDone && { onDone }) });
}

function withBody(mutations: readonly Mutation[], body: object): Mutation[] {
  return mutations.map((mutation) => ({ ...mutation, body }) as Mutation);
}

function MoveVariants({ mutations, replace }: VariantProps) {
  const { nodes } = useCluster().status;
  const [first] = mutations;
  const value = first !== undefined && 'node' in first.body ? (first.body.node ?? '') : '';
  const choices = nodes.flatMap(({ name, condition, services, isWitness }) =>
    (condition === 'online' && !isWitness) || name === value
      ? [[name, `${name} (${counted(services, 'resource')})`] as const]
      : [],
  );
  return <SelectField label="To node" {...{ value, choices }} set={(node) => replace(withBody(mutations, { node }))} />;
}

function StopVariants({ mutations, replace }: VariantProps) {
  const [text, setText] = useState('');
  const set = (typed: string): void => {
    if (!/^\d{0,5}$/.test(typed)) return;
    setText(typed);
    replace(withBody(mutations, typed === '' ? {} : { timeoutS: Number(typed) }));
  };
  return (
    <TextField
      label="Time limit"
      help="Seconds until it is forced off, or 0 to force it off at once. Without one, its own timeout applies."
      value={text}
      set={set}
    />
  );
}

function RemovalVariants({ mutations, replace }: VariantProps) {
  const [first] = mutations;
  const purges = first?.path === '/v1/resources/{sid}/remove' && first.body.purge;
  return (
    <>
      <p>Its settings are deleted. To keep a managed resource running, leave it unmanaged first.</p>
      <CheckField
        label="Also remove it from rules, and from the dependencies of other resources"
        value={purges}
        set={(purge) => replace(withBody(mutations, { purge }))}
      />
    </>
  );
}
