// Builds what the npm package consists of, except the addon. npm runs this before it packs a checkout, also one that it
// has cloned from a git address, and after it has installed the modules of one.
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

const isBuilt = existsSync(fileURLToPath(new URL('../dist/bundle/bin/holdfast.js', import.meta.url)));

function hasTools() {
  try {
    return createRequire(import.meta.url).resolve('esbuild') !== '';
  } catch {
    return false;
  }
}

if (hasTools()) {
  for (const script of ['bundle', 'answer-schemas', 'page', 'manuals']) await import(`./${script}.mjs`);
} else if (!isBuilt) {
  // For a global installation from git, many versions of npm forget the modules of the clone.
  const isGlobal = process.env.npm_config_global === 'true';
  const remedy = isGlobal
    ? 'run `npm pack ADDRESS`, and install the file that it makes'
    : 'run `npm install --include=dev`';
  console.error(`prepare: the programs cannot be built, because esbuild is not installed: ${remedy}`);
  process.exit(1);
}
