/** All resources in one list, which can be searched, filtered and sorted. */

import { useMemo, useState } from 'preact/hooks';
import { everything, found, type Kind, kindOf, kinds, placeOf, type Search, stateText } from '../../text/resources.js';
import type { ServiceView, View } from '../../view.js';
import type { Choice } from '../choice.js';

/** With fewer resources, the node cards show them all at a glance. */
export const fewServices = 12;
/** Drawing thousands of rows every second would slow the page down. */
const pageLength = 100;

interface ServiceListProps {
  readonly view: View;
  readonly search: Search;
  readonly setSearch: (search: Search) => void;
  readonly choice: Choice;
  readonly choose: (choice: Choice) => void;
}

const columns = { name: 'Name', state: 'State', node: 'Node' } as const;

export function ServiceList({ view: { nodes, services }, search, setSearch, choice, choose }: ServiceListProps) {
  const [shown, setShown] = useState(pageLength);
  const matching = useMemo(() => found(services, search), [services, search]);
  const counts = useMemo(() => countKinds(services), [services]);
  const change = (changed: Partial<Search>): void => {
    setShown(pageLength);
    setSearch({ ...search, ...changed });
  };
  return (
    <section class="services" aria-label="Resources" id="services">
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
      </div>
      <div class="rows">
        <table>
          <thead>
            <tr>
              {Object.entries(columns).map(([by, title]) => (
                <th key={by} aria-sort={search.by === by ? 'ascending' : 'none'}>
                  <button type="button" onClick={() => change({ by: by as Search['by'] })}>
                    {title}
                  </button>
                </th>
              ))}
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
    </section>
  );
}

interface RowProps {
  readonly service: ServiceView;
  readonly isChosen: boolean;
  readonly choose: (choice: Choice) => void;
}

function Row({ service, isChosen, choose }: RowProps) {
  const { sid, detail, group } = service;
  return (
    <tr class={kindOf(service)} aria-selected={isChosen}>
      <td>
        <button type="button" class="link" onClick={() => choose({ sid })}>
          {sid}
        </button>
      </td>
      <td class="state">{stateText(service)}</td>
      <td>{placeOf(service)}</td>
      <td class="wide muted">{detail ?? (group === null ? '' : `group ${group}`)}</td>
    </tr>
  );
}

function countKinds(services: readonly ServiceView[]): ReadonlyMap<Kind, number> {
  const counts = new Map<Kind, number>();
  for (const service of services) counts.set(kindOf(service), (counts.get(kindOf(service)) ?? 0) + 1);
  return counts;
}
