#!/usr/bin/env node
/**
 * The executable in the bundle. It runs the bundle of `holdfast.ts` with the bytecode that `scripts/bytecode.mjs` has
 * stored, because parsing it would take longer than most commands do. V8 rejects the bytecode of another version of
 * Node, and then parses the source.
 */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { Script } from 'node:vm';
import { packageFile } from '../host/package-files.js';

const filename = packageFile('dist/bundle/bin/commands.js');
// The bundle is ASCII, and this is the fastest decoding.
const source = readFileSync(filename, 'latin1');

/**
 * V8 compares only the length of the source, and an upgrade replaces the two files one after the other. So both begin
 * with a line that has the hash of the source.
 */
function storedBytecode(): { readonly cachedData?: Buffer } {
  const stamp = source.slice(0, source.indexOf('\n') + 1);
  try {
    const stored = readFileSync(packageFile('dist/bundle/bin/commands.bytecode'));
    return stored.toString('latin1', 0, stamp.length) === stamp ? { cachedData: stored.subarray(stamp.length) } : {};
  } catch {
    return {};
  }
}

new Script(source, { filename, ...storedBytecode() }).runInThisContext()(createRequire(filename), filename);
