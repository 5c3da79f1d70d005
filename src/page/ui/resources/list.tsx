/** The list of resources, with its filter, its pages and the actions for the checked ones. */

import { useCallback, useEffect, useMemo, useRef, useState } from 'react';
import type { ServiceStatus } from '../../../status/report.js';
import { activities } from '../../../status/states.js';
import { everything, found, type Search } from '../../text/resources.js';
import { useCluster, useTools } from '../context.js';
import { useKeys } from '../kit/keys.js';
import { ActionButton } from '../kit/menu.js';
import { usePages } from '../kit/paging.js';
import { Section } from '../kit/section.js';
import {
  Button,
  Checkbox,
  CubeIcon,
  EmptyState,
  EmptyStateBody,
  FormSelect,
  FormSelectOption,
  SearchInput,
  Table,
  Tbody,
  Th,
  Thead,
  Tr,
} from '../patternfly.js';
import { actionsForAll } from './actions.js';
import { AddResource } from './add.js';
import { ResourceRow } from './row.js';
import { useTargets } from './targets.js';

/** The search of the overview, which is still there when the user comes back from a resource. */
let lastSearch = everything;

/** @param canAdd these are all resources, and not those of one node */
export function ResourceList({ services, canAdd = false }: { services: readonly ServiceStatus[]; canAdd?: boolean }) {
  const { nodes, problems } = useCluster().status;
  const { propose, open } = useTools();
  const [search, setSearch] = useState(canAdd ? lastSearch : everything);
  useEffect(() => {
    if (canAdd) lastSearch = search;
  }, [canAdd, search]);
  const [marked, setMarked] = useState<ReadonlySet<string>>(new Set());
  const troubled = useMemo(() => new Set(problems.flatMap(({ resources }) => resources)), [problems]);
  const matching = useMemo(() => found(services, search, troubled), [services, search, troubled]);
  const { shown, pager, toFirst } = usePages(matching, 'resources');
  const targetFor = useTargets();
  const filter = useRef<HTMLInputElement>(null);
  useKeys({ '/': () => filter.current?.focus() });
  const change = (changed: Partial<Search>): void => {
    setSearch({ ...search, ...changed });
    toFirst();
  };
  const mark = useCallback((sids: readonly string[], isOn: boolean): void => {
    const changed = new Set(sids);
    setMarked((before) => new Set([...[...before].filter((sid) => !changed.has(sid)), ...(isOn ? sids : [])]));
  }, []);
  // A resource that the filter hides must not be changed unseen.
  const checked = matching.filter(({ sid }) => marked.has(sid));
  const blocked = new Set(nodes.flatMap(({ staying }) => staying.map(({ sid }) => sid)));
  const add = canAdd && propose !== null && (
    <Button variant="secondary" onClick={() => open(<AddResource />)}>
      Add resource
    </Button>
  );
  if (services.length === 0)
    return (
      <Section title="Resources" actions={add}>
        <NoResources isAll={canAdd} />
      </Section>
    );
  const sortBy = (by: Search['by'], columnIndex: number) => ({
    sort: {
      columnIndex,
      sortBy: search.by === by ? ({ index: columnIndex, direction: 'asc' } as const) : {},
      onSort: () => change({ by: search.by === by ? 'attention' : by }),
    },
  });
  const tools = (
    <div className="row">
      <span>
        <SearchInput
          ref={filter}
          aria-label="Filter the resources"
          placeholder="Filter by name or node"
          value={search.text}
          onChange={(_, text) => change({ text })}
          onClear={() => change({ text: '' })}
        />
      </span>
      <StateFilter services={services} value={search.activity} set={(activity) => change({ activity })} />
      {add}
    </div>
  );
  return (
    <Section title="Resources" actions={tools}>
      {checked.length > 0 && <BulkActions checked={checked} clear={() => setMarked(new Set())} />}
      <Table variant="compact" gridBreakPoint="" className="rows" aria-label="Resources">
        <Thead>
          <Tr>
            {propose !== null && (
              <Th className="wide" modifier="fitContent">
                <Checkbox
                  id="check-all"
                  aria-label="Check all that match"
                  isChecked={checked.length > 0 && (checked.length === matching.length || null)}
                  onChange={(_, isOn) =>
                    mark(
                      matching.map(({ sid }) => sid),
                      isOn,
                    )
                  }
                />
                <span className="pf-v6-screen-reader">Checked</span>
              </Th>
            )}
            <Th modifier="nowrap" {...sortBy('name', 1)}>
              Name
            </Th>
            <Th className="wide" modifier="nowrap">
              Description
            </Th>
            <Th modifier="nowrap" {...sortBy('state', 3)}>
              State
            </Th>
            <Th modifier="nowrap" {...sortBy('node', 4)}>
              Node
            </Th>
            {propose !== null && <Th screenReaderText="Actions" />}
          </Tr>
        </Thead>
        <Tbody>
          {shown.map((service) => (
            <ResourceRow
              key={service.sid}
              {...{ service, mark, targetFor }}
              isChecked={marked.has(service.sid)}
              isBlocked={blocked.has(service.sid)}
              isExplained={troubled.has(service.sid)}
            />
          ))}
        </Tbody>
      </Table>
      {matching.length === 0 && (
        <p className="row">
          No resource matches.{' '}
          <Button variant="link" isInline onClick={() => setSearch(everything)}>
            Show all
          </Button>
        </p>
      )}
      {pager}
    </Section>
  );
}

function StateFilter({
  services,
  value,
  set,
}: {
  services: readonly ServiceStatus[];
  value: Search['activity'];
  set: (value: Search['activity']) => void;
}) {
  const counts = new Map<string, number>();
  for (const { activity } of services) counts.set(activity, (counts.get(activity) ?? 0) + 1);
  return (
    <span className="wide short-field">
      <FormSelect aria-label="State" value={value} onChange={(_, chosen) => set(chosen as Search['activity'])}>
        <FormSelectOption value="" label="Any state" />
        {Object.entries(activities).map(
          ([activity, { words }]) =>
            (counts.has(activity) || activity === value) && (
              <FormSelectOption key={activity} value={activity} label={`${words} (${counts.get(activity) ?? 0})`} />
            ),
        )}
      </FormSelect>
    </span>
  );
}

function BulkActions({ checked, clear }: { checked: readonly ServiceStatus[]; clear: () => void }) {
  const { propose } = useTools();
  const targetFor = useTargets();
  if (propose === null) return null;
  // Someone may be working on an unmanaged resource.
  const managed = checked.filter(({ requested }) => requested !== 'ignored');
  const left = checked.length - managed.length;
  return (
    <fieldset className="row" aria-label="Checked resources">
      <strong>
        {checked.length} checked{left > 0 && `, ${left} unmanaged and left out`}
      </strong>
      {managed.length > 0 &&
        actionsForAll(managed, propose, targetFor, clear).map((action) => (
          <ActionButton key={action.text} action={action} isSmall />
        ))}
      <Button variant="link" size="sm" onClick={clear}>
        Uncheck all
      </Button>
    </fieldset>
  );
}

function NoResources({ isAll }: { isAll: boolean }) {
  const { propose, connection } = useTools();
  const how = propose === null ? connection.howToChange : 'Choose "Add resource".';
  return (
    <EmptyState
      headingLevel="h3"
      variant="sm"
      icon={CubeIcon}
      titleText={isAll ? 'No resources yet' : 'It runs no resources'}
    >
      {isAll && (
        <EmptyStateBody>
          Holdfast keeps only those VMs, containers and services running that you add. {how}
        </EmptyStateBody>
      )}
    </EmptyState>
  );
}
