/** The part of `node:timers/promises` that the agent uses, for browsers. */

export function setTimeout<Value>(delayMs: number, value: Value): Promise<Value> {
  return new Promise((resolve) => globalThis.setTimeout(() => resolve(value), delayMs));
}

export function setImmediate(): Promise<void> {
  return setTimeout(0, undefined);
}
