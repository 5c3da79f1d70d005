/** The version of this package, and the header in which the agent announces it. */

import { readFileSync } from 'node:fs';

export const versionHeader = 'holdfast-version';

const manifest: unknown = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'));

/** Read once at startup: an upgrade replaces the manifest while the old agent is still running. */
export const packageVersion = String(
  typeof manifest === 'object' && manifest !== null && Reflect.get(manifest, 'version'),
);

/** What `--version` prints. */
export const versionText = `${packageVersion}\nNode.js ${process.versions.node}`;
