/**
 * The states of a resource, and the single table of the transitions between them.
 *
 * The normal life cycle is `request_start`, `started`, `request_stop`, `stopped`. When its node is lost, a resource
 * goes through `started`, `fence`, `recovery`, `started`: it waits until the node is proved to have been reset, and is
 * then started on another one.
 */

export type ServiceState =
  /** Runs nowhere, and will be started as soon as there is a node for it. */
  | 'request_start'
  /** Like `request_start`, but on a new node: the option `rebalanceOnStart` spreads the load at each start. */
  | 'request_start_balance'
  /** Assigned to its node, which starts it and keeps it running. */
  | 'started'
  /** Its node has been asked to stop it. */
  | 'request_stop'
  /** Runs nowhere, and will not be started. */
  | 'stopped'
  /** Its node is migrating it live to the target. It may be running on either of them. */
  | 'migrate'
  /** Its node has been asked to stop it, so that the target can start it. */
  | 'relocate'
  /** Its node is lost, and may still be running it. */
  | 'fence'
  /** Its node is proved not to run it any more. It will be started on another one. */
  | 'recovery'
  /** Left as it is, because its node is restarting or the cluster is disarmed. */
  | 'freeze'
  /** It could not be started or stopped, and may still be running on its node. It is retried after a delay. */
  | 'error'
  /** Unmanaged, at the operator's request. It may be running anywhere. */
  | 'ignored';

/**
 * Each state with the states that may follow it, and when they do. The manager decides on a transition
 * (manager/services/services.ts has a function for each state); a command that asks for any other is refused.
 *
 * Two node commands also change the state of the node's resources: `node-fenced` to `fence`, and `node-released` to
 * `recovery`.
 */
const transitions: Readonly<Record<ServiceState, readonly ServiceState[]>> = {
  request_start: [
    'started', // a node is found, or it already runs somewhere
    'request_start_balance', // a node other than its last one suits the load better
    'stopped', // it is no longer requested to run, or parts of it have to be stopped somewhere first
    'ignored', // requested by the operator, or disarmed in mode `ignore`
  ],
  request_start_balance: [
    'started', // a node is found, or it already runs somewhere
    'stopped', // it is no longer requested to run
    'ignored', // requested by the operator
  ],
  started: [
    'started', // the start failed, and there is no other node: the same one retries
    'relocate', // the start failed, and another node is next; or a move, if it cannot migrate live
    'error', // the start failed, and `maxRelocate` allows no further attempt now
    'migrate', // a move: requested by the operator, or because of rules, load, maintenance or a shutdown; or an adoption
    'request_stop', // it is no longer requested to run, has lost a requirement, or has vanished
    'fence', // its node is lost
    'freeze', // its node is restarting, or the cluster is disarmed
    'ignored', // requested by the operator, or disarmed in mode `ignore`
  ],
  request_stop: [
    'stopped', // its node has stopped it
    'started', // the stop waits for a dependant that cannot be stopped, and is no longer needed
    'error', // the stop failed
    'fence', // its node is lost
    'freeze', // the cluster is disarmed
    'ignored', // disarmed in mode `ignore`
  ],
  stopped: [
    'request_start', // it is requested to run
    'stopped', // it gets another node for its next start, or its node has checked that it was not left running
    'request_stop', // it was found running anyway, or parts of it were
    'ignored', // requested by the operator, or disarmed in mode `ignore`
  ],
  migrate: [
    'started', // it has arrived, or the move failed and it has stayed
    'request_stop', // the same, but meanwhile it is no longer requested to run; or it has vanished
    'fence', // its node is lost
    'recovery', // it has arrived, but the target was fenced
  ],
  relocate: [
    'started', // it is stopped, and the target starts it; or it could not be stopped, and still runs on its node
    'request_start', // it is stopped, but the target cannot start it now; or it has vanished
    'stopped', // it is stopped, and no longer requested to run
    'request_stop', // it could not be stopped, and is no longer requested to run
    'error', // the stop failed, and it is not running properly
    'fence', // its node is lost
  ],
  fence: [
    'recovery', // its node is proved dead, or has released it
    'started', // its node came back in time, or it had already arrived on the target of its move
    'request_stop', // the same, but meanwhile it is no longer requested to run
  ],
  recovery: [
    'started', // a node is found, or it already runs somewhere
    'stopped', // it is no longer requested to run, or it had vanished
    'ignored', // requested by the operator
  ],
  freeze: [
    'started', // its node is back, or the cluster is armed again
    'request_stop', // the same, but it is no longer requested to run or no longer fits; or it loses a requirement
    'fence', // its node has not come back within `freezeLimitS`
    'recovery', // the same, or it runs elsewhere; and the node is proved dead
    'ignored', // disarmed in mode `ignore`; or requested by the operator, once its node is back
  ],
  error: [
    'request_stop', // it is retried, or the operator clears the error: whatever may still be running is stopped first
    'stopped', // its node is proved dead
    'ignored', // requested by the operator
  ],
  ignored: [
    'request_start', // it is managed again: the nodes first probe where it is running
  ],
};

/** All states, in the order of the table. */
export const serviceStates = Object.keys(transitions) as readonly ServiceState[];

export function isTransition(from: ServiceState, to: ServiceState): boolean {
  return transitions[from].includes(to);
}

/** True if the resource's node may be running it in this state, so that no other node may start it. */
export function mayRun(state: ServiceState): boolean {
  return needsFencing(state) || state === 'freeze' || state === 'error';
}

const statesToFence: ReadonlySet<ServiceState> = new Set(['started', 'request_stop', 'migrate', 'relocate', 'fence']);

/** True if a node that holds a resource in this state has to be fenced when it is lost. */
export function needsFencing(state: ServiceState): boolean {
  return statesToFence.has(state);
}

/** True if the resource runs nowhere and is waiting to start. */
export function seeksNode(state: ServiceState): boolean {
  return state === 'request_start' || state === 'request_start_balance' || state === 'recovery';
}
