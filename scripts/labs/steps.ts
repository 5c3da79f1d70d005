/** Prints each step of a lab with its result and its time. */

let output: NodeJS.WritableStream = process.stdout;

export const print = (line: string) => output.write(`${line}\n`);

/** For a lab that needs standard output for JSON. */
export function printTo(stream: NodeJS.WritableStream): void {
  output = stream;
}

/** Does a part of a scenario and prints one line about it. Rejects if `work` does. */
export async function step<T>(sentence: string, work: () => Promise<T>): Promise<T> {
  const startedMs = performance.now();
  const tell = (verdict: string) => {
    const tookS = (performance.now() - startedMs) / 1_000;
    print(`${verdict} ${tookS.toFixed(1).padStart(6)} s  ${sentence}`);
  };
  try {
    const result = await work();
    tell('ok    ');
    return result;
  } catch (error) {
    tell('FAILED');
    throw error;
  }
}

export type Step = typeof step;
