/** The versions of the protocol between agents, which covers their messages, the log and its stored form (§7). */

/** The newest version that this agent speaks. It reads all earlier ones. */
export const protocolVersion = 6;

/**
 * Agents of earlier versions cannot read the command that records the cluster version. Below this one, the version of a
 * log follows from what it contains.
 */
export const firstRecordedVersion = 3;

/** The first release of each version. */
const releases: Readonly<Record<number, string>> = {
  1: '0.1.0 (commit 380e5c8)',
  2: '0.1.0 (commit 69f8d10b)',
  3: '0.2.0',
  4: '0.3.0',
  5: '0.4.0',
  6: '0.5.0',
};

/** Names the oldest Holdfast that speaks this version. */
export function releaseOf(version: number): string {
  const release = releases[version];
  return release === undefined ? `a release with protocol version ${version}` : `Holdfast ${release}`;
}
