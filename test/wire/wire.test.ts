import t from 'tap';
import type { Entry, Heartbeat, Message, StartView } from '../../src/core/protocol/messages.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { type Command, emptyState, limits, type Rule } from '../../src/core/state/cluster-state.js';
import { defaultOptions } from '../../src/core/state/settings.js';
import { Decoder, encode } from '../../src/wire/codec.js';
import { entriesSchema, snapshotSchema } from '../../src/wire/schema.js';
import { add } from '../fixtures/core/add-resource.js';
import { nodeUp } from '../fixtures/core/service-commands.js';
import fc from '../fixtures/seeded-fast-check.js';

const heartbeat: Heartbeat = {
  type: 'heartbeat',
  incarnation: 'a1',
  bootId: 'b1',
  fenceBoundMs: 60_000,
  protection: 'protected',
  seq: 3,
  epoch: 2,
  enteredEpoch: 2,
  commitIndex: 9,
  storing: true,
  electorate: '',
  configured: '',
  stored: { type: 'ack', epoch: 2, index: 9, valid: true },
  echoes: [{ nodeId: 2, incarnation: 'a2', seq: 4 }],
  silences: [{ nodeId: 3, silenceMs: 1_234 }],
  lrm: {
    results: [{ sid: 'vm:100', uid: 3, outcome: 'left', detail: '' }],
    strays: [],
    probedThrough: 9,
    canRun: true,
    active: false,
    mode: 'maintenance',
    exposed: false,
    leaving: false,
    empty: true,
    released: false,
    migratesLive: ['vm'],
    revision: 4,
  },
  load: {
    sinceIndex: 3,
    node: { cpus: 8, memoryBytes: 2 ** 34, usedCpus: 0.25, usedMemoryBytes: 2 ** 30 },
    otherGuests: 1,
    obstacles: [{ sid: 'vm:1', text: 'its disk is missing: mount it', prevents: true }],
    services: [{ sid: 'vm:100', maxCpus: 2, maxMemoryBytes: 2 ** 31, cpus: 0.1, memoryBytes: 2 ** 28 }],
  },
};

function newView(services: number): StartView {
  const names = Array.from({ length: services }, (_, i) => `ocf:service-${i}`);
  const state = emptyState();
  apply(state, add('ocf:model'), 1);
  const model = state.services['ocf:model'];
  if (model === undefined) throw new Error('not added');
  for (const sid of names) state.services[sid] = { ...model, sid, parameters: { state: `/run/${sid}` } };
  return {
    type: 'start-view',
    epoch: 3,
    members: [{ nodeId: 1, incarnation: 'a1' }],
    bootstrap: false,
    snapshot: { index: 7, state },
    afterIndex: 7,
    entries: [],
    commitIndex: 7,
  };
}

t.test('a message survives encoding and decoding, in one part or in many', async (t) => {
  for (const [message, partBytes] of [
    [heartbeat, 65_536],
    [newView(2_000), 65_536],
    [newView(3), 300],
  ] as const) {
    const parts = encode(message, 5, partBytes);
    t.ok(
      parts.every((part) => part.length <= partBytes),
      'no part is larger than allowed',
    );
    const decoder = new Decoder();
    const results = parts.map((part) => decoder.decode('1/100', part));
    t.ok(results.slice(0, -1).every((result) => result.type === 'incomplete'));
    t.strictSame(results.at(-1), { type: 'message', message });
  }
});

t.test('the buffer of a part may be reused before the next one arrives', async (t) => {
  const decoder = new Decoder();
  const results = encode(newView(3), 5, 300).map((part) => {
    const memory = Buffer.from(part);
    const result = decoder.decode('1/100', memory);
    memory.fill(0);
    return result;
  });
  t.ok(results.length > 1);
  t.strictSame(results.at(-1), { type: 'message', message: newView(3) });
});

t.test('parts of different senders do not mix, and a lost part costs only one message', async (t) => {
  const a = encode(newView(10), 1, 500);
  const b = encode(newView(11), 1, 500);
  const decoder = new Decoder();
  const results = a.flatMap((part, i) => [decoder.decode('1/1', part), ...(b[i] ? [decoder.decode('2/1', b[i])] : [])]);
  t.equal(results.filter((result) => result.type === 'message').length, b.length > a.length ? 1 : 2);
  const lossy = new Decoder();
  const damaged = a.filter((_, i) => i !== 2).map((part) => lossy.decode('1/1', part));
  t.notOk(damaged.some((result) => result.type === 'message'));
  t.match(lossy.decode('1/1', encode(heartbeat, 2, 65_536)[0] ?? new Uint8Array()), { type: 'message' });
  lossy.decode('1/1', a[0] ?? new Uint8Array());
  lossy.forget('1/1');
  t.match(
    lossy.decode('1/1', a[1] ?? new Uint8Array()),
    { type: 'refused' },
    'the parts of a sender that has left are gone',
  );
});

t.test('a message with too many parts is refused', async (t) => {
  const decoder = new Decoder();
  const empty = (part: number, parts: number) => {
    const bytes = Buffer.alloc(16);
    for (const [i, value] of [3, part, parts, 7].entries()) bytes.writeUInt32BE(value, 4 * i);
    return decoder.decode('1/1', bytes).type;
  };
  t.equal(empty(0, 1_024), 'incomplete');
  t.equal(empty(0, 1_025), 'refused');
  t.equal(empty(0, 0xffff_ffff), 'refused');
});

t.test('random and damaged bytes are refused and do no harm', async (t) => {
  const decoder = new Decoder();
  const [good] = encode(heartbeat, 1, 65_536);
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => decoder.decode('9/9', bytes).type !== 'message'),
    { numRuns: 3_000 },
  );
  fc.assert(
    fc.property(fc.nat(), fc.integer({ min: 1, max: 255 }), (at, flip) => {
      const bytes = Uint8Array.from(good ?? []);
      const index = at % bytes.length;
      bytes[index] = (bytes[index] ?? 0) ^ flip;
      const result = decoder.decode('9/9', bytes);
      return ['message', 'refused', 'incomplete'].includes(result.type);
    }),
    { numRuns: 3_000 },
  );
  t.pass();
});

t.test('fields that a later version adds to messages are ignored, but not those of commands', async (t) => {
  const decode = (value: object) => new Decoder().decode('1/1', encode(value as Message, 1, 65_536)[0] ?? Buffer.of());
  t.strictSame(decode({ ...heartbeat, news: 1, lrm: { ...heartbeat.lrm, news: 1 } }), {
    type: 'message',
    message: heartbeat,
  });
  const request = { type: 'request', requestId: 'a', command: { type: 'arm', news: 1 } };
  t.match(decode(request), { type: 'refused', detail: /news/ });
});

t.test('a refusal names the field that is missing or malformed', async (t) => {
  const cases: [string, unknown, RegExp][] = [
    ['missing field', { ...heartbeat, seq: undefined }, /seq/],
    ['negative', { ...heartbeat, seq: -1 }, /seq/],
    ['not a number', { ...heartbeat, seq: '3' }, /seq/],
    ['beyond 2^53', { ...heartbeat, seq: 2 ** 60 }, /seq/],
    ['too many nodes', { ...heartbeat, echoes: Array(200).fill({ nodeId: 1, incarnation: 'x', seq: 1 }) }, /echoes/],
    ['no such type', { type: 'own-the-cluster' }, /type/],
  ];
  for (const [name, value, pattern] of cases) {
    const [bytes] = encode(value as Message, 1, 65_536);
    const result = new Decoder().decode('1/1', bytes ?? new Uint8Array());
    t.match(result, { type: 'refused', detail: pattern }, name);
  }
});

t.test('what an earlier version has stored is read with the defaults of newer settings', (t) => {
  const state = emptyState();
  apply(state, nodeUp(1), 1);
  apply(state, add('vm:100', { priority: 3 }), 2);
  const stored = JSON.parse(JSON.stringify({ index: 2, state }));
  delete stored.state.services['vm:100'].probe;
  delete stored.state.services['vm:100'].probeIntervalS;
  delete stored.state.options.maxWorkers;
  t.strictSame(snapshotSchema.parse(stored), { index: 2, state });
  const { probe: _, ...command } = add('vm:101');
  const entry = { index: 3, epoch: 1, wallMs: 0, origin: null };
  t.match(entriesSchema.parse([{ ...entry, command }]), [{ command: { probe: '' } }]);
  const change = { type: 'options-set', changes: { freezeLimitS: 5 } };
  t.strictSame(
    entriesSchema.parse([{ ...entry, command: change }])[0]?.command,
    change,
    'a change changes nothing else',
  );
  t.end();
});

t.test('a snapshot with wrong keys or too many entries is refused', async (t) => {
  const { snapshot } = newView(2);
  if (snapshot === null) throw new Error('no snapshot');
  const { index, state } = snapshot;
  const [one, other] = Object.values(state.services);
  apply(state, nodeUp(1), 2);
  const node = state.nodes[1];
  const passes = (changed: object) => snapshotSchema.safeParse({ index, state: { ...state, ...changed } }).success;
  t.ok(passes({ nodes: { 1: node } }));
  t.notOk(passes({ nodes: { '01': node } }));
  t.notOk(passes({ nodes: { 2: node } }));
  t.notOk(passes({ services: { [one?.sid ?? '']: other } }));
  const group = (name: string) => ({ name, nodes: [], restricted: false, nofailback: false, comment: '' });
  const groups = (count: number) => Array.from({ length: count }, (_, i) => [`g${i}`, group(`g${i}`)]);
  t.ok(passes({ groups: Object.fromEntries(groups(limits.groups)) }));
  t.notOk(passes({ groups: Object.fromEntries(groups(limits.groups + 1)) }));
  t.notOk(passes({ groups: { g: group('h') } }));
  t.ok(passes({ rules: { apart: rule } }));
  t.notOk(passes({ rules: { together: rule } }));
});

const rule: Rule = {
  id: 'apart',
  type: 'resource-affinity',
  resources: ['vm:100', 'vm:101'],
  affinity: 'negative',
  disabled: false,
  comment: '',
};
const memo = { failedStarts: 2, failedNodeIds: [2, 2], maintenanceNodeId: 1, failedMoves: 3 };
/** An example or more of each command, so that none is without a schema. */
const examples: { readonly [T in Command['type']]: readonly Omit<Extract<Command, { type: T }>, 'type'>[] } = {
  'cluster-shutdown': [{ powersOff: true, autoStart: false, deadlineS: 120, nodeWaitS: 600 }],
  'rolling-reboot-start': [
    { nodeIds: [2, 1], acceptedRestarts: ['vm:100'], stopsUnmanaged: false },
    { nodeIds: [1], acceptedRestarts: 'all', stopsUnmanaged: true },
  ],
  'rolling-reboot-pause': [{}],
  'rolling-reboot-resume': [{ skips: true }],
  'rolling-reboot-cancel': [{}],
  'rolling-reboot-step': [
    { expectStep: 7, completed: 'refilling', nodeId: null },
    {
      expectStep: 7,
      completed: 'evacuating',
      nodeId: 2,
      baseline: {
        canRun: true,
        protection: 'protected',
        parts: [{ kind: 'storage', name: '/srv' }],
        unfitSids: ['vm:100'],
      },
    },
  ],
  'rolling-reboot-halt': [
    { expectStep: 7, problem: { text: 'node2 is unreachable: bring it back', remedy: 'bring it back' } },
  ],
  'rolling-reboot-cleaned': [{ expectStep: 7, nodeId: 2 }],
  'fence-devices-check': [{}],
  'cluster-stopped': [{ expectIndex: 7 }],
  'cluster-start': [{ nodeWaitS: 0 }],
  'cluster-started': [{ expectIndex: 9 }],
  'cluster-version': [{ version: 3 }],
  'quorum-forced': [{ offIds: [2, 3] }],
  'resource-add': [{ ...add('vm:100'), agent: '', nodeId: 2 }],
  'resource-set': [
    { sid: 'vm:100', changes: {}, unset: ['ip'] },
    {
      sid: 'vm:100',
      changes: {
        requested: 'ignored',
        group: null,
        priority: -1_000,
        requires: ['vm:101'],
        cpus: 0.5,
        failback: false,
      },
      unset: [],
    },
  ],
  'channels-set': [{ channels: { command: ['/bin/notify', ''], webhook: 'https://192.0.2.1/hook' } }],
  batch: [
    {
      parts: [
        { ...add('vm:100'), agent: '' },
        { type: 'rule-remove', id: 'r' },
      ],
    },
  ],
  'resource-remove': [{ sid: 'vm:100', purge: true }],
  'resource-restart': [{ sid: 'vm:100' }],
  'resource-pause-probe': [
    { sid: 'vm:100', untilMs: Date.UTC(2_100, 0) },
    { sid: 'vm:100', untilMs: null },
  ],
  'resource-stop': [
    { sid: 'vm:100', timeoutS: null },
    { sid: 'vm:100', timeoutS: 0 },
  ],
  'resource-move': [{ sid: 'vm:100', kind: 'migrate', nodeId: 2 }],
  'group-set': [
    {
      mode: 'add',
      group: { name: 'g', nodes: [{ name: 'n1', priority: 2 }], restricted: true, nofailback: false, comment: 'c' },
    },
  ],
  'group-remove': [{ name: 'g' }],
  'rule-set': [
    { mode: 'set', rule },
    { mode: 'add', rule: { ...rule, type: 'node-affinity', nodes: [{ name: 'n1', priority: 0 }], strict: true } },
  ],
  'rule-remove': [{ id: 'apart' }],
  'options-set': [{ changes: { scheduler: 'dynamic', autoRebalanceThreshold: 0.25 } }, { changes: defaultOptions }],
  'node-maintenance': [{ nodeId: 1, enabled: true }],
  disarm: [{ mode: 'ignore' }],
  disarmed: [{ expectIndex: 4 }],
  arm: [{}],
  electorate: [
    { electorate: { version: 'e2', nodes: [{ nodeId: 1, name: 'n1', votes: 1 }], expectedVotes: 1, former: null } },
  ],
  'node-up': [{ nodeId: 1, name: 'n1', bootId: 'b', fenceBoundMs: 60_000 }],
  'node-state': [{ nodeId: 1, state: 'gone' }],
  'node-fenced': [{ nodeId: 1, bootId: 'b', proof: 'operator' }],
  'node-released': [{ nodeId: 1, bootId: 'b' }],
  'node-protected': [{ nodeId: 1, bootId: 'b' }],
  'node-unprotected': [{ nodeId: 1, bootId: 'b' }],
  'node-suspended': [{ nodeId: 1, bootId: 'b' }],
  'node-reading': [{ nodeId: 1, bootId: 'b', hasFailed: true }],
  'node-stable': [{ nodeId: 1 }],
  'node-forget': [{ nodeId: 1 }],
  'node-power': [
    { nodeId: 1, bootId: 'm.b', phase: 'off', testedLevel: null },
    { nodeId: 1, bootId: 'm.b', phase: 'done', testedLevel: 2 },
  ],
  'fence-device-set': [
    {
      mode: 'add',
      device: { id: 'n1/1', nodeId: 1, level: 1, agent: 'fence_ipmilan', parameters: { ip: '10.0.0.1' } },
    },
  ],
  'fence-device-remove': [{ id: 'n1/1' }],
  'fence-device-judged': [{ ids: ['n1/1'], machine: null, problem: 'it says "off" while n1 runs' }],
  'service-state': [
    { sid: 'vm:100', expectUid: 1, state: 'migrate', nodeId: 1, targetId: 2, memo, reason: 'asked for' },
  ],
  'service-order-dropped': [{ sid: 'vm:100', expectUid: 1, reason: 'no' }],
  'service-found': [{ sid: 'vm:100', expectUid: 1, nodeId: 2 }],
  'service-running': [{ sid: 'vm:100', uid: 3 }],
  'service-change-applied': [{ sid: 'ocf:ip', expectUid: 3 }],
  'service-probe': [{ sid: 'vm:100', expectUid: 3 }],
  'service-rescue-expired': [{ sid: 'vm:100', expectUid: 3 }],
  'service-tpm-changed': [
    { sid: 'vm:100', tpm: { id: 'a/tpm2/tpm2-00.permall', data: 'AAAA', nodeId: 2 }, claimUid: 3 },
  ],
  'service-unstored': [
    { sid: 'vm:100', expectUid: 3, nodeId: 2, part: { cause: 'length', digest: 'a' } },
    { sid: 'vm:100', expectUid: 3, nodeId: 2, part: null },
  ],
  'resource-accept-older': [{ sid: 'vm:100', digest: 'a' }],
  'service-drbd-changed': [
    { sid: 'vm:100', nodeId: 1, claim: { kind: 'alone', names: ['r0'] } },
    {
      sid: 'vm:100',
      nodeId: 1,
      claim: { kind: 'connected', names: ['r0'], peerId: 2, isInSync: true, expectIndex: 7 },
    },
  ],
  'service-observed': [
    {
      sid: 'unit:db',
      expectUid: 3,
      footprint: { data: ['/srv/db'], unknown: 'it hides', traits: [{ kind: 'user', name: 'postgres', value: '105' }] },
      diskLocations: [],
    },
  ],
  'service-claims-changed': [
    {
      sid: 'vm:100',
      expectUid: 3,
      claims: [
        { kind: 'workload', id: 'the UUID 1' },
        { kind: 'disk', id: 'wwid:1 part 1', name: '/dev/sdb1', parents: ['wwid:1'] },
      ],
    },
  ],
  'service-disks-located': [
    {
      sid: 'vm:100',
      expectUid: 3,
      diskLocations: [
        { path: '/a/b', kind: 'network', storage: 'nas:/a', id: 'export:nas:/a', inode: '2', nodeId: 1, node: 'n1' },
      ],
    },
  ],
  'service-forget': [{ sid: 'vm:100', expectUid: 3 }],
};
const someCommands = Object.entries(examples).flatMap(([type, bodies]) =>
  bodies.map((body) => ({ ...body, type }) as Command),
);

function entriesOf(commands: readonly Command[]): Entry[] {
  return commands.map((command, at) => ({ index: at + 1, epoch: 1, command, origin: null, wallMs: 1 }));
}

t.test('every command passes the schema unchanged', async (t) => {
  for (const command of someCommands) {
    const message: Message = { type: 'append', epoch: 1, entries: entriesOf([command]), commitIndex: 0 };
    const [bytes] = encode(message, 1, 65_536);
    t.strictSame(new Decoder().decode('1/1', bytes ?? new Uint8Array()), { type: 'message', message }, command.type);
  }
});

t.test('a command with a value out of range is refused', async (t) => {
  const cases: readonly (readonly [string, object])[] = [
    ['priority', { ...add('vm:100'), priority: 1_001 }],
    ['cpus', { ...add('vm:100'), cpus: -1 }],
    ['group of a name that every object has', { ...add('vm:100'), group: 'constructor' }],
    ['group of that name', { type: 'group-remove', name: 'toString' }],
    ['rule of that name', { type: 'rule-set', mode: 'add', rule: { ...rule, id: 'valueOf' } }],
    ['too many dependencies', { ...add('vm:100'), requires: Array(33).fill('vm:1') }],
    ['too many resources', { type: 'rule-set', mode: 'add', rule: { ...rule, resources: Array(1_001).fill('vm:1') } }],
    ['strict without nodes', { type: 'rule-set', mode: 'add', rule: { ...rule, strict: true } }],
    ['time to stop', { type: 'resource-stop', sid: 'vm:100', timeoutS: -1 }],
    ['options', { type: 'options-set', changes: { autoRebalanceMargin: 2 } }],
    ['unknown option', { type: 'options-set', changes: { magic: 1 } }],
    ['no setting at all', { type: 'resource-set', sid: 'vm:100', changes: { priority: undefined, x: 1 }, unset: [] }],
  ];
  for (const [name, command] of cases) {
    t.notOk(entriesSchema.safeParse(entriesOf([command as Command])).success, name);
  }
});
