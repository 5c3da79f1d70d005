/**
 * Writes resources and options so that agents of earlier protocol versions can read them, in messages and in the store.
 * They refuse a setting that they do not know, and with it the whole log. So newer settings are omitted while they have
 * the value that an omission means, and a reader that knows them restores it (`storedSettings` in schema.ts).
 */

import type { Entry, Message, Snapshot } from '../core/protocol/messages.js';
import type { Command } from '../core/state/cluster-state.js';
import { newerOptions, newerSettings } from '../core/state/needed-version.js';
import { mayBeOmitted, type Setting } from '../core/state/settings.js';

export function forOlderAgents(message: Message): Message {
  switch (message.type) {
    case 'append':
      return { ...message, entries: message.entries.map(entryForOlderAgents) };
    case 'start-view':
    case 'log-part':
      return {
        ...message,
        snapshot: message.snapshot && snapshotForOlderAgents(message.snapshot),
        entries: message.entries.map(entryForOlderAgents),
      };
    case 'state-transfer':
      return { ...message, snapshot: snapshotForOlderAgents(message.snapshot) };
    case 'request':
      return { ...message, command: ofCommand(message.command) };
    default:
      return message;
  }
}

export function entryForOlderAgents(entry: Entry): Entry {
  const command = ofCommand(entry.command);
  return command === entry.command ? entry : { ...entry, command };
}

function ofCommand(command: Command): Command {
  return command.type === 'batch' ? { ...command, parts: command.parts.map(ofPart) } : ofPart(command);
}

function ofPart<Part extends Command>(command: Part): Part {
  return command.type === 'resource-add' ? withoutUnused(command, newerSettings) : command;
}

export function snapshotForOlderAgents(snapshot: Snapshot): Snapshot {
  const { state } = snapshot;
  const services = Object.fromEntries(
    Object.entries(state.services).map(([sid, service]) => [sid, withoutUnused(service, newerSettings)]),
  );
  return { ...snapshot, state: { ...state, services, options: withoutUnused(state.options, newerOptions) } };
}

function withoutUnused<Values extends object>(values: Values, rows: readonly (readonly [string, Setting])[]): Values {
  const copy = { ...values };
  for (const [name, row] of rows) if (mayBeOmitted(row, Reflect.get(copy, name))) Reflect.deleteProperty(copy, name);
  return copy;
}
