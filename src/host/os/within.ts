/** Resolves with undefined if `result` is late. */
export function within<T>(limitMs: number, result: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    // If the event loop was blocked, the timer fires before input is read. One more turn reads it.
    const timer = setTimeout(() => setImmediate(resolve, undefined), limitMs);
    result.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}
