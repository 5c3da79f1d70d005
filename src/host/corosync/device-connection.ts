/**
 * Watches the connection of corosync-qdevice to its server, which is the only trace that a pause leaves in a VM
 * (core/log/quorum-hold.ts). Corosync shows just the vote, and that may be back before anyone has missed it.
 */

import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Cluster, ClusterEvent } from '../../ports/cluster.js';
import { pollEvery } from '../os/polling.js';

export interface DeviceConnectionOptions {
  readonly log: { warn(detail: object, text: string): void };
  /** Only tests set these. */
  readonly socketPath?: string;
  readonly pollMs?: number;
  readonly limitMs?: number;
}

/** Adds the event `device-connection` to a cluster port, for as long as corosync.conf has a quorum device. */
export function withDeviceConnection(cluster: Cluster, options: DeviceConnectionOptions): Cluster {
  const { log, socketPath = '/run/corosync-qdevice/corosync-qdevice.sock', pollMs = 1_000, limitMs = 5_000 } = options;
  let endPolling: (() => void) | undefined;
  let isAsking = false;
  let isVoting = false;
  let hasWarned = false;
  let reported: string | null | undefined;

  function warnOnce(error: unknown): null {
    // Without a vote, corosync-qdevice is probably not running, and the status says so.
    if (isVoting && !hasWarned) {
      const text = `corosync-qdevice does not answer at ${socketPath}, so this VM cannot rule out a pause and will not continue alone: restart corosync-qdevice with its default socket`;
      log.warn({ err: error }, text);
      hasWarned = true;
    }
    return null;
  }

  async function ask(handler: (event: ClusterEvent) => void): Promise<void> {
    if (isAsking) return;
    isAsking = true;
    const id = await readConnection(socketPath, limitMs).catch(warnOnce);
    isAsking = false;
    if (id !== null) hasWarned = false;
    if (id === reported || endPolling === undefined) return;
    reported = id;
    handler({ type: 'device-connection', id });
  }

  function stop(): void {
    endPolling?.();
    endPolling = undefined;
  }

  return {
    maxMessageBytes: cluster.maxMessageBytes,
    send: (data) => cluster.send(data),
    start(handler) {
      cluster.start((event) => {
        handler(event);
        if (event.type !== 'configuration') return;
        isVoting = event.configuration.deviceIsVoting === true;
        if (event.configuration.deviceVotes === 0) {
          stop();
          return;
        }
        endPolling ??= pollEvery(pollMs, () => void ask(handler));
        void ask(handler);
      });
    },
    close() {
      stop();
      return cluster.close();
    },
  };
}

/**
 * Returns the time at which the connection was made, which serves only as its name; null if there is no connection. The
 * request is that of `corosync-qdevice-tool -s -v`.
 */
async function readConnection(path: string, limitMs: number): Promise<string | null> {
  const socket = connect({ path, signal: AbortSignal.timeout(limitMs) });
  socket.write('status verbose\n');
  return /^Connected since:\s+(\S+)$/m.exec(await text(socket))?.[1] ?? null;
}
