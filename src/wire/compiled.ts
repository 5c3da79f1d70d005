/** Speeds up the schemas of what every node receives from every other one each second. */

import * as z from 'zod';

/** Compiling takes time and memory, so it waits for the first use. */
export function compiled<Schema extends z.ZodType>(schema: Schema): () => Schema {
  let fast: Schema | undefined;
  return () => {
    fast ??= z.compile(schema);
    return fast;
  };
}
