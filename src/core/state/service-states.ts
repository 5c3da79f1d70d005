/**
 * The states of a service, and the one table of the transitions between them.
 *
 * The normal life of a service is `request_start`, `started`, `request_stop`, `stopped`. When its node is lost, it goes
 * `started`, `fence`, `recovery`, `started`: it waits until the node is proved to have been reset, and is then started
 * on another one.
 */

export type ServiceState =
  /** Runs nowhere, and is to be started as soon as there is a node for it. */
  | 'request_start'
  /** Like `request_start`, but on a new node: the option `rebalanceOnStart` spreads the load at each start. */
  | 'request_start_balance'
  /** Assigned to its node, which starts it and keeps it running. */
  | 'started'
  /** Its node is to stop it. */
  | 'request_stop'
  /** Runs nowhere, and is not to be started. */
  | 'stopped'
  /** Its node moves it to the target while it runs. It may run on either of them. */
  | 'migrate'
  /** Its node is to stop it, so that the target can start it. */
  | 'relocate'
  /** Its node is lost, and may still run it. */
  | 'fence'
  /** Its node is proved not to run it any more. It is to be started on another one. */
  | 'recovery'
  /** Left as it is, because its node restarts or the cluster is disarmed. */
  | 'freeze'
  /** It could not be started or stopped, and may still run on its node. It is tried again after a pause. */
  | 'error'
  /** Not managed, at the request of the operator. It may run anywhere. */
  | 'ignored';

/**
 * Each state with the states that may follow it, and when they do. The manager decides on a transition
 * (core/manager/services/services.ts has a function for each state); a command that asks for any other is refused.
 *
 * Two commands about nodes also move the services there: `node-fenced` to `fence`, and `node-released` to `recovery`.
 */
const transitions: Readonly<Record<ServiceState, readonly ServiceState[]>> = {
  request_start: [
    'started', // a node is found, or it already runs somewhere
    'request_start_balance', // another node than its last one suits the load better
    'stopped', // it is no longer requested to run, or parts of it have to be stopped somewhere first
    'ignored', // requested by the operator, or disarmed in mode `ignore`
  ],
  request_start_balance: [
    'started', // a node is found, or it already runs somewhere
    'stopped', // it is no longer requested to run
    'ignored', // requested by the operator
  ],
  started: [
    'started', // the start failed, and there is no other node: the same one tries again
    'relocate', // the start failed, and another node is next; or a move, if it cannot be moved while it runs
    'error', // the start failed, and `maxRelocate` allows no further attempt now
    'migrate', // a move: requested by the operator, or because of rules, load, maintenance or a shutdown; or an adoption
    'request_stop', // it is no longer requested to run, has lost something that it requires, or has vanished
    'fence', // its node is lost
    'freeze', // its node restarts, or the cluster is disarmed
    'ignored', // requested by the operator, or disarmed in mode `ignore`
  ],
  request_stop: [
    'stopped', // its node has stopped it
    'error', // the stop failed
    'fence', // its node is lost
    'freeze', // the cluster is disarmed
    'ignored', // disarmed in mode `ignore`
  ],
  stopped: [
    'request_start', // it is requested to run
    'stopped', // it gets another node for its next start
    'request_stop', // it was found running all the same, or parts of it were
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
    'error', // the stop failed, and it does not run as it should
    'fence', // its node is lost
  ],
  fence: [
    'recovery', // its node is proved dead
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
    'request_stop', // the same, but meanwhile it is no longer requested to run; or it loses what it requires
    'fence', // its node has not come back within `freezeLimitS`
    'recovery', // the same, or it runs elsewhere; and the node is proved dead
    'ignored', // disarmed in mode `ignore`
  ],
  error: [
    'request_stop', // it is tried again, or the operator clears the error: what may still run is stopped first
    'stopped', // its node is proved dead
    'ignored', // requested by the operator
  ],
  ignored: [
    'request_start', // it is managed again: the nodes look where it runs before anything else
  ],
};

/** All states, in the order of the table. */
export const serviceStates = Object.keys(transitions) as readonly ServiceState[];

export function isTransition(from: ServiceState, to: ServiceState): boolean {
  return transitions[from].includes(to);
}

/** True if the service's node may be running it in this state, so that no other node may start it. */
export function mayRun(state: ServiceState): boolean {
  return needsFencing(state) || state === 'freeze' || state === 'error';
}

const statesToFence: ReadonlySet<ServiceState> = new Set(['started', 'request_stop', 'migrate', 'relocate', 'fence']);

/** True if a node that holds a service in this state has to be fenced when it is lost. */
export function needsFencing(state: ServiceState): boolean {
  return statesToFence.has(state);
}

/** True if the service runs nowhere and is to be started. */
export function seeksNode(state: ServiceState): boolean {
  return state === 'request_start' || state === 'request_start_balance' || state === 'recovery';
}
