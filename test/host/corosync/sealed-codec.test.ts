/** Messages that agents encrypt themselves. test/cli/secrets.slow.test.ts has whole clusters. */

import t from 'tap';
import type { Message } from '../../../src/core/protocol/messages.js';
import { SealedCodec } from '../../../src/host/corosync/sealed-codec.js';
import { type Decoded, Decoder, encode, type MessageDecoder } from '../../../src/wire/codec.js';
import { add } from '../../fixtures/core/add-resource.js';

const password = 'Zq8vLw3xT1';
const hello: Message = { type: 'commit', epoch: 1, commitIndex: 1 };
const request: Message = { type: 'request', requestId: 'r', command: add('ocf:db', { parameters: { x: password } }) };
const read = (message: Message): Decoded => ({ type: 'message', message });

function newAgent(isSealing = true) {
  const codec = new SealedCodec(() => isSealing);
  return {
    codec,
    decoder: codec.newDecoder(),
    send: (message: Message, bytes = 65_536) => codec.encode(message, 1, bytes),
  };
}

function deliver(parts: readonly Uint8Array[], from: string, to: { decoder: MessageDecoder }): Decoded | undefined {
  return parts.map((part) => to.decoder.decode(from, part)).at(-1);
}

t.test('the sender and those that it has heard can read a sealed message, and nobody else', async (t) => {
  const [a, b, stranger] = [newAgent(), newAgent(), newAgent()];
  deliver(b.send(hello), 'b', a);
  for (const bytes of [65_536, 50]) {
    const parts = a.send(request, bytes);
    t.notMatch(Buffer.concat(parts).toString('latin1'), /Zq8v|ocf:db/);
    t.strictSame(deliver(parts, 'a', a), read(request));
    t.strictSame(deliver(parts, 'a', b), read(request));
    t.strictSame(deliver(parts, 'a', stranger), { type: 'incomplete' });
  }
  t.notSame(a.send(request), a.send(request), 'each message has a key of its own');
});

t.test('a message that an agent cannot read still tells it the key of its sender', async (t) => {
  const [a, b] = [newAgent(), newAgent()];
  deliver(a.send(request), 'a', b);
  t.strictSame(deliver(b.send(request), 'b', a), read(request));
});

t.test('an agent that has left gets no more secrets', async (t) => {
  const [a, b, c] = [newAgent(), newAgent(), newAgent()];
  deliver(b.send(hello), 'b', a);
  deliver(c.send(hello), 'c', a);
  a.decoder.forget('b');
  t.strictSame(deliver(a.send(request), 'a', b), { type: 'incomplete' });
  t.strictSame(deliver(a.send(request), 'a', c), read(request));
  a.codec.newDecoder();
  t.strictSame(deliver(a.send(request), 'a', c), { type: 'incomplete' }, 'after a reconnect');
});

t.test('a message that is not sealed is plain JSON, which needs no key', async (t) => {
  const old = { decoder: new Decoder() };
  t.strictSame(deliver(newAgent(false).send(request), 'a', old), read(request));
  t.strictSame(deliver(encode(request, 1, 65_536), 'old', newAgent()), read(request));
  t.strictSame(deliver(newAgent().send(hello), 'a', old), read(hello), 'harmless messages stay readable');
});

t.test('a damaged or cut message never throws, and is never read as another one', async (t) => {
  const [a, b] = [newAgent(), newAgent()];
  deliver(b.send(hello), 'b', a);
  const [whole = new Uint8Array()] = a.send(request);
  const outcomes = new Set<string>();
  for (const at of whole.keys()) {
    for (const damaged of [whole.map((byte, i) => (i === at ? byte ^ 1 : byte)), whole.subarray(0, at)]) {
      const decoded = b.decoder.decode('a', damaged);
      outcomes.add(decoded.type === 'message' ? JSON.stringify(decoded.message) : decoded.type);
    }
  }
  // The slots of other recipients do not matter.
  const intact = deliver([whole], 'a', b);
  t.strictSame(intact, read(request));
  t.strictSame(
    outcomes,
    new Set(['refused', 'incomplete', JSON.stringify(intact?.type === 'message' && intact.message)]),
  );
});
