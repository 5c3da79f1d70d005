/** All resources in one list, which can be searched, filtered and sorted. */

import { useMemo, useState } from 'preact/hooks';
import { everything, found, type Kind, kindOf, kinds, placeOf, type Search, stateText } from '../../text/resources.js';
import type { ServiceView, View } from '../../view.js';
import type { Choice } from '../choice.js';
import type { Propose } from '../forms/changes.js';
import { GuestPicker } from '../forms/guest-picker.js';
import type { Connection } from '../host.js';
import { BulkActions } from './bulk-actions.js';

/** Drawing thousands of rows every second would slow the page down. */
const pageLength = 100;

interface ServiceListProps {
  readonly view: View;
  readonly search: Search;
  readonly setSearch: (search: Search) => void;
  readonly choice: Choice;
  readonly choose: (choice: Choice) => void;
  /** Null if the page is read-only. */
  readonly propose: Propose | null;
  /** Null in the simulator. */
  readonly connection: Connection | null;
}

export function ServiceList({ view, search, setSearch, choice, choose, propose, connection }: ServiceListProps) {
  const { nodes, services } = view;
  const [isPicking, setPicking] = useState(false);
  const [marked, setMarked] = useState<ReadonlySet<string>>(new Set());
  const [shown, setShown] = useState(pageLength);
  const matching = useMemo(() => found(services, search), [services, search]);
  const counts = useMemo(() => countKinds(services), [services]);
  const change = (changed: Partial<Search>): void => {
    setShown(pageLength);
    setSearch({ ...search, ...changed });
  };
  // A resource that the search hides must not be changed unseen.
  const checked = matching.filter(({ sid }) => marked.has(sid));
  const mark = (some: readonly ServiceView[], isOn: boolean): void => {
    const next = new Set(marked);
    for (const { sid } of some) next[isOn ? 'add' : 'delete'](sid);
    setMarked(next);
  };
  const heading = (by: Search['by'], title: string) => (
    <th class={by === 'node' ? 'place' : by} aria-sort={search.by === by ? 'ascending' : 'none'}>
      <button type="button" onClick={() => change({ by })}>
        {title}
      </button>
    </th>
  );
  return (
    <section class="card services" aria-label="Resources" id="services">
      <div class="search">
        <h3>Resources</h3>
        <input
          type="search"
          aria-label="Search resources"
          placeholder="Search (/)"
          value={search.text}
          onInput={({ currentTarget }) => change({ text: currentTarget.value })}
        />
        <select
          aria-label="State"
          value={search.kind ?? ''}
          onChange={({ currentTarget }) => change({ kind: (currentTarget.value || null) as Kind | null })}
        >
          <option value="">any state</option>
          {Object.entries(kinds).map(([kind, text]) => (
            <option key={kind} value={kind}>
              {text} ({counts.get(kind as Kind) ?? 0})
            </option>
          ))}
        </select>
        <select
          aria-label="Node of the resources"
          value={search.node ?? ''}
          onChange={({ currentTarget }) => change({ node: currentTarget.value || null })}
        >
          <option value="">any node</option>
          {nodes.map(({ name }) => (
            <option key={name}>{name}</option>
          ))}
        </select>
        <span class="muted" role="status">
          {matching.length === services.length ? services.length : `${matching.length} of ${services.length}`}
        </span>
        {(search.text !== '' || search.kind !== null || search.node !== null) && (
          <button type="button" class="link" onClick={() => setSearch({ ...everything, by: search.by })}>
            Show all
          </button>
        )}
        {propose !== null && connection !== null && (
          <button type="button" class="primary" onClick={() => setPicking(true)}>
            Add VMs
          </button>
        )}
      </div>
      {isPicking && propose !== null && connection !== null && (
        <GuestPicker view={view} connection={connection} propose={propose} close={() => setPicking(false)} />
      )}
      <div class="rows">
        <table>
          <thead>
            <tr>
              {propose !== null && (
                <th class="box">
                  <span class="unseen">Checked</span>
                  <input
                    type="checkbox"
                    aria-label="Check all that match"
                    checked={checked.length > 0 && checked.length === matching.length}
                    onChange={({ currentTarget }) => mark(matching, currentTarget.checked)}
                  />
                </th>
              )}
              {heading('name', 'Name')}
              <th class="wide">Title and comment</th>
              {heading('state', 'State')}
              {heading('node', 'Node')}
              <th class="wide">Note</th>
            </tr>
          </thead>
          <tbody>
            {matching.slice(0, shown).map((service) => (
              <Row
                key={service.sid}
                service={service}
                isChosen={choice !== null && 'sid' in choice && choice.sid === service.sid}
                choose={choose}
                isChecked={propose && marked.has(service.sid)}
                check={(isOn) => mark([service], isOn)}
              />
            ))}
          </tbody>
        </table>
        {matching.length > shown && (
          <button type="button" onClick={() => setShown(shown + pageLength)}>
            Show {Math.min(pageLength, matching.length - shown)} more
          </button>
        )}
      </div>
      {propose !== null && checked.length > 0 && (
        <BulkActions nodes={nodes} checked={checked} propose={propose} clear={() => setMarked(new Set())} />
      )}
    </section>
  );
}

interface RowProps {
  readonly service: ServiceView;
  readonly isChosen: boolean;
  readonly choose: (choice: Choice) => void;
  /** Null if the page is read-only. */
  readonly isChecked: boolean | null;
  readonly check: (isOn: boolean) => void;
}

function Row({ service, isChosen, choose, isChecked, check }: RowProps) {
  const { sid, detail, group, title, comment } = service;
  const about = [title, comment].filter(Boolean).join(' · ');
  const note = detail ?? (group === null ? '' : `group ${group}`);
  return (
    <tr class={kindOf(service)} aria-selected={isChosen}>
      {isChecked !== null && (
        <td>
          <input
            type="checkbox"
            aria-label={`Check ${sid}`}
            checked={isChecked}
            onChange={({ currentTarget }) => check(currentTarget.checked)}
          />
        </td>
      )}
      <td class="name">
        <button type="button" class="link" onClick={() => choose({ sid })}>
          {sid}
        </button>
        <small class="narrow">{about}</small>
      </td>
      <td class="wide wrapped">
        {title || comment}
        {title !== '' && comment !== '' && <small>{comment}</small>}
      </td>
      <td class="state wrapped">{stateText(service)}</td>
      <td>{placeOf(service)}</td>
      <td class="wide wrapped muted">{note}</td>
    </tr>
  );
}

function countKinds(services: readonly ServiceView[]): ReadonlyMap<Kind, number> {
  const counts = new Map<Kind, number>();
  for (const service of services) counts.set(kindOf(service), (counts.get(kindOf(service)) ?? 0) + 1);
  return counts;
}
