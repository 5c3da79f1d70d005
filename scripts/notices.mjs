// Collects the licence notices of the npm packages in a bundle. Their licences require that every copy carries them.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));

/** Returns the directories of the packages that have contributed code to these builds of esbuild. */
export function packagesIn(...metafiles) {
  const inputs = metafiles
    .flatMap(({ outputs }) => Object.values(outputs))
    .flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([, { bytesInOutput }]) => bytesInOutput > 0);
  const directories = inputs.flatMap(([path]) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []);
  return [...new Set(directories.map((directory) => resolve(directory)))];
}

function noticeOf(directory) {
  const { name, version } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  const files = readdirSync(directory).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file));
  if (files.length === 0) {
    throw new Error(
      `${name} ${version} is bundled, but has no licence file: replace it, or leave it out of the bundle`,
    );
  }
  const texts = files.sort().map((file) => readFileSync(join(directory, file), 'utf8').trim());
  return [`==== ${name} ${version} ====`, ...texts].join('\n\n');
}

/** Writes dist/licences/NAME.txt, which both the Debian and the npm package ship, and returns its text. */
export function writeNotices(name, directories, ...others) {
  const text = `${[...[...new Set(directories.map(noticeOf))].sort(), ...others.map((each) => each.trim())].join('\n\n')}\n`;
  mkdirSync(join(root, 'dist/licences'), { recursive: true });
  writeFileSync(join(root, 'dist/licences', `${name}.txt`), text);
  return text;
}
