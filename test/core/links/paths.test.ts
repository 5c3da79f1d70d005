import t from 'tap';
import { lostHere, noteArrival, type Paths, probeBytes } from '../../../src/core/links/paths.js';

/** Pulses of node 2, whose NIC has the MTU `largest`. `passes` says which probes arrive. */
function sender(largest: number | undefined, link = 0) {
  const paths: Paths = new Map();
  let number = 0;
  const send = (count: number, passes: (bytes: number, number: number) => boolean, more: object = {}): void => {
    for (let i = 0; i < count; i++) {
      const probe = probeBytes({ number: ++number, ...more }, largest ?? 0);
      const probes = probe !== null && passes(probe, number) ? [probe] : [];
      const gossip = largest === undefined ? {} : { largest };
      noteArrival(paths, 2, { incarnation: 'a', number, arrival: { link, probes }, ...gossip, ...more });
    }
  };
  return { send, lost: () => lostHere(paths, [2, 3]) };
}

t.test('large packets that are lost are noticed within 16 pulses, with the size that passes', async (t) => {
  const { send, lost } = sender(9_000);
  send(40, () => true);
  t.strictSame(lost(), []);
  send(12, (bytes) => bytes <= 1_400);
  t.strictSame(lost(), [], 'three probes may be lost by chance');
  send(8, (bytes) => bytes <= 1_400);
  t.match(lost(), [{ nodeId: 2, link: 0, bytes: 9_000 }]);
  send(30, (bytes) => bytes <= 1_400);
  t.strictSame(lost(), [{ nodeId: 2, link: 0, bytes: 9_000, passes: 1_400 }]);
  send(4, () => true);
  t.strictSame(lost(), [], 'one that arrives is enough');
});

t.test('an agent that has just started finds it, too, and a link where no size passes', async (t) => {
  const { send, lost } = sender(1_500, 1);
  send(15, () => false);
  t.strictSame(lost(), []);
  send(1, () => false);
  t.strictSame(lost(), [{ nodeId: 2, link: 1, bytes: 1_500, passes: 0 }]);
});

t.test('pulses that are missing say nothing about sizes', async (t) => {
  const { send, lost } = sender(9_000);
  send(16, () => true);
  // Nothing arrives for a minute, and then everything.
  send(3, () => false);
  t.strictSame(lost(), []);
});

t.test('an agent that sends no probes misses none, even in place of one that did', async (t) => {
  const old = sender(undefined);
  old.send(100, () => false);
  t.strictSame(old.lost(), []);
  const { send, lost } = sender(9_000);
  send(40, () => false);
  t.equal(lost().length, 1);
  send(1, () => false, { largest: undefined });
  t.strictSame(lost(), []);
});

t.test('a NIC whose MTU has changed is assessed again', async (t) => {
  const { send, lost } = sender(9_000);
  send(40, () => false);
  send(10, () => false, { largest: 1_500 });
  t.strictSame(lost(), []);
});

t.test('every fourth pulse follows a probe of the largest size, and the usual smaller ones come in turn', async (t) => {
  const sizes = (largest: number) => Array.from({ length: 16 }, (_, i) => probeBytes({ number: i + 1 }, largest));
  t.strictSame(sizes(9_000).filter((bytes) => bytes === 9_000).length, 4);
  t.strictSame([...new Set(sizes(9_000))], [null, 1_500, 9_000, 1_400, 1_280]);
  t.strictSame([...new Set(sizes(1_500))], [null, 1_400, 1_500, 1_280]);
  t.strictSame([...new Set(sizes(1_280))], [null, 1_280]);
});

t.test('an idle node sends a seventh of the probes, and their loss is still noticed', async (t) => {
  const { send, lost } = sender(9_000);
  const idle = { currentSeq: 1 };
  const sent: number[] = [];
  send(280, (bytes) => sent.push(bytes) > 0, idle);
  t.equal(sent.length, 20);
  t.strictSame(lost(), [], 'the probes that it has left out are not missed');
  send(200, (bytes) => bytes <= 1_400, idle);
  t.strictSame(lost(), [{ nodeId: 2, link: 0, bytes: 9_000, passes: 1_400 }]);
});

t.test('nor are probes missed whose sender leaves out just the largest ones', async (t) => {
  const { send, lost } = sender(9_000);
  for (let number = 1; number <= 200; number++) {
    send(1, () => true, number % 4 === 0 ? { currentSeq: 1 } : {});
    if (lost().length > 0) t.fail(`at pulse ${number}`);
  }
  t.strictSame(lost(), []);
});
