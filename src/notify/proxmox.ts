/** The alert about a Proxmox VE cluster whose guests are not protected as its configuration says. */

import type { Clock } from '../ports/clock.js';
import { type ProxmoxStatus, proxmoxWarnings } from '../status/proxmox.js';
import type { Alert, Knowledge } from './alerts.js';

/** A switchover takes less, and so does the loss of a node, which has its own alert. */
const patienceMs = 180_000;
/** The status compares every guest with its configuration. */
const refreshMs = 10_000;

export function proxmoxAlert(
  status: () => ProxmoxStatus,
  decisions: Knowledge['decisions'],
  clock: Pick<Clock, 'bootMs'>,
): Alert {
  let known = { atMs: Number.NEGATIVE_INFINITY, texts: [] as readonly string[] };
  const problems = (): readonly string[] => {
    if (clock.bootMs() - known.atMs < refreshMs) return known.texts;
    const texts = proxmoxWarnings(status()).flatMap(({ level, text }) => (level === 'problem' ? [text] : []));
    known = { atMs: clock.bootMs(), texts };
    return texts;
  };
  return {
    event: 'proxmox-problem',
    node: null,
    isLocal: true,
    begin: (ageMs) => {
      if (ageMs < patienceMs || !decisions.isNotifier) return null;
      return { title: 'Guests of Proxmox VE may be unprotected', more: problems().join('\n') };
    },
    isOver: () => problems().length === 0,
    end: () => ({ title: 'The problem with Proxmox VE is solved', more: '' }),
  };
}
