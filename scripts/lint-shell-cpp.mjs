// `node scripts/lint-shell-cpp.mjs [--format] [DIRECTORY]` runs shellcheck, clang-format and clang-tidy on all shell and
// C++ files but those in lint-exempt.txt. --format only formats the C++. DIRECTORY is another repository, for tests.
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const { values, positionals } = parseArgs({ options: { format: { type: 'boolean' } }, allowPositionals: true });
const root = positionals[0] ?? dirname(dirname(fileURLToPath(import.meta.url)));
const read = (file) => readFileSync(join(root, file), 'utf8');

// Not `git ls-files`: an archive of the source has no repository.
const ignored = ['.git', ...read('.gitignore').split(/\/?\n/)];
const filesBelow = (folder) =>
  readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return ignored.includes(entry.name) ? [] : filesBelow(path);
    return entry.isFile() ? path : [];
  });

const all = filesBelow('.');
const exempt = read('scripts/lint-exempt.txt').match(/^[^#\n].*/gm) ?? [];
const files = all.filter((file) => !exempt.includes(file));
const cpp = files.filter((file) => /\.(cc|cpp|h|hpp)$/.test(file));
// A file that is only sourced has no shebang, and names its shell for shellcheck instead.
const shellMark = /^(#!.*\b(ba|da)?sh\b|(#.*\n)*# shellcheck .*shell=)/;
const shell = files.filter((file) => /\.(ba)?sh$/.test(file) || shellMark.test(read(file)));

/** What a file of the addon needs, as in binding.gyp and build-addon.mjs. */
const compilerFlags = [
  ...['-xc++', '-std=c++17', '-w', '-DNAPI_VERSION=9', '-DNAPI_DISABLE_CPP_EXCEPTIONS'],
  ...[
    dirname(createRequire(import.meta.url).resolve('node-addon-api')),
    ...[dirname(dirname(realpathSync(process.execPath))), '/usr', '/usr/local'].map((at) => join(at, 'include/node')),
  ].flatMap((folder) => ['-isystem', folder]),
];

/** Resolves with the complaint of the tool, or with null. */
function run(tool, options, paths, rest = []) {
  if (paths.length === 0) return null;
  return new Promise((resolve) => {
    execFile(tool, [...options, ...paths, ...rest], { cwd: root }, (error, out, err) => {
      if (error?.code === 'ENOENT') resolve(`${tool} is missing: run 'scripts/setup --tests'`);
      else resolve(error && `${tool} failed:\n${out}${err}`);
    });
  });
}

const checks = () => [
  ...exempt.flatMap((file) => (all.includes(file) ? [] : `${file} is gone: correct scripts/lint-exempt.txt`)),
  run('shellcheck', ['--external-sources', '--source-path=SCRIPTDIR', '--format=gcc'], shell),
  run('clang-format', ['--dry-run', '--Werror'], cpp),
  // Each header is checked by itself, because a filter for headers would also match the exempt ones.
  run('clang-tidy', ['--quiet'], cpp, ['--', ...compilerFlags]),
];
const problems = (await Promise.all(values.format ? [run('clang-format', ['-i'], cpp)] : checks())).filter(Boolean);
for (const problem of problems) console.error(`lint: ${problem.trimEnd()}`);
process.exitCode = problems.length === 0 ? 0 : 1;
