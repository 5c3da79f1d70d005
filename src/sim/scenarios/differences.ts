/**
 * The scenarios of Proxmox VE's own test suite in which Holdfast ends differently on purpose. Each entry says what
 * Proxmox VE does, what Holdfast does, and why that is better for the user. Entries are checked whenever their scenario
 * runs: the difference has to be there, and everything else has to end as in Proxmox VE.
 */

export interface Difference {
  /** Directory of the scenario, named as in Proxmox VE's test suite. */
  readonly scenario: string;
  /** What Proxmox VE does. */
  readonly pve: string;
  /** The outcome with Holdfast, as far as it differs. */
  readonly holdfast: OtherOutcome;
  /** Why Holdfast does it differently. */
  readonly why: string;
  /**
   * The entry was written from a description of the scenario, and not checked against the scenario itself. So it is not
   * an error if Holdfast ends as Proxmox VE does.
   */
  readonly predicted?: true;
}

export interface OtherOutcome {
  /**
   * By sid, or `*` for all resources that are not named: `node1 started`, or `* started` for any node. `*` alone stands
   * for any node and the state in Proxmox VE. Null: the resource does not exist.
   */
  readonly services?: Readonly<Record<string, string | null>>;
  readonly fenced?: readonly string[];
  readonly reset?: readonly string[];
}

export const differences: readonly Difference[] = [
  {
    scenario: 'crs-static-rebalance1',
    pve: 'It counts a disabled resource as load on its node until the resource is known to be stopped, and spreads the other resources around it.',
    holdfast: {
      services: {
        'vm:110': 'node2 started',
        'vm:116': 'node2 started',
        'vm:117': 'node1 started',
        'vm:122': 'node2 started',
        'vm:123': 'node1 started',
        'vm:128': 'node2 started',
        'vm:129': 'node1 started',
        'vm:134': 'node2 started',
        'vm:135': 'node1 started',
        'vm:140': 'node2 started',
        'vm:141': 'node1 started',
        'vm:146': 'node2 started',
        'vm:147': 'node1 started',
      },
    },
    why: 'A disabled resource causes no load. Only resources that run or should run count when starts are spread.',
  },
  {
    scenario: 'disarm-failing-service1',
    pve: 'When an unstoppable resource is disabled, it is in state stopped after the cluster was disarmed and armed, although it is still running.',
    holdfast: { services: { 'fa:1001': 'node2 error' } },
    why: 'The resource stays in error, which means that it may still be running, so no other node starts it. Disabling it retries the stop.',
  },
  {
    scenario: 'service-command7',
    pve: "The manager's status and the configuration name different nodes for the resource. It cannot be migrated, and ends in error.",
    holdfast: { services: { 'vm:103': 'node1 started' } },
    why: 'Holdfast has one record for each resource, and probes where it runs. So it starts the resource and then moves it.',
  },
  {
    scenario: 'shutdown-policy1',
    pve: 'With policy failover, the resources of a rebooting node still wait for a minute. The node is back sooner, and starts them itself.',
    holdfast: { services: { 'vm:103': 'node1 started' }, fenced: ['node3'] },
    why: 'The policy asks for a failover. The node reports that it has stopped its resources, so another node can start them at once.',
  },
  {
    scenario: 'shutdown-policy4',
    pve: 'A node that was shut down cleanly is fenced later, because a stopped container is still assigned to it.',
    holdfast: { fenced: [] },
    why: 'The node has reported that it runs nothing. There is nothing to prove, and nothing to wait for.',
  },
  {
    scenario: 'crm-maintenance-request2',
    pve: 'It refuses to put an offline node into maintenance.',
    holdfast: { services: { '*': '*' } },
    why: 'A node that is being repaired should get no resources when it comes back. Users can arrange that while it is still off.',
    predicted: true,
  },
  {
    scenario: 'crs-dynamic-rebalance1',
    pve: 'It counts a disabled resource as load on its node until the resource is known to be stopped, and spreads the other resources around it.',
    holdfast: { services: { '*': '*' } },
    why: 'A disabled resource causes no load. Only resources that run or should run count when starts are spread.',
    predicted: true,
  },
  {
    scenario: 'recovery4',
    pve: 'It assigns a resource to a node that is off, notices that a minute later, and fences the node again.',
    holdfast: { services: { 'vm:102': 'node2 request_start' }, fenced: ['node2'] },
    why: 'A resource is never assigned to a node that is off. It waits for its node, and says so.',
    predicted: true,
  },
  {
    scenario: 'resource-affinity-strict-positive5',
    pve: 'Rules that share some of their resources are not always merged, so resources that belong together run on different nodes.',
    holdfast: { services: { '*': '* started' } },
    why: 'Rules that share a resource form one bundle, whatever their order.',
    predicted: true,
  },
  {
    scenario: 'resource-affinity-with-node-affinity-strict-negative2',
    pve: 'Each resource is started on the node on which it was configured. Some of them then permanently block the nodes that others need.',
    holdfast: { services: { '*': '* started' } },
    why: 'Nothing runs yet, so each resource can be started where its rules allow it.',
    predicted: true,
  },
  {
    scenario: 'resource-affinity-with-node-affinity-strict-negative3',
    pve: 'Each resource is started on the node on which it was configured. Then none of them can move before another one has moved.',
    holdfast: { services: { '*': '* started' } },
    why: 'Nothing runs yet, so each resource can be started where its rules allow it.',
    predicted: true,
  },
  {
    scenario: 'shutdown-policy2',
    pve: 'Frozen resources wait for their node for ever.',
    holdfast: { services: { '*': '* started' } },
    why: 'A freeze ends after ten minutes, because a node that is not back by then may never come back.',
    predicted: true,
  },
  {
    scenario: 'service-ignore2',
    pve: 'It fences the node on which the resource was ignored, although no watchdog was armed there that could have reset it.',
    holdfast: { services: { '*': '* request_start' }, fenced: [], reset: [] },
    why: 'A node that only runs ignored resources has no armed watchdog, so waiting does not prove that they have stopped. The resource waits until its node is back and reports that it is not running there.',
    predicted: true,
  },
  {
    scenario: 'service-stopped2',
    pve: 'It fences a node that runs nothing, only to assign its stopped resource to another node.',
    holdfast: { services: { '*': '* stopped' }, fenced: [], reset: [] },
    why: 'A stopped resource can be started on another node at any time. Nothing has to be proved, and no node has to be reset.',
    predicted: true,
  },
  {
    scenario: 'stale-maintenance-node',
    pve: 'When a whole cluster shuts down with policy migrate, the watchdog resets its last nodes.',
    holdfast: { fenced: [], reset: [] },
    why: 'Nodes that find no other node for their resources stop them, and then shut down cleanly.',
    predicted: true,
  },
];
