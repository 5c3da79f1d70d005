// Builds the page twice: as one file that needs no server, dist/holdfast-simulator.html, and as a Cockpit package,
// dist/cockpit.
import { createHash } from 'node:crypto';
import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { packagesIn, writeNotices } from './notices.mjs';

const file = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url));

const metafiles = [];

async function bundle(entry, options) {
  const { outputFiles, metafile } = await build({
    entryPoints: [file(entry)],
    bundle: true,
    write: false,
    metafile: true,
    minify: true,
    format: 'iife',
    target: 'es2022',
    logLevel: 'warning',
    legalComments: 'none',
    ...options,
  });
  metafiles.push(metafile);
  return outputFiles;
}

/** An alias can replace only a package, and not a file. */
const withoutOpenApi = {
  name: 'without-openapi',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^\.\/openapi\.js$/ }, () => ({ path: file('src/page/shims/openapi.ts') })),
};

const [worker] = await bundle('src/page/simulator/worker.ts', {
  plugins: [withoutOpenApi],
  alias: {
    'node:crypto': file('src/page/shims/crypto.ts'),
    'node:util': file('src/page/shims/util.ts'),
    'node:timers/promises': file('src/page/shims/timers.ts'),
  },
});

/** Of the files that PatternFly's base style names, the page needs only the three upright fonts. */
const onlyFonts = {
  name: 'only-fonts',
  setup: ({ onResolve }) =>
    onResolve({ filter: /\/assets\// }, ({ path }) =>
      path.endsWith('VF.woff2') ? undefined : { path: 'data:,', external: true },
    ),
};

/** PatternFly's components import the style of variants that the page never shows, and a browser would parse it. */
const withoutUnusedStyles = {
  name: 'without-unused-styles',
  setup: ({ onLoad }) =>
    onLoad(
      { filter: /\/(table-(grid|tree-view|scrollable)|drawer|masthead|inline-edit|popover|label-group)\.css$/ },
      () => ({
        contents: '',
        loader: 'css',
      }),
    ),
};

/** @param fonts esbuild's loader for them */
function bundlePage(entry, fonts) {
  return bundle(entry, {
    jsx: 'automatic',
    outfile: file('dist/cockpit/app.js'),
    assetNames: '[name]',
    loader: { '.woff2': fonts },
    plugins: [onlyFonts, withoutUnusedStyles],
    define: { 'process.env.NODE_ENV': '"production"' },
  });
}

const single = await bundlePage('src/page/ui/main.tsx', 'dataurl');
const [script, style] = ['.js', '.css'].map((ending) => single.find(({ path }) => path.endsWith(ending)).text);

// A script in a page ends at the first `</script`.
const [code, workerCode] = [script, worker.text].map((text) => text.replaceAll('</script', '<\\/script'));
// Only this script and this style are allowed, so nothing that gets into the page can run there.
const hash = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;
const policy = [
  "default-src 'none'",
  `script-src ${hash(code)}`,
  `style-src ${hash(style)}`,
  'worker-src blob:',
  "connect-src 'self'",
  'img-src data:',
  'font-src data:',
  "base-uri 'none'",
  "form-action 'none'",
].join('; ');
// The file is often passed on alone, so it carries its own notices.
const notices = writeNotices(
  'page',
  packagesIn(...metafiles),
  await readFile(file('src/page/notices.txt'), 'utf8'),
).replaceAll('--', '- -');
const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="content-security-policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Holdfast</title>
<link rel="icon" href="data:,">
<style>${style}</style>
<div id="app"></div>
<script type="text/plain" id="simulator">${workerCode}</script>
<script>${code}</script>
</html>
<!--
${notices}-->
`;
await mkdir(file('dist'), { recursive: true });
await writeFile(file('dist/holdfast-simulator.html'), page);
console.log(`dist/holdfast-simulator.html: ${Math.round(Buffer.byteLength(page) / 1_000)} kB`);

// Cockpit allows no inline script, style or font.
await rm(file('dist/cockpit'), { recursive: true, force: true });
await mkdir(file('dist/cockpit'), { recursive: true });
for (const { path, contents } of await bundlePage('src/page/ui/cockpit/main.tsx', 'file'))
  await writeFile(path, contents);
for (const name of ['index.html', 'manifest.json'])
  await copyFile(file(`src/page/ui/cockpit/${name}`), file(`dist/cockpit/${name}`));
