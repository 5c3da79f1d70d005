/** The alert for resources whose DRBD replicas are not both current. */

import { textsOf } from '../core/problem.js';
import { list } from '../core/text.js';
import { oneLine } from '../resets/report.js';
import { type DrbdWarning, drbdStatus, drbdWarnings } from '../status/drbd.js';
import type { Alert, Knowledge } from './alerts.js';

/** A reboot and the resync after it usually take less than this. */
const degradedMs = 600_000;
/** A commit, or a connection after a boot, takes less than this. */
const downMs = 60_000;
const maxLines = 10;

export function drbdAlert({ node, decisions }: Knowledge, nowMs: () => number): Alert {
  const warnings = (): DrbdWarning[] => {
    const { cluster, log } = node;
    if (cluster === null) return [];
    // This runs every second, so it must not look at every resource.
    const sids = new Set([...cluster.peers.values()].flatMap(({ load }) => load?.drbd?.map(({ sid }) => sid) ?? []));
    const services = [...sids].flatMap((sid) => log.committed.services[sid] ?? []);
    return drbdWarnings(drbdStatus(log.committed, cluster, nowMs(), services));
  };
  return {
    event: 'drbd-degraded',
    node: null,
    isLocal: true,
    begin: (ageMs) => {
      const found = warnings();
      const patienceMs = found.some(({ isDown }) => isDown) ? downMs : degradedMs;
      if (ageMs < patienceMs || found.length === 0 || !decisions.isNotifier) return null;
      const resources = found.map(({ sid }) => sid);
      const more = textsOf(found).slice(0, maxLines).map(oneLine).join('\n');
      return { title: `DRBD is degraded for ${list(resources)}`, more, resources };
    },
    isOver: () => warnings().length === 0,
    end: () => ({ title: 'All DRBD replicas are current again', more: '' }),
  };
}
