// Bundles each program into one file, minified and without the unused parts of zod, which saves memory in holdfastd.
// The bundles are as deep in the checkout as dist/src/*, so that their relative paths to the package are the same.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { build } from 'esbuild';
import { packagesIn, writeNotices } from './notices.mjs';

const outdir = 'dist/bundle/bin';

/** esbuild keeps all of zod, with its 60 languages, if a single file imports its `z` by name. */
const zodAsNamespace = {
  name: 'zod-as-namespace',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace("import { z } from 'zod'", "import * as z from 'zod'"),
      loader: 'ts',
    })),
};

/** Commander needs this module only for subcommands in other executables, and it takes long to load. */
const commanderWithoutChildren = {
  name: 'commander-without-children',
  setup: ({ onLoad }) =>
    onLoad({ filter: /commander\/lib\/command\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace("require('node:child_process')", 'null'),
    })),
};

const prologue = "'use strict';const bundleUrl=require('node:url').pathToFileURL(__filename).href;";
const options = {
  outdir,
  bundle: true,
  metafile: true,
  platform: 'node',
  // An ES module loads all of Node's modules that it names at once, with everything that they export. Under Node 24,
  // that includes an HTTP client for which `node:http` alone needs 60 ms.
  format: 'cjs',
  define: { 'import.meta.url': 'bundleUrl' },
  banner: { js: prologue },
  // A script that the launcher runs has `require`, but no `import()`.
  supported: { 'dynamic-import': false },
  target: 'node18',
  logLevel: 'warning',
  minifyWhitespace: true,
  minifySyntax: true,
  plugins: [zodAsNamespace, commanderWithoutChildren],
};

mkdirSync(outdir, { recursive: true });
writeFileSync(`${outdir}/package.json`, '{ "type": "commonjs" }\n');
const programs = await build({
  ...options,
  entryPoints: {
    holdfastd: 'src/host/launcher.ts',
    holdfast: 'src/host/launcher.ts',
    'fuzz-worker': 'src/cli/simulate/fuzz-worker.ts', // a worker thread of holdfast
    worker: 'src/daemon/worker/main.ts', // a child of holdfastd that works on requests
    'file-server': 'src/proxmox/files/file-server.ts', // a child of holdfastd on Proxmox VE hosts
  },
});

// The launcher calls each of these as a function.
const launched = await build({
  ...options,
  entryPoints: {
    'holdfast.main': 'src/cli/holdfast.ts',
    'holdfast-status.main': 'src/cli/holdfast-status.ts',
    'holdfastd.main': 'src/daemon/holdfastd.ts',
  },
  banner: { js: `(function(require,__filename){${prologue}` },
  footer: { js: '})' },
  write: false,
});
// esbuild escapes other characters than ASCII in strings, but not in regular expressions.
const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
for (const { path, text } of launched.outputFiles) {
  const source = text.replace(/[\u0080-\uffff]/g, escaped);
  writeFileSync(path, `// ${createHash('sha256').update(source).digest('hex')}\n${source}`);
}
execFileSync(process.execPath, ['scripts/bytecode.mjs', outdir, 'src/package/holdfast.service']);

// The addon is compiled with the headers of node-addon-api.
writeNotices('programs', [...packagesIn(programs.metafile, launched.metafile), resolve('node_modules/node-addon-api')]);
