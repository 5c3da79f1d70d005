// `node scripts/manuals.mjs [VERSION]` makes the manual pages for man(1): dist/man/NAME.SECTION, from src/man.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Marked } from 'marked';
import markedMan from 'marked-man';

const path = (name) => fileURLToPath(new URL(`../${name}`, import.meta.url));
const version = process.argv[2] ?? JSON.parse(readFileSync(path('package.json'), 'utf8')).version;

/** marked-man gives every list bullets, but the pages refer to their steps by number. */
function list(body, ordered, start) {
  let [number, depth] = [start, 0];
  const numbered = body.replace(/^\.(RS|RE|IP \\\(bu 2$)/gm, (request, name) => {
    depth += { RS: 1, RE: -1 }[name] ?? 0;
    return ordered && depth === 0 && name.startsWith('IP') ? `.IP ${number++}. 3` : request;
  });
  return markedMan.renderer.list(numbered);
}

/** marked-man indents a list or a block within an item less than the text of that item. */
function listitem(text) {
  return markedMan.renderer.listitem(text.replace(/^\.RS (\d)$/gm, (_, width) => `.RS ${Number(width) + 3}`));
}

rmSync(path('dist/man'), { recursive: true, force: true });
mkdirSync(path('dist/man'), { recursive: true });
for (const file of readdirSync(path('src/man'))) {
  const [, name, section] = /^(.+)\.(\d)\.md$/.exec(file);
  // The first line is the title of the page on a forge, and the comments are for the formatter.
  const text = readFileSync(path(`src/man/${file}`), 'utf8')
    .replace(/^# .*\n/, '')
    .replace(/^<!--.*-->\n/gm, '');
  const page = new Marked(markedMan, {
    name,
    section,
    manVersion: version,
    breaks: false,
    renderer: { list, listitem },
  }).parse(text);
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
