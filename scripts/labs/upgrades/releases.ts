/** The releases from which clusters are upgraded, each built from its own commit with its own dependencies. */

import { cpSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../command.js';
import { alone, ownTemporaryDirectory, run } from '../host.js';
import { cacheDirectory, cached, type Say } from '../images.js';

export interface Release {
  readonly commit: string;
  /** The version of the protocol that its agents speak. */
  readonly protocol: number;
}

export const releases = {
  '380e5c8': { commit: '380e5c83a87df4b546df873b22a3d8bccbe3f8c5', protocol: 1 },
  '69f8d10b': { commit: '69f8d10bdc203e86805a49060e5fb431e58bc831', protocol: 2 },
  ed1af5eb: { commit: 'ed1af5eb9fe4ce3dafe0819febf468ac4b596e62', protocol: 3 },
  '75c6278a': { commit: '75c6278a9ab22bb8110cd3a39815f626e940f994', protocol: 4 },
  '51e8bbae': { commit: '51e8bbae03bb02b2915b27e3bcbe64e672ebbfbd', protocol: 5 },
  '19e090eb': { commit: '19e090ebb46194b79d8aa147830cdd37363ed675', protocol: 6 },
} as const satisfies Readonly<Record<string, Release>>;

export type ReleaseName = keyof typeof releases;

export const lastRelease: ReleaseName = '19e090eb';

/** Returns a directory that `scripts/lab install` accepts. */
export function buildOf(name: ReleaseName, say: Say): Promise<string> {
  const { commit } = releases[name];
  mkdirSync(cacheDirectory, { recursive: true });
  const ingredients = [commit, process.arch];
  return alone(cacheDirectory, say, () => cached(say, `release-${name}`, ingredients, (to) => build(commit, to)));
}

/** Returns a temporary directory with the source of the commit and its modules. */
export async function checkOut(commit: string): Promise<string> {
  const cwd = ownTemporaryDirectory('holdfast-release-');
  const archive = join(cwd, 'source.tar');
  await run('git', ['archive', '--output', archive, commit], { cwd: root }).catch(({ message }: Error) => {
    throw new Error(`commit ${commit} cannot be read (${message}): run this in a clone with the whole history`);
  });
  await run('tar', ['-xf', archive], { cwd });
  await run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd });
  return cwd;
}

async function build(commit: string, to: string): Promise<void> {
  const cwd = await checkOut(commit);
  await run(process.execPath, ['scripts/build-addon.mjs'], { cwd, name: 'the build of the addon' });
  await run('npm', ['run', 'build'], { cwd, name: 'the build of the programs' });
  const native = readdirSync(join(cwd, 'build/Release')).filter((file) => file.startsWith('holdfast'));
  for (const path of ['package.json', 'dist/bundle/bin', ...native.map((file) => `build/Release/${file}`)]) {
    cpSync(join(cwd, path), join(to, path), { recursive: true });
  }
  rmSync(cwd, { recursive: true });
}
