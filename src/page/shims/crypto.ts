/** The part of `node:crypto` that the agent uses, for browsers: SHA-256 (FIPS 180-4). A browser's own is asynchronous. */

const primes = Array.from({ length: 310 }, (_, at) => at + 2).filter((number, _, all) =>
  all.every((divisor) => divisor >= number || number % divisor !== 0),
);
const fractionOf = (root: number): number => ((root % 1) * 2 ** 32) | 0;
const initial = primes.slice(0, 8).map((prime) => fractionOf(Math.sqrt(prime)));
const constants = primes.map((prime) => fractionOf(Math.cbrt(prime)));
const turned = (word: number, by: number): number => (word >>> by) | (word << (32 - by));

function sha256(text: string): string {
  const bytes = new TextEncoder().encode(text);
  const padded = new Uint8Array(64 * Math.ceil((bytes.length + 9) / 64));
  padded.set(bytes);
  padded[bytes.length] = 0x80;
  const data = new DataView(padded.buffer);
  data.setBigUint64(padded.length - 8, BigInt(8 * bytes.length));
  let hash = initial;
  for (let offset = 0; offset < padded.length; offset += 64) hash = compressed(hash, data, offset);
  return hash.map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
}

function compressed(hash: readonly number[], data: DataView, offset: number): number[] {
  const words: number[] = [];
  const ago = (by: number): number => words[words.length - by] ?? 0;
  const mixed = (word: number, x: number, y: number, shift: number): number =>
    turned(word, x) ^ turned(word, y) ^ (word >>> shift);
  let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = hash;
  for (const [round, constant] of constants.entries()) {
    const word =
      round < 16
        ? data.getInt32(offset + 4 * round)
        : ago(16) + mixed(ago(15), 7, 18, 3) + ago(7) + mixed(ago(2), 17, 19, 10);
    words.push(word | 0);
    const first = h + (turned(e, 6) ^ turned(e, 11) ^ turned(e, 25)) + ((e & f) ^ (~e & g)) + constant + word;
    const second = (turned(a, 2) ^ turned(a, 13) ^ turned(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
    [h, g, f, e, d, c, b, a] = [g, f, e, (d + first) | 0, c, b, a, (first + second) | 0];
  }
  return [a, b, c, d, e, f, g, h].map((word, at) => (word + (hash[at] ?? 0)) | 0);
}

export function createHash(_algorithm: 'sha256') {
  return {
    update: (text: string) => ({
      digest: (encoding?: 'hex') => {
        const hex = sha256(text);
        return encoding === 'hex' ? hex : { readBigUInt64BE: () => BigInt(`0x${hex.slice(0, 16)}`) };
      },
    }),
  };
}
