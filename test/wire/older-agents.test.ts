/** Agents of protocol 1 refuse a resource with a setting that they do not know. */

import t from 'tap';
import { protocolOf } from '../../src/core/log/compatibility.js';
import type { Entry, Message } from '../../src/core/protocol/messages.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { emptyState } from '../../src/core/state/cluster-state.js';
import { needOf, versionNeededBy, versionOfState } from '../../src/core/state/needed-version.js';
import { encode, wireCodec } from '../../src/wire/codec.js';
import { add } from '../fixtures/core/add-resource.js';
import { heartbeat } from '../fixtures/core/heartbeat.js';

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
  t.equal(versionNeededBy({ type: 'node-fenced', nodeId: 1, bootId: 'b', proof: 'device' }), 2);
  t.equal(versionNeededBy({ type: 'node-unprotected', nodeId: 1, bootId: 'b', isEnded: true }), 2);
  const state = emptyState();
  apply(state, add('vm:1'), 1);
  t.equal(versionOfState(state), 1);
  apply(state, add('vm:2', { onStopFailure: 'error' }), 2);
  t.equal(versionOfState(state), 2);
  apply(state, { type: 'cluster-version', version: 4 }, 3);
  apply(state, { type: 'cluster-version', version: 3 }, 4);
  t.equal(versionOfState(state), 4, 'the cluster version never falls');
});

t.test('the agents that announce no version are distinguished', async (t) => {
  t.equal(protocolOf(heartbeat(1)), 1);
  t.equal(protocolOf(heartbeat(1, { lookedThrough: 0 })), 2);
  t.equal(protocolOf(heartbeat(1, { lookedThrough: 0 }, { protocol: 3 })), 3);
});

t.test('the cluster version is raised only to one that all agents speak', async (t) => {
  for (const version of [3, 4, 5]) t.equal(versionNeededBy({ type: 'cluster-version', version }), version);
});
