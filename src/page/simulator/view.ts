/** What the simulator knows and no agent does. It is plain, so that the simulator can send it from its thread. */

import type { ServiceState } from '../../core/state/service-states.js';
import type { History, NodeView } from '../history.js';

export interface SimulatorView extends History {
  readonly nodes: readonly SimulatedNode[];
  readonly services: readonly SimulatedResource[];
  /** Whether the nodes have links between them, a heartbeat disk, and fence devices. */
  readonly shared: { readonly network: boolean; readonly pulseDisk: boolean; readonly bmcs: boolean };
  readonly story: Story;
}

/** The parts of a node that can be broken. */
export type NodePart = 'power' | 'network' | 'corosync' | 'agent' | 'watchdog' | 'disk';

export interface SimulatedNode extends NodeView {
  readonly works: Readonly<Record<NodePart, boolean>>;
  /** Null unless it is off after a reset. */
  readonly bootsInMs: number | null;
  /** Null if there is none. */
  readonly pulseDisk: 'works' | 'fails' | 'hangs' | null;
  /** Its fence device; null if there is none. */
  readonly bmc: 'works' | 'silent' | null;
  readonly maintenance: boolean;
  /** The resources that cannot leave the node, although it is being evacuated. The reason is a clause. */
  readonly staying: readonly { readonly sid: string; readonly reason: string }[];
  /** No watchdog resets it if it is lost, so its resources cannot start elsewhere. */
  readonly isUnprotected: boolean;
  /** It has stopped its own corosync, because of bad links. */
  readonly hasLeft: boolean;
  /** The links to the other nodes, each direction separately. */
  readonly links: readonly {
    readonly to: string;
    readonly toId: number;
    readonly sends: boolean;
    readonly receives: boolean;
  }[];
}

/** `holdfast simulate FILE --json` prints these. */
export interface SimulatedResource {
  readonly sid: string;
  readonly state: ServiceState;
  readonly requested: string;
  /** The node that it is assigned to. */
  readonly node: string | null;
  /** The node on which it truly runs. */
  readonly runsOn: string | null;
  /** The node that is starting it, or to which it is being moved. */
  readonly arrivesOn: string | null;
  /** It should be running, and is not. */
  readonly isMissing: boolean;
  /** The node to which it moves, or is about to. */
  readonly target: string | null;
  /** Why it is not being started yet, as a clause. */
  readonly waitsFor?: string | undefined;
  /** Adds to the state, for instance why it failed. */
  readonly detail: string | null;
  readonly group: string | null;
  /** Empty if it has none, as is the comment. */
  readonly title: string;
  readonly comment: string;
  /** The user has made it unable to start. */
  readonly isBroken: boolean;
}

/** A sentence that says what is happening in the cluster and what comes next. */
export interface Story {
  readonly headline: string;
  /** The reason; empty if there is nothing to add. */
  readonly more: string;
  /** An action that the page offers. `lead` comes before it. */
  readonly offer: Offer | null;
}

export type Offer = { readonly lead: string; readonly text: string } & (
  | /** It breaks or repairs this part of the node. */ { readonly part: NodePart; readonly nodeId: number }
  /** It repairs the links between all nodes. */
  | { readonly part: 'switch' }
);
