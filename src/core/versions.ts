/** The versions of the protocol between agents, which covers their messages, the log and its stored form (§7). */

/** The newest version that this agent speaks. It reads the logs of all earlier ones. */
export const protocolVersion = 7;

/**
 * The oldest version whose agents can share a cluster with this one. A leader raises an older log to it before anything is
 * decided, so only the code that replays a log has to know the versions below.
 */
export const oldestVersion = 6;

/** The first release of each version. */
const releases: Readonly<Record<number, string>> = {
  6: '0.5.0',
  7: '0.6.0',
};

/** Names the oldest Holdfast that speaks this version. */
export function releaseOf(version: number): string {
  const release = releases[version];
  return release === undefined ? `a release with protocol version ${version}` : `Holdfast ${release}`;
}
