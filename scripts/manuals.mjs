// `node scripts/manuals.mjs [VERSION]` makes the manual pages for man(1): dist/man/NAME.SECTION, from src/man.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Marked } from 'marked';
import markedMan from 'marked-man';

const path = (name) => fileURLToPath(new URL(`../${name}`, import.meta.url));
const version = process.argv[2] ?? JSON.parse(readFileSync(path('package.json'), 'utf8')).version;

rmSync(path('dist/man'), { recursive: true, force: true });
mkdirSync(path('dist/man'), { recursive: true });
for (const file of readdirSync(path('src/man'))) {
  const [, name, section] = /^(.+)\.(\d)\.md$/.exec(file);
  // The first line is the title of the page on a forge.
  const text = readFileSync(path(`src/man/${file}`), 'utf8').replace(/^# .*\n/, '');
  const page = new Marked(markedMan, { name, section, manVersion: version, breaks: false }).parse(text);
  // Without `.ad l` the columns of tables would have wide gaps between words, and without `.nh` commands would be hyphenated.
  // marked-man leaves the HTML entities in code spans.
  writeFileSync(
    path(`dist/man/${name}.${section}`),
    page
      .replace(/^\.TH .*\n/, '$&.ad l\n.nh\n')
      .replaceAll('&quot;', '"')
      .replaceAll('&#39;', "'"),
  );
}
writeFileSync(path('dist/man/ha-manager.8'), '.so man8/holdfast.8\n');
