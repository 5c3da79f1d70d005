/** Builds the last release, and records its commands, routes, fields and metrics for test/api/surface.test.ts. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { run } from '../host.js';
import { checkOut, lastRelease, releases } from './releases.js';
import { surfaceFile, surfaceOf } from './surface.js';

const cwd = await checkOut(releases[lastRelease].commit);
await run('npm', ['run', 'build'], { cwd, name: 'the build of the programs' });
mkdirSync(dirname(surfaceFile), { recursive: true });
writeFileSync(surfaceFile, await surfaceOf(cwd));
rmSync(cwd, { recursive: true });
console.log(`wrote ${surfaceFile}`);
