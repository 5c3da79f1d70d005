// Bundles each program into one file, minified and without zod's languages. holdfastd then needs 14 MB less memory.
// The bundles are as deep in the checkout as dist/src/*, so that their relative paths to the package are the same.
import { resolve } from 'node:path';
import { build } from 'esbuild';
import { packagesIn, writeNotices } from './notices.mjs';

const { metafile } = await build({
  entryPoints: [
    'src/daemon/holdfastd.ts',
    'src/cli/holdfast.ts',
    'src/cli/simulate/fuzz-worker.ts', // a worker thread of holdfast
    'src/proxmox/files/file-server.ts', // a child of holdfastd on Proxmox VE hosts
  ],
  entryNames: '[name]',
  outdir: 'dist/bundle/bin',
  bundle: true,
  metafile: true,
  platform: 'node',
  format: 'esm',
  target: 'node20',
  logLevel: 'warning',
  minifyWhitespace: true,
  minifySyntax: true,
  // pino is a CommonJS module and loads Node's modules with require.
  banner: {
    js: "import { createRequire as createRequireOfBundle } from 'node:module';\nconst require = createRequireOfBundle(import.meta.url);",
  },
});
// The addon is compiled with the headers of node-addon-api.
writeNotices('programs', [...packagesIn(metafile), resolve('node_modules/node-addon-api')]);
