/**
 * Keeps tap from following every promise with an async hook, which takes half the CPU time of a simulation. tap needs the
 * hook only to find the test of an uncaught error, and together.ts does that instead. Import this before tap.
 */

import asyncHooks, { type AsyncHook } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';

const inert: AsyncHook = { enable: () => inert, disable: () => inert };
asyncHooks.createHook = () => inert;
syncBuiltinESMExports();
