/** Adds VMs and containers from the unmanaged guests of all nodes. */

import type { ReactNode } from 'react';
import type { Mutation } from '../../../control/changes/table.js';
import type { GuestList, UnmanagedGuest } from '../../../control/guests.js';
import { remedyForNewName } from '../../../control/unusable-names.js';
import { sidPattern } from '../../../core/names.js';
import { demand, type Editing, Editor } from '../changes/editor.js';
import { useCluster } from '../context.js';
import { Answered, type Pending, Trouble } from '../kit/answer.js';
import { CheckField, SelectField } from '../kit/fields.js';
import { usePages } from '../kit/paging.js';
import { Rows } from '../kit/table.js';
import { Checkbox, Td, Tr } from '../patternfly.js';

interface Choice {
  readonly picked: readonly UnmanagedGuest[];
  readonly group: string;
  readonly starts: boolean;
  readonly fixes: boolean;
}

const blank: Choice = { picked: [], group: '', starts: true, fixes: false };

export function GuestPicker({ answer, children }: { answer: Pending<GuestList>; children: ReactNode }) {
  const { status, groups } = useCluster();
  const managed = new Set(status.services.map(({ sid }) => sid));
  const isUnmanaged = ({ sid }: UnmanagedGuest): boolean => !managed.has(sid);
  const mutationsOf = ({ picked, group, starts, fixes }: Choice): Mutation[] => {
    demand(picked.some(isUnmanaged), 'Check at least one guest.');
    return picked.filter(isUnmanaged).map(({ sid, node, isRunning }) => ({
      path: '/v1/resources',
      name: '',
      body: {
        sid,
        source: node,
        ...(group !== '' && { group }),
        ...(!isRunning && !starts && { state: 'stopped' }),
        ...(fixes && { fix: true }),
      },
    }));
  };
  return (
    <Editor
      title="Add a resource"
      button="Add"
      load={async () => blank}
      fieldsOf={(fields) => fields}
      mutationsOf={({ values }) => mutationsOf(values)}
    >
      {({ values, set }) => (
        <>
          {children}
          <Answered answer={answer} waiting="Asking all nodes for their guests.">
            {({ guests, unknown }) => (
              <>
                {unknown.map(({ node, reason }) => (
                  <Trouble key={node} variant="warning" text={`The guests of ${node} are unknown: ${reason}`} />
                ))}
                <GuestTable guests={guests.filter(isUnmanaged)} {...{ values, set }} />
              </>
            )}
          </Answered>
          <SelectField
            label="Group"
            value={values.group}
            set={(group) => set({ group })}
            choices={[['', 'none'], ...groups.map(({ name }) => [name, name] as const)]}
          />
          <CheckField label="Start those that are stopped" value={values.starts} set={(starts) => set({ starts })} />
          <CheckField
            label="Fix what prevents it, such as autostart at boot"
            value={values.fixes}
            set={(fixes) => set({ fixes })}
          />
        </>
      )}
    </Editor>
  );
}

function GuestTable({ guests, values: { picked }, set }: Editing<Choice> & { guests: readonly UnmanagedGuest[] }) {
  const { shown, pager } = usePages(guests, 'guests', 10);
  if (guests.length === 0) return <p>No unmanaged VM or container was found.</p>;
  // A guest that several nodes define is added from one of them.
  const pick = (guest: UnmanagedGuest, isOn: boolean): void =>
    set({ picked: [...picked.filter(({ sid }) => sid !== guest.sid), ...(isOn ? [guest] : [])] });
  const obstacleOf = ({ sid, isRunning }: UnmanagedGuest): string | null => {
    if (!sidPattern.test(sid)) return `Its name cannot be used: ${remedyForNewName('resource', sid)}`;
    // The copy that runs has the current definition, and another one must not be started beside it.
    const host = isRunning ? undefined : guests.find((each) => each.sid === sid && each.isRunning)?.node;
    return host === undefined ? null : `Runs on ${host}`;
  };
  return (
    <div>
      <Rows label="Unmanaged guests" columns={['Name', 'Title*', 'Node', 'State']}>
        {shown.map((guest) => {
          const { sid, node, title, isRunning } = guest;
          const obstacle = obstacleOf(guest);
          return (
            <Tr key={`${sid} ${node}`}>
              <Td>
                <Checkbox
                  id={`guest-${encodeURIComponent(sid)}-${node}`}
                  label={sid}
                  aria-label={`${sid} on ${node}`}
                  isDisabled={obstacle !== null}
                  isChecked={picked.includes(guest)}
                  onChange={(_, isOn) => pick(guest, isOn)}
                />
              </Td>
              <Td className="wide subtle">{title}</Td>
              <Td>{node}</Td>
              <Td>{obstacle ?? (isRunning ? 'Running' : 'Stopped')}</Td>
            </Tr>
          );
        })}
      </Rows>
      {pager}
    </div>
  );
}
