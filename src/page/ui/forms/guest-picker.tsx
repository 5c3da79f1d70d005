/** Adds VMs and containers from the unmanaged guests of all nodes. */

import { useState } from 'preact/hooks';
import type { Mutation } from '../../../control/changes/table.js';
import type { UnmanagedGuest } from '../../../control/guests.js';
import type { View } from '../../view.js';
import { useAnswer } from '../asking.js';
import { Dialog } from '../dialog.js';
import { type Connection, get } from '../host.js';
import { Commands } from './change-dialog.js';
import { type Propose, useWhileOpen } from './changes.js';
import { Check } from './editor.js';
import { ChoiceField, submitting } from './forms.js';

interface GuestPickerProps {
  readonly view: View;
  readonly connection: Connection;
  readonly propose: Propose;
  readonly close: () => void;
}

export function GuestPicker({ view, connection, propose, close }: GuestPickerProps) {
  const answer = useAnswer(() => get(connection, '/v1/guests'));
  const submit = useWhileOpen(propose);
  const [picked, setPicked] = useState<readonly UnmanagedGuest[]>([]);
  const [group, setGroup] = useState('');
  const [starts, setStarts] = useState(true);
  const [fixes, setFixes] = useState(false);
  const known = typeof answer === 'string' ? null : answer;
  const isUnmanaged = ({ sid }: UnmanagedGuest): boolean => !view.services.some((service) => service.sid === sid);
  const guests = known?.guests.filter(isUnmanaged) ?? [];
  const mutations = picked.filter(isUnmanaged).map(
    ({ sid, node, isRunning }): Mutation => ({
      path: '/v1/resources',
      name: '',
      body: {
        ...{ sid, source: node },
        ...(group !== '' && { group }),
        ...(!isRunning && !starts && { state: 'stopped' }),
        ...(fixes && { fix: true }),
      },
    }),
  );
  // A guest that several nodes define is added from one of them.
  const pick = (guest: UnmanagedGuest, isOn: boolean): void =>
    setPicked([...picked.filter(({ sid }) => sid !== guest.sid), ...(isOn ? [guest] : [])]);
  return (
    <Dialog title="Add VMs and containers" close={close} isWide>
      <form onSubmit={submitting(() => submit(mutations, close))}>
        {answer === null && <p role="status">Asking all nodes for their guests …</p>}
        {typeof answer === 'string' && <p class="grave">{answer}</p>}
        {known?.unknown.map(({ node, reason }) => (
          <p key={node} class="grave">
            The guests of {node} are unknown: {reason}
          </p>
        ))}
        {known !== null && guests.length === 0 && <p>No unmanaged VM or container was found.</p>}
        {guests.length > 0 && (
          <>
            <GuestTable guests={guests} picked={picked} pick={pick} />
            <ChoiceField label="Group" name="group" none="none" isOptional onChoice={setGroup}>
              {view.groups.map(({ name }) => (
                <option key={name}>{name}</option>
              ))}
            </ChoiceField>
            <Check label="Start those that are stopped" isOn={starts} set={setStarts} />
            <Check label="Fix what prevents it, such as autostart at boot" isOn={fixes} set={setFixes} />
          </>
        )}
        {mutations.length > 0 && <Commands mutations={mutations} />}
        <p class="buttons">
          <button type="submit" class="primary" disabled={mutations.length === 0}>
            Add{mutations.length > 0 && ` ${mutations.length}`}
          </button>
          <button type="button" onClick={close}>
            Cancel
          </button>
        </p>
      </form>
    </Dialog>
  );
}

interface GuestTableProps {
  readonly guests: readonly UnmanagedGuest[];
  readonly picked: readonly UnmanagedGuest[];
  readonly pick: (guest: UnmanagedGuest, isOn: boolean) => void;
}

function GuestTable({ guests, picked, pick }: GuestTableProps) {
  // The copy that runs has the current definition, and another one must not be started beside it.
  const hostOf = ({ sid }: UnmanagedGuest) => guests.find((each) => each.sid === sid && each.isRunning)?.node;
  const isStale = (guest: UnmanagedGuest): boolean => !guest.isRunning && hostOf(guest) !== undefined;
  return (
    <div class="rows">
      <table>
        <thead>
          <tr>
            <th>Name</th>
            <th class="wide">Title</th>
            <th>Node</th>
            <th>State</th>
          </tr>
        </thead>
        <tbody>
          {guests.map((guest) => (
            <tr key={`${guest.sid} ${guest.node}`}>
              <td>
                <label class="check">
                  <input
                    type="checkbox"
                    aria-label={`${guest.sid} on ${guest.node}`}
                    checked={picked.includes(guest)}
                    disabled={isStale(guest)}
                    onChange={({ currentTarget }) => pick(guest, currentTarget.checked)}
                  />
                  {guest.sid}
                </label>
              </td>
              <td class="wide">{guest.title}</td>
              <td>{guest.node}</td>
              <td class="wrapped">
                {guest.isRunning ? 'running' : isStale(guest) ? `runs on ${hostOf(guest)}` : 'stopped'}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
