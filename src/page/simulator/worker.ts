/** The thread in which the simulator runs, so that the page stays responsive. */

import * as z from 'zod';
import type { FromSimulator, ToSimulator } from './messages.js';
import { frameMs, SimulatorSession } from './session.js';

// Pages with a strict content security policy allow no eval.
z.config({ jitless: true });

/** The part of the worker's global scope that is used here. */
interface Scope {
  onmessage: ((event: { readonly data: ToSimulator }) => void) | null;
  postMessage(message: FromSimulator): void;
}
const scope = globalThis as unknown as Scope;

const session = new SimulatorSession((message) => scope.postMessage(message));
scope.onmessage = ({ data }) => session.receive(data);

async function live(): Promise<void> {
  for (;;) {
    const beganMs = performance.now();
    await session.turn();
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, frameMs - (performance.now() - beganMs))));
  }
}
void live();
