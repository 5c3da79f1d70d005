/**
 * Marks the situations that a test campaign has to reach. The fuzzer also injects faults right after them. A mark decides
 * nothing, and outside the simulator nobody listens.
 */

export const marks = {
  'view-begun': 'a leader begins a view',
} as const;

export type Mark = keyof typeof marks;

export function isMark(name: string): name is Mark {
  return Object.hasOwn(marks, name);
}

let listener: ((name: Mark) => void) | null = null;

/** Says that the situation has come about. */
export function sometimes(name: Mark): void {
  listener?.(name);
}

/** There is one listener for all nodes of the process; null: none. */
export function listenToMarks(next: typeof listener): void {
  listener = next;
}
