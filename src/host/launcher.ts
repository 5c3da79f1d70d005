#!/usr/bin/env node
/**
 * The executables holdfast.js and holdfastd.js of the bundle. NAME.js runs NAME.main.js with the bytecode that
 * `scripts/bytecode.mjs` has stored in NAME.bytecode, because parsing would take longer than the rest of the start. V8
 * rejects the bytecode of another version of Node, or of other options, and then parses the source.
 */

import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setDefaultAutoSelectFamily } from 'node:net';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';

// Node.js 18 would try only the first address of a name, so a probe of `localhost` would fail on a server without IPv6.
setDefaultAutoSelectFamily(true);

const called = fileURLToPath(import.meta.url).replace(/\.js$/, '');
const program = process.argv[2] === 'status' && existsSync(`${called}-status.main.js`) ? `${called}-status` : called;
const filename = `${program}.main.js`;
// The bundle is ASCII, and this is the fastest decoding.
const source = readFileSync(filename, 'latin1');

/**
 * V8 compares only the length of the source, and an upgrade replaces the two files one after the other. So both begin
 * with a line that has the hash of the source.
 */
function storedBytecode(): { readonly cachedData?: Buffer } {
  const stamp = source.slice(0, source.indexOf('\n') + 1);
  try {
    const stored = readFileSync(`${program}.bytecode`);
    return stored.toString('latin1', 0, stamp.length) === stamp ? { cachedData: stored.subarray(stamp.length) } : {};
  } catch {
    return {};
  }
}

new Script(source, { filename, ...storedBytecode() }).runInThisContext()(createRequire(filename), filename);
