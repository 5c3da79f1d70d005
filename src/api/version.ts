/** The version of this package, and the header in which the agent announces it. */

import { readFileSync } from 'node:fs';

/** Agents of version 0.1.0 do not send it. */
export const versionHeader = 'holdfast-version';

const manifest: unknown = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'));

/** Read once at startup: an upgrade replaces the manifest while the old agent is still running. */
export const packageVersion = String(
  typeof manifest === 'object' && manifest !== null && Reflect.get(manifest, 'version'),
);
