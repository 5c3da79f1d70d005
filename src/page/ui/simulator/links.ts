/** Links that carry a whole run in the page's address. */

/** The link shows the same screen as this page does now. */
export function linkTo(recording: string): string {
  const [screen] = location.hash.startsWith('#/') ? location.hash.split('?') : ['#/'];
  return new URL(`${screen}?run=${encodeURIComponent(recording)}`, location.href).href;
}

/** Returns the recording in the address, and removes it, because a reload must not discard what is done afterwards. */
export function takeLinkedRun(): string | null {
  const { hash } = location;
  // Links of earlier releases are `#run=…`.
  const [, screen = '#/', query = hash.slice(1)] = /^(#\/[^?]*)\?(.*)$/.exec(hash) ?? [];
  const recording = new URLSearchParams(query).get('run');
  if (recording !== null) history.replaceState(null, '', screen);
  return recording;
}
