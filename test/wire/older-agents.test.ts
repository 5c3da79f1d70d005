/** Older agents refuse a resource with a setting that they do not know. */

import t from 'tap';
import { z } from 'zod';
import type { Entry, Message } from '../../src/core/protocol/messages.js';
import { apply } from '../../src/core/state/apply/apply.js';
import type { Command } from '../../src/core/state/cluster-state.js';
import { emptyState } from '../../src/core/state/cluster-state.js';
import { needOf, versionNeededBy, versionOfState } from '../../src/core/state/needed-version.js';
import { encode, wireCodec } from '../../src/wire/codec.js';
import { commandSchema } from '../../src/wire/schema.js';
import { add } from '../fixtures/core/add-resource.js';

function textOf(message: Message): string {
  return encode(message, 1, 1_000_000)
    .map((part) => Buffer.from(part).toString('latin1'))
    .join('');
}

/** The start of a view that has the resource in its snapshot and in its log. */
function viewWith(command: ReturnType<typeof add>): Message {
  const state = emptyState();
  apply(state, command, 1);
  const entry: Entry = { index: 2, epoch: 1, command: { ...command, sid: 'vm:2' }, origin: null, wallMs: 0 };
  const view = { type: 'start-view', epoch: 1, members: [], bootstrap: false, afterIndex: 1, commitIndex: 2 } as const;
  return { ...view, snapshot: { index: 1, state }, entries: [entry] };
}

t.test('a newer setting is sent only if it differs from its default', async (t) => {
  t.notMatch(textOf(viewWith(add('vm:1'))), /onStopFailure|retryErrors/);
  t.equal(textOf(viewWith(add('vm:1', { onStopFailure: 'error' }))).match(/"onStopFailure":"error"/g)?.length, 2);
  t.notMatch(textOf({ type: 'request', requestId: 'a', command: add('vm:1') }), /onStopFailure/);
  const batch = { type: 'batch', parts: [add('vm:1')] } as const;
  t.notMatch(textOf({ type: 'request', requestId: 'a', command: batch }), /onMigrateFailure|checkLevel/);
});

t.test('a receiver that knows the setting gets its default', async (t) => {
  const [part = new Uint8Array()] = encode(viewWith(add('vm:1')), 1, 1_000_000);
  t.match(wireCodec.newDecoder().decode('a', part), {
    message: {
      snapshot: { state: { services: { 'vm:1': { onStopFailure: 'reset' } } } },
      entries: [{ command: { onStopFailure: 'reset' } }],
    },
  });
});

t.test(
  'an omitted unshared-disks means warn, as it does to earlier releases, although the default is refuse',
  async (t) => {
    t.notMatch(textOf(viewWith(add('vm:1', { unsharedDisks: 'warn' }))), /unsharedDisks/);
    for (const unsharedDisks of ['warn', 'refuse'] as const) {
      const [part = new Uint8Array()] = encode(viewWith(add('vm:1', { unsharedDisks })), 1, 1_000_000);
      t.match(wireCodec.newDecoder().decode('a', part), {
        message: {
          snapshot: { state: { services: { 'vm:1': { unsharedDisks } } } },
          entries: [{ command: { unsharedDisks } }],
        },
      });
      t.equal(versionNeededBy(add('vm:1', { unsharedDisks })), unsharedDisks === 'warn' ? 1 : 3);
    }
  },
);

t.test('each command and state needs the version of the newest feature in it', async (t) => {
  t.equal(versionNeededBy(add('vm:1')), 1);
  const newer = { version: 2, feature: '--on-stop-failure' };
  t.same(needOf(add('vm:1', { onStopFailure: 'error' })), newer);
  t.same(needOf({ type: 'resource-set', sid: 'vm:1', changes: { onStopFailure: 'reset' }, unset: [] }), newer);
  t.equal(versionNeededBy({ type: 'options-set', changes: { retryErrors: false } }), 2);
  t.equal(versionNeededBy({ type: 'options-set', changes: { maxWorkers: 2 } }), 1);
  const state = emptyState();
  apply(state, add('vm:1'), 1);
  t.equal(versionOfState(state), 1);
  apply(state, { type: 'cluster-version', version: 4 }, 3);
  apply(state, { type: 'cluster-version', version: 3 }, 4);
  t.equal(versionOfState(state), 4, 'the cluster version never falls');
});

t.test('the cluster version is raised only to one that all agents speak', async (t) => {
  for (const version of [3, 4, 5]) t.equal(versionNeededBy({ type: 'cluster-version', version }), version);
});

const commandsOf050 = `resource-add resource-set resource-remove resource-stop resource-move resource-restart group-set
  group-remove rule-set rule-remove options-set channels-set batch disarm disarmed arm electorate cluster-version quorum-forced
  node-maintenance node-up node-state node-fenced node-released node-protected node-unprotected node-forget node-power
  node-stable node-suspended node-reading service-state service-order-dropped service-found service-running service-forget
  service-rescue-expired service-disks-located service-tpm-changed service-drbd-changed service-probe service-change-applied
  fence-device-set fence-device-remove fence-device-judged fence-devices-check cluster-shutdown cluster-stopped cluster-start
  cluster-started service-unstored resource-accept-older resource-pause-probe rolling-reboot-start rolling-reboot-pause
  rolling-reboot-resume rolling-reboot-cancel rolling-reboot-step rolling-reboot-halt rolling-reboot-cleaned`.split(
  /\s+/,
);

t.test('every command that 0.5.0 lacks needs a later version', async (t) => {
  const { oneOf = [] } = z.toJSONSchema(commandSchema, { io: 'input', unrepresentable: 'any' });
  const types = oneOf.map(({ properties }) => String(Reflect.get(Object(properties?.type), 'const')));
  const isAllowedAt6 = (type: string): boolean =>
    commandsOf050.includes(type) || versionNeededBy({ type } as Command) <= 6;
  t.same(types.filter(isAllowedAt6).sort(), [...commandsOf050].sort(), 'a new command is in needed-version.ts');
});
