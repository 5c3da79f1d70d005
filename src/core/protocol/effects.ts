import type { ErrorCode } from '../errors.js';
import type { DiskPulse } from '../links/heartbeat-disk.js';
import type { Pulse } from '../links/links.js';
import type { ApplyResult, ServiceRecord } from '../state/cluster-state.js';
import type { PowerAction, PowerTarget } from '../state/fence-devices.js';
import type { Touched } from '../state/touched.js';
import type { DurableRecord, ReplacedLog } from './durable-record.js';
import type { Entry, Message } from './messages.js';

/**
 * Something that the core asks the agent to do. The core has no I/O of its own: `step` returns a list of effects, and
 * the agent carries them out in that order.
 */
export type Effect =
  /** Send the message to all agents, including this one. */
  | { readonly type: 'send'; readonly message: Message }
  /** Send the pulse to that node, directly and not through corosync. */
  | { readonly type: 'pulse'; readonly toId: number; readonly pulse: Pulse }
  /** Write the pulse into this node's slot on the heartbeat disk. */
  | { readonly type: 'disk-pulse'; readonly pulse: DiskPulse }
  /** Stop corosync on this node. `returns` has to survive a reset, together with corosync's configuration. */
  | { readonly type: 'corosync-stop'; readonly returns: number }
  | { readonly type: 'corosync-start' }
  /** Write the record to disk. Then report `saved` with the same record, or `save-failed`. */
  | { readonly type: 'save'; readonly record: DurableRecord }
  /** Keep a copy of the log. No later `save` may succeed before that is on disk. */
  | { readonly type: 'archive'; readonly replaced: ReplacedLog }
  /** Pass no more events to the core. Store `record` unless it is null, hand over the watchdog, and have a new agent started. */
  | { readonly type: 'restart'; readonly reason: string; readonly record: DurableRecord | null }
  /** Pass no more events to the core, leave the process group, and have a new agent started after this time. */
  | { readonly type: 'leave'; readonly forMs: number }
  /** A command was committed and applied on this node. */
  | { readonly type: 'applied'; readonly entry: Entry; readonly result: ApplyResult; readonly touched: Touched }
  /** A request from this node was refused, and will never be in the log. */
  | { readonly type: 'refused'; readonly requestId: string; readonly code: ErrorCode; readonly message: string }
  /** Start, stop, monitor or migrate a resource. Then report the `outcome`. */
  | {
      readonly type: 'operate';
      readonly operationId: number;
      readonly operation: Operation;
      readonly service: ServiceRecord;
      /** The operation's timeout; null for the default of the resource agent. */
      readonly timeoutMs: number | null;
      /** The node to migrate to; null for other operations. */
      readonly targetId: number | null;
      /** The resource has arrived by a migration while paused on an I/O error, and has to be resumed. */
      readonly isToResume: boolean;
      /** This stop is only for a move, so it must not abort a user's job. */
      readonly sparesJob?: true;
    }
  /** Cancel a migration. Its `outcome` is still expected. This may come more than once. */
  | { readonly type: 'cancel'; readonly operationId: number }
  /** This node is ready to go down. `clean` means that nothing runs on it any more. */
  | { readonly type: 'prepared'; readonly clean: boolean }
  | { readonly type: 'watchdog-arm'; readonly leaseDeadlineMs: number }
  | { readonly type: 'watchdog-extend'; readonly leaseDeadlineMs: number }
  | { readonly type: 'watchdog-release' }
  /** Give the armed watchdog another timeout, and then report `retimed`. */
  | { readonly type: 'watchdog-retime'; readonly timeoutS: number }
  /** Have a fence device power a node off or on, or read its power state. Then report `powered`. */
  | {
      readonly type: 'power';
      readonly callId: number;
      readonly device: PowerTarget;
      readonly action: PowerAction;
      readonly limitMs: number;
    }
  /** Have the operating system shut down and power off this node. That stops the agent as in any other shutdown. */
  | { readonly type: 'power-off' }
  /** Reset this node now. */
  | { readonly type: 'watchdog-reset'; readonly reason: string }
  /** Record why this node may be reset soon, while there is still time. */
  | { readonly type: 'last-words' }
  | { readonly type: 'notice'; readonly notice: Notice };

export type Operation = 'start' | 'stop' | 'monitor' | 'migrate';

/** One sentence for the log and for the event stream of the status socket. */
export interface Notice {
  readonly kind: 'service' | 'node' | 'lease' | 'watchdog' | 'view' | 'cluster' | 'store';
  readonly level: 'info' | 'warn' | 'error';
  readonly text: string;
  readonly detail: Readonly<Record<string, string | number | boolean | null>>;
}

export function notice(
  effects: Effect[],
  kind: Notice['kind'],
  level: Notice['level'],
  text: string,
  detail: Notice['detail'] = {},
): void {
  effects.push({ type: 'notice', notice: { kind, level, text, detail } });
}
