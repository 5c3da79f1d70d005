/**
 * Keeps tap from tracking promises. It must be imported before tap.
 *
 * tap tracks every promise, so that it can say which test an uncaught error comes from. A simulated cluster creates
 * millions of promises, and tracking them can take longer than the test itself. Without tracking, an uncaught error
 * ends the whole file, and nothing cleans up after it. So the tests that start processes keep it.
 */

import asyncHooks from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';

const hook: asyncHooks.AsyncHook = { enable: () => hook, disable: () => hook };
Object.assign(asyncHooks, { createHook: () => hook });
syncBuiltinESMExports();
