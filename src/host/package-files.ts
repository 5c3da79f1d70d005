/** Finds the files of this package. This file is as deep in `dist/` as the bundles are, so one relative path serves both. */

import { fileURLToPath } from 'node:url';

export function packageFile(path: string): string {
  return fileURLToPath(new URL(`../../../${path}`, import.meta.url));
}
