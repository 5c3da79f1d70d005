import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import dbus from 'dbus-next';
import t, { type Test } from 'tap';
import { Bus, type Watch } from '../../../../src/host/drivers/dbus/bus.js';
import { FakeService, PrivateBus, ServiceError } from '../../../fixtures/drivers/private-bus.js';

const name = 'test.Service';
const path = '/test/object';
/** Long enough for any answer that comes at all, on any host. */
const patientMs = 60_000;

function method(member: string, signature = '', body: readonly unknown[] = [], timeoutMs = patientMs) {
  return { destination: name, path, interface: 'test.Interface', member, signature, body, timeoutMs };
}

/** Starts a bus for one test, and connects to it. */
async function start(t: Test, options: { limits?: Record<string, number>; connectMs?: number } = {}) {
  const server = new PrivateBus();
  await server.start(options.limits);
  const bus = new Bus({ socketPath: server.socketPath, pauseMs: 50, connectMs: options.connectMs ?? patientMs });
  t.teardown(async () => {
    bus.close();
    await server.remove();
  });
  return { server, bus };
}

/** Watches the signals of a service, and lets a test wait until enough has happened. */
function follow(bus: Bus, watch: Partial<Watch> = {}) {
  const seen = { renewed: 0, signals: [] as unknown[] };
  bus.watch({
    sender: name,
    interface: 'test.Interface',
    onSignal: (member, body) => seen.signals.push([member, ...body]),
    onRenewed: () => seen.renewed++,
    ...watch,
  });
  return seen;
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(5);
}

t.test('answers are plain values', async (t) => {
  const { server, bus } = await start(t);
  await FakeService.start(server.socketPath, name, ({ signature, body }) => [signature, ...body]);
  const variant = (signature: string, value: unknown) => new dbus.Variant(signature, value);
  const echo = (signature: string, ...body: unknown[]) => bus.call(method('Echo', signature, body));
  t.same(await echo(''), []);
  t.same(await echo('sbu', 'text', true, 7), ['text', true, 7]);
  t.same(await echo('tx', 2n ** 53n - 1n, -5n), [2 ** 53 - 1, -5]);
  t.same(await echo('t', 2n ** 64n - 1n), [2n ** 64n - 1n], 'a number would lose digits');
  const properties = { a: variant('v', variant('s', 'wrapped twice')), b: variant('a(su)', [['x', 1]]) };
  t.same(await echo('a{sv}as', properties, ['y']), [{ a: 'wrapped twice', b: [['x', 1]] }, ['y']]);
  t.same(await echo('ay', Buffer.from('bytes')), [Buffer.from('bytes')]);
});

t.test('an error keeps its D-Bus name and its text', async (t) => {
  const { server, bus } = await start(t);
  await FakeService.start(server.socketPath, name, () => {
    throw new ServiceError('test.Error.NoSuchThing', 'there is no thing\nof that name');
  });
  await t.rejects(bus.call(method('Find')), {
    code: 'HF_DBUS',
    errorName: 'test.Error.NoSuchThing',
    reason: 'there is no thing of that name',
    message: 'Find of test.Service failed: there is no thing of that name',
  });
  const missing = { ...method('Find'), destination: 'test.Missing' };
  await t.rejects(bus.call(missing), { code: 'HF_DBUS', errorName: 'org.freedesktop.DBus.Error.ServiceUnknown' });
});

t.test('an invalid argument fails its own call and no other', async (t) => {
  const { server, bus } = await start(t);
  await FakeService.start(server.socketPath, name, () => []);
  const seen = follow(bus);
  await until(() => seen.renewed === 1);
  const wrong = [
    method('Two words'),
    method('Call', 's', []),
    method('Call', 's', ['a\0b']),
    method('Call', 's', [undefined]),
    method('Call', 'u', [-1]),
    method('Call', 'so', ['text', 'no/path']),
    method('Call', '(', ['text']),
    method('Call', 'v', ['no Variant']),
    { ...method('Call'), path: 'no/path' },
    { ...method('Call'), interface: 'nodots' },
    { ...method('Call'), destination: 'no name' },
  ];
  for (const call of wrong) {
    const other = bus.call(method('Call'));
    await t.rejects(bus.call(call), { code: 'HF_DBUS', errorName: 'org.freedesktop.DBus.Error.InvalidArgs' });
    await other;
  }
  t.equal(seen.renewed, 1, 'the connection is the same');
});

t.test('a hung service delays no other, and gets no more calls than it can handle', async (t) => {
  const { server, bus } = await start(t);
  const received: (() => void)[] = [];
  await FakeService.start(server.socketPath, name, async () => {
    await new Promise<void>((resolve) => received.push(resolve));
    return [];
  });
  await FakeService.start(server.socketPath, 'test.Healthy', () => ['s', 'well']);
  const late = { code: 'HF_DBUS', errorName: 'org.freedesktop.DBus.Error.NoReply' };
  const healthy = { ...method('Call'), destination: 'test.Healthy' };
  await bus.call(healthy);
  const calls = Array.from({ length: 20 }, () => t.rejects(bus.call(method('Call', '', [], 300)), late));
  t.same(await bus.call(healthy), ['well']);
  await Promise.all(calls);
  await until(() => received.length >= 8);
  t.equal(received.length, 8);
  await t.rejects(bus.call(method('Call', '', [], 50)), {
    ...late,
    message: 'Call of test.Service failed: no answer within 0.05 s, because it has not answered 8 earlier calls',
  });
  const next = bus.call(method('Call'));
  received[0]?.();
  await until(() => received.length === 9);
  received[8]?.();
  t.same(await next, [], 'the late answer was not taken for this one');
});

t.test('without a bus, calls fail at once, and work as soon as there is one', async (t) => {
  const server = new PrivateBus();
  const bus = new Bus({ socketPath: server.socketPath, pauseMs: 50 });
  t.teardown(async () => {
    bus.close();
    await server.remove();
  });
  const errorName = 'org.freedesktop.DBus.Error.NoServer';
  const missing = {
    code: 'HF_DBUS',
    errorName,
    message: /D-Bus is not available \(.*\/bus: ENOENT\): install and start dbus$/,
  };
  await t.rejects(bus.call(method('Call')), missing);
  await t.rejects(bus.call(method('Call')), missing);
  const seen = follow(bus);
  await t.rejects(bus.call(method('Call')), missing);
  await server.start();
  await until(() => seen.renewed === 1);
  await FakeService.start(server.socketPath, name, () => ['s', 'here']);
  t.same(await bus.call(method('Call')), ['here']);
});

t.test('a bus that is killed and restarted', async (t) => {
  const { server, bus } = await start(t);
  const seen = follow(bus);
  for (const round of [1, 2]) {
    let isCalled = false;
    const service = await FakeService.start(server.socketPath, name, ({ member }) => {
      isCalled = true;
      return member === 'Hang' ? null : [];
    });
    await bus.call(method('Call'));
    isCalled = false;
    const lost = {
      code: 'HF_DBUS',
      errorName: 'org.freedesktop.DBus.Error.Disconnected',
      reason: /^the connection to the bus was lost/,
    };
    // As many as the service may leave unanswered.
    const sent = Promise.all(Array.from({ length: 8 }, () => t.rejects(bus.call(method('Hang')), lost)));
    await until(() => isCalled);
    service.emit(path, 'test.Interface', 'Happened', ['u', round]);
    await until(() => seen.signals.length === round);
    await server.kill();
    await sent;
    const renewed = seen.renewed;
    const soon = t.rejects(bus.call(method('Call', '', [], 100)), {
      code: 'HF_DBUS',
      errorName: 'org.freedesktop.DBus.Error.Disconnected',
      reason: /^the bus is unreachable/,
    });
    await soon;
    const later = bus.call({
      ...method('ListNames'),
      destination: 'org.freedesktop.DBus',
      interface: 'org.freedesktop.DBus',
    });
    await server.start();
    t.match(await later, [['org.freedesktop.DBus']], 'this call has waited for the new bus');
    await until(() => seen.renewed > renewed);
  }
  t.same(seen.signals, [
    ['Happened', 1],
    ['Happened', 2],
  ]);
});

t.test('a hung bus', async (t) => {
  const { server, bus } = await start(t);
  await FakeService.start(server.socketPath, name, () => []);
  await bus.call(method('Call'));
  server.signal('SIGSTOP');
  await t.rejects(bus.call(method('Call', '', [], 100)), { code: 'HF_DBUS', reason: 'no answer within 0.1 s' });
  const newcomer = new Bus({ socketPath: server.socketPath, connectMs: 100 });
  t.teardown(() => newcomer.close());
  await t.rejects(newcomer.call(method('Call')), { code: 'HF_DBUS', reason: /no answer within 0.1 s/ });
  server.signal('SIGCONT');
  t.same(await bus.call(method('Call')), []);
});

t.test('a bus that refuses connections', async (t) => {
  const { server, bus } = await start(t, { limits: { max_completed_connections: 1 } });
  const service = await FakeService.start(server.socketPath, name, () => []);
  await t.rejects(bus.call(method('Call')), { code: 'HF_DBUS', reason: /The maximum number of active connections/ });
  service.stop();
  const seen = follow(bus);
  await until(() => seen.renewed === 1);
});

t.test('a service that restarts', async (t) => {
  const { server, bus } = await start(t);
  const seen = follow(bus);
  await until(() => seen.renewed === 1);
  const first = await FakeService.start(server.socketPath, name, () => {
    first.stop();
    return null;
  });
  await until(() => seen.renewed === 2);
  await t.rejects(bus.call(method('Call')), { code: 'HF_DBUS', errorName: 'org.freedesktop.DBus.Error.NoReply' });
  const second = await FakeService.start(server.socketPath, name, () => []);
  await until(() => seen.renewed === 3);
  second.emit(path, 'test.Interface', 'Happened', []);
  await until(() => seen.signals.length === 1);
});

t.test('only the service itself can send its signals', async (t) => {
  const { server, bus } = await start(t);
  const seen = follow(bus, { member: 'Happened' });
  let caller = '';
  const service = await FakeService.start(server.socketPath, name, ({ sender }) => {
    caller = sender;
    return [];
  });
  await bus.call(method('Call'));
  const stranger = await FakeService.start(server.socketPath, 'test.Stranger', () => []);
  stranger.emit(path, 'test.Interface', 'Happened', ['s', 'forged'], caller);
  stranger.emit(path, 'org.freedesktop.DBus', 'NameOwnerChanged', ['sss', name, '', 'test.Stranger'], caller);
  stranger.emit(path, 'test.Interface', 'Happened', ['s', 'x'.repeat(2_000_000)], caller);
  stranger.emit(`/${'x'.repeat(100_000)}`, 'test.Interface', 'Happened', ['s', 'forged'], caller);
  await bus.call({ ...method('Call'), destination: 'test.Stranger' });
  service.emit(path, 'test.Interface', 'Other', []);
  service.emit(path, 'test.Interface', 'Happened', ['s', 'true']);
  await until(() => seen.signals.length > 0);
  t.same(seen.signals, [['Happened', 'true']]);
});

t.test('an answer that is too long is an error', async (t) => {
  const { server, bus } = await start(t);
  await FakeService.start(server.socketPath, name, ({ body: [length] }) => ['s', 'x'.repeat(length)]);
  await t.rejects(bus.call(method('Call', 'u', [1_100_000])), { code: 'HF_DBUS', reason: /longer than 1048576 bytes/ });
  t.match(await bus.call(method('Call', 'u', [1_000_000])), [/^x+$/]);
});

t.test('a flood of signals leaves time for everything else', async (t) => {
  const { server, bus } = await start(t);
  const count = 500;
  let received = 0;
  let inThisTurn = 0;
  let most = 0;
  const busy = () => {
    const endMs = performance.now() + 1;
    while (performance.now() < endMs);
    received++;
    most = Math.max(most, ++inThisTurn);
  };
  const seen = follow(bus, { onSignal: busy });
  const service = await FakeService.start(server.socketPath, name, () => []);
  await until(() => seen.renewed > 0);
  for (let i = 0; i < count; i++) service.emit(path, 'test.Interface', 'Happened', ['u', i]);
  while (received < count) {
    await turn();
    inThisTurn = 0;
  }
  t.ok(most <= 5, `${most} signals of 1 ms each in one turn; the connection stops after 2 ms`);
});

t.test('a failing listener does not affect the others', async (t) => {
  const { server, bus } = await start(t);
  const warnings: Error[] = [];
  const keep = (warning: Error) => warnings.push(warning);
  process.on('warning', keep);
  t.teardown(() => process.off('warning', keep));
  const fail = () => {
    throw new Error('the listener has failed');
  };
  follow(bus, { onSignal: fail, onRenewed: fail });
  const seen = follow(bus);
  await until(() => seen.renewed === 1);
  const service = await FakeService.start(server.socketPath, name, () => []);
  await until(() => seen.renewed === 2);
  service.emit(path, 'test.Interface', 'Happened', []);
  await until(() => seen.signals.length === 1 && warnings.length >= 2);
  t.same(await bus.call(method('Call')), []);
});
