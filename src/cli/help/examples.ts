/** The examples with which the help of each command begins. test/cli/help/ parses them all, and runs many. */

/** What it is for, the words after the program's name, and a mark if `ha-manager` would refuse them or differ. */
export type Example = readonly [purpose: string, words: string, only?: 'holdfast'];

/** By command. One with subcommands and without a row shows the first example of each. */
export const examples: Readonly<Record<string, readonly Example[]>> = {
  // ---- information ----
  status: [
    ['Show whether all is well, and what runs where', 'status'],
    ['Show only the resources that have failed', 'status --state error', 'holdfast'],
    ['Show the VMs on one node', "status 'vm:*' --node node1", 'holdfast'],
  ],
  explain: [
    ['Find out why a resource is down, or why it runs where it does', 'explain vm:web'],
    ['See what would happen if a node failed now', 'explain --without node1'],
  ],
  incidents: [
    ['See what has happened this week', 'incidents --since 7d'],
    ['Acknowledge all failures, so that the status no longer shows them', 'incidents --ack'],
  ],
  decisions: [
    ['See why a resource was moved, and by whom', 'decisions --service vm:web'],
    ['List the last two hours of one node', 'decisions --node node1 --since 2h'],
  ],
  tasks: [['See what is starting, stopping or moving', 'tasks']],
  health: [['Check the cluster from Nagios or Icinga', 'health']],
  'failed-starts': [['Read what a resource printed when it failed to start', 'failed-starts vm:web']],
  watch: [['Follow a failover as it happens', 'watch']],
  config: [
    ['Show the settings of one resource', 'config vm:web'],
    ['Show those of all VMs', 'config --type vm'],
  ],
  timing: [['See how long a failover takes, and how to shorten it', 'timing']],

  // ---- resources ----
  add: [
    ['Protect a libvirt VM; if it is running, it keeps running', 'add vm:mail'],
    ['Add a floating IP address', 'add ocf:mail-ip --agent IPaddr2 ip=192.0.2.8 cidr_netmask=24'],
    ['Add a systemd service', 'add unit:nginx.service'],
    ['Add a Docker Compose project', 'add compose:wiki directory=/srv/wiki'],
    ['Add a VM that needs another one, and wait until it runs', 'add vm:shop --requires vm:db --wait'],
  ],
  set: [
    ['Restart a VM when it stops answering', 'set vm:web --probe http://192.0.2.7/health'],
    ['Recover a VM before the others', 'set vm:db --priority 10'],
    ['Change a parameter, which restarts the resource', 'set ocf:ip ip=192.0.2.9'],
    ['Reset a setting to its default', 'set vm:db --unset priority'],
  ],
  guests: [['See which VMs and containers you could add', 'guests']],
  remove: [
    ['Stop managing a VM, and leave it running', 'remove vm:test --keep-running'],
    ['Stop a resource and remove it, also from rules', 'remove ocf:ip --purge'],
  ],
  check: [
    ['See which nodes can run a resource, and what the others lack', 'check vm:web'],
    ['Check a floating IP address before you add it', 'check ocf:mail-ip --agent IPaddr2 --param ip=192.0.2.8'],
  ],
  enable: [['Start a resource, and wait until it runs', 'start vm:test --wait']],
  disable: [['Stop a resource, and end the attempts to start it', 'disable vm:web']],
  retry: [['Try again, after you have fixed the cause of an error', 'retry vm:web']],
  stop: [
    ['Shut down a VM, and wait until it has stopped', 'stop vm:web --wait'],
    ['Power off a VM at once', 'stop vm:db 0'],
    ['Stop several, and give each two minutes', "stop 'vm:dns*' --within 120", 'holdfast'],
  ],
  restart: [
    ['See what else a restart would interrupt', 'restart vm:db --dry-run'],
    ['Restart a resource, and wait until it is back', 'restart vm:db --wait'],
  ],
  'probe pause': [['Update a VM without having it restarted', 'probe pause vm:web --for 2h']],
  'probe resume': [['Probe it again after the update', 'probe resume vm:web']],
  cancel: [['Cancel a live migration that takes too long', 'cancel vm:web']],
  migrate: [
    ['Move a VM without downtime, and wait for it', 'migrate vm:web node2 --wait'],
    ['See what moving two VMs would cause', 'migrate vm:web vm:db node3 --dry-run', 'holdfast'],
  ],
  relocate: [['Move a VM that cannot migrate live', 'relocate vm:web node2 --wait']],

  // ---- placement ----
  rules: [
    ['Keep two VMs apart', 'rules add resource-affinity dns --resources vm:dns1,vm:dns2 --affinity negative'],
    ['List the rules', 'rules list'],
  ],
  'rules list': [['List the rules that apply to a resource', 'rules list --resource vm:web']],
  'rules config': [['Show one rule in full', 'rules config web-home']],
  'rules add': [
    ['Keep two VMs apart', 'rules add resource-affinity dns --resources vm:dns1,vm:dns2 --affinity negative'],
    ['Keep an address with its VM', 'rules add resource-affinity site --resources vm:web,ocf:ip --affinity positive'],
    ['Prefer node1, and then node2', 'rules add node-affinity db-home --resources vm:db --nodes node1:2,node2:1'],
  ],
  'rules set': [
    ['Allow only these nodes', 'rules set node-affinity web-home --nodes node1,node2 --strict'],
    ['Suspend a rule', 'rules set node-affinity web-home --disable'],
  ],
  'rules remove': [['Remove a rule', 'rules remove web-home']],
  groupconfig: [['Show all groups with their nodes', 'groupconfig']],
  groupadd: [
    ['Add a group that prefers node2; "set --group" puts resources in it', 'groupadd rack2 --nodes node2:2,node3:1'],
  ],
  groupset: [['Keep the resources of a group on its nodes', 'groupset rack1 --restricted']],
  groupremove: [['Remove a group that no resource uses', 'groupremove rack1']],

  // ---- nodes and cluster ----
  balance: [
    ['See which moves would even out the load', 'balance --dry-run'],
    ['Make them', 'balance'],
  ],
  'maintenance enable': [
    ['Empty a node, and wait until it is safe to power off', 'maintenance enable node2 --wait'],
    ['See what emptying a node would interrupt', 'maintenance enable node3 --dry-run'],
  ],
  'maintenance disable': [['Return a node to service', 'maintenance disable node2 --wait']],
  disarm: [
    ['Work on the network without any node being reset', 'disarm'],
    ['The same, but start and stop resources by hand meanwhile', 'disarm ignore'],
  ],
  arm: [['Protect the resources again when the work is done', 'arm']],
  'confirm-off': [['Recover the resources of a node that you have unplugged', 'confirm-off node3 --yes']],
  'force-quorum': [
    ['See which nodes must be off, and what would start here', 'force-quorum --dry-run'],
    ['Continue without them', 'force-quorum'],
  ],
  fence: [
    ['Find the BMCs of all nodes, and add them', 'fence scan --add --ssh username=holdfast'],
    ['See whether the devices work', 'fence list'],
  ],
  'fence list': [['See whether each node has a device that works', 'fence list']],
  'fence check': [['Test the devices of a node without powering it off', 'fence check node1']],
  'fence scan': [
    ['Find the BMCs of all nodes, and add them', 'fence scan --add --ssh username=holdfast'],
    ['Do the same for nodes that are VMs on a libvirt host', 'fence scan --add --libvirt 192.0.2.20'],
  ],
  'fence add': [
    ["Add a node's BMC, and ask for its password", 'fence add node1 ip=192.0.2.31 username=holdfast --secret password'],
  ],
  'fence set': [['Enter a new password', 'fence set node1/1 --secret password']],
  'fence remove': [['Remove a device that "fence list" shows', 'fence remove node1/1']],
  'fence validate': [
    ['Evacuate a node and POWER-CYCLE it', 'fence validate node2'],
    ['Do that with each node in turn', 'fence validate --all'],
  ],
  'disk list': [['Find storage that could serve as the heartbeat disk', 'disk list']],
  'disk set': [['Use a directory that all nodes have mounted', 'disk set /mnt/shared/heartbeat']],
  'disk unset': [['Do without a heartbeat disk', 'disk unset']],
  'disk prepare': [['Initialize a disk that holdfast.conf will name', 'disk prepare /dev/disk/by-id/NAME']],
  'data accept': [['Start a VM from the disks that you have restored on node2', 'data accept vm:web node2']],
  'data accept-older': [['Give up the edits of a VM that only a lost node has', 'data accept-older vm:web']],
  'drbd accept': [['Use the replica on node2, because the newer one is lost', 'drbd accept drbd:db node2']],
  'drbd fence-peer': [['What the handler runs for the DRBD resource db', 'drbd fence-peer db']],
  'notify list': [['See where notifications go', 'notify list']],
  'notify set webhook': [['Enter the URL at a prompt, to keep it out of the shell history', 'notify set webhook']],
  'notify set command': [
    ['Run a script for each notification', 'notify set command -- /usr/local/bin/page-admins --urgent'],
  ],
  'notify unset': [['Stop posting to the webhook', 'notify unset webhook']],
  'notify test': [['Check that notifications arrive', 'notify test']],
  mute: [
    ['Accept a warning about one VM for three days', 'mute no-failover-target vm:web --for 3d'],
    ['List the muted warnings', 'mute'],
  ],
  unmute: [['Show a warning again', 'unmute no-failover-target']],
  export: [
    ['Save the configuration, for example for git', 'export > cluster.toml'],
    ['Make a backup that includes the secrets', 'export --secrets secrets.toml > cluster.toml'],
  ],
  apply: [
    ['See how a file differs from the cluster', 'apply cluster.toml --dry-run'],
    ['Apply it, and remove what it lacks', 'apply cluster.toml --prune'],
  ],
  'upgrade status': [['See which nodes still need the upgrade', 'upgrade status']],
  'upgrade finish': [['Use the new features now, and give up the downgrade', 'upgrade finish']],
  shutdown: [['Apply the shutdown policy before you reboot this node', 'shutdown reboot']],
  'proxmox check': [['See whether Holdfast can take over', 'proxmox check']],
  'proxmox take-over': [['Let Holdfast manage the HA guests', 'proxmox take-over']],
  'proxmox give-back': [['Let Proxmox VE manage them again', 'proxmox give-back']],
  import: [
    ['See what would be imported', 'import /etc/pve --dry-run'],
    ['Import it', 'import /etc/pve'],
  ],
  cluster: [
    ['Create a cluster of three nodes', 'cluster create lab node1=192.0.2.1 node2=192.0.2.2 node3=192.0.2.3'],
    ['Join it, on each of the other nodes', 'cluster join'],
    ['Check the links between the nodes', 'cluster status'],
  ],
  'cluster create': [
    [
      'Create a cluster, and set up the other nodes over ssh',
      'cluster create lab node1=192.0.2.1 node2=192.0.2.2 node3=192.0.2.3 --ssh',
    ],
    ['Create one of two nodes and a witness', 'cluster create lab a=192.0.2.1 b=192.0.2.2 --witness c=192.0.2.3'],
  ],
  'cluster add': [['Add a node, and set it up over ssh', 'cluster add node4=192.0.2.4 --ssh']],
  'cluster join': [['Join from the new node, with the token at hand', 'cluster join']],
  'cluster remove': [['Remove a node that you have shut down for good', 'cluster remove node4 --ssh']],
  'cluster status': [['Check the links between the nodes', 'cluster status']],
  'cluster rename': [['Rename node2', 'cluster rename node2 berlin']],
  'cluster set-address': [['Give a node a new address', 'cluster set-address node2=192.0.2.12']],
  'cluster add-link': [['Use a second network', 'cluster add-link node1=10.0.1.1 node2=10.0.1.2 node3=10.0.1.3']],
  'cluster rotate-key': [['Replace the key, for example after a node was stolen', 'cluster rotate-key']],
  'cluster sync': [['Update a node that has missed a change', 'cluster sync']],
  'cluster reboot': [
    ['See the order of the nodes, and every move', 'cluster reboot --dry-run'],
    ['Reboot the nodes that have a new kernel', 'cluster reboot --if-needed --wait'],
    ['Continue a run that has paused', 'cluster reboot --resume'],
  ],
  'cluster shutdown': [
    ['Stop all resources in order', 'cluster shutdown'],
    [
      'On battery: be off in five minutes, and start again with the power',
      'cluster shutdown --power-off --auto-start --deadline 300 --yes',
    ],
  ],
  'cluster start': [['Start the resources when the nodes are back', 'cluster start']],
  'crm-command': [
    ['Move a VM', 'crm-command migrate vm:web node2'],
    ['Empty a node', 'crm-command node-maintenance enable node2'],
  ],
  'crm-command cancel': [['Cancel a live migration', 'crm-command cancel vm:web']],
  'crm-command migrate': [['Move a VM without downtime', 'crm-command migrate vm:web node2']],
  'crm-command relocate': [['Restart a VM on another node', 'crm-command relocate vm:web node2']],
  'crm-command stop': [['Give a VM a minute to shut down', 'crm-command stop vm:web 60']],
  'crm-command node-maintenance enable': [['Empty a node', 'crm-command node-maintenance enable node2']],
  'crm-command node-maintenance disable': [['Return it to service', 'crm-command node-maintenance disable node2']],
  'crm-command disarm-ha': [['Suspend fencing and recovery', 'crm-command disarm-ha freeze']],
  'crm-command arm-ha': [['Resume them', 'crm-command arm-ha']],
  options: [
    ['Show the current values', 'options'],
    ['Move resources off a node before it shuts down', 'options shutdown_policy=migrate'],
    ['Place resources by measured load, and keep that even', 'options ha=dynamic ha-auto-rebalance=1'],
  ],

  // ---- this node ----
  doctor: [
    ['Check the whole cluster, and get the next step', 'doctor'],
    ['Check a server before it joins', 'doctor --host'],
  ],
  why: [
    ['Find out why this node has rebooted', 'why'],
    ['List all resets of another node', 'why --node node2 --all'],
  ],
  report: [['Collect what a bug report needs', 'report --cluster']],
  'store list': [['Find an earlier configuration for "export --from"', 'store list']],
  'store set-aside': [["Drop this node's forked log for that of the others", 'store set-aside']],
  'watchdog list': [['See which watchdog protects this node', 'watchdog list']],
  'watchdog validate': [
    ['RESET THIS NODE to test its watchdog', 'watchdog validate'],
    ['Read the result after the boot', 'watchdog validate --result'],
  ],
  'sign-off': [
    ['Test a new server, which RESETS IT several times', 'sign-off'],
    ['Read the result', 'sign-off --result'],
  ],
  ui: [
    ['Watch the cluster in a browser', 'ui'],
    ['Also change it from there', 'ui --allow-changes'],
  ],
  simulate: [
    ['Try failures in a browser, without a cluster', 'simulate --ui'],
    ['Write an example scenario', 'simulate demo --init'],
    ['Run it', 'simulate demo'],
    ['Search for bugs with random faults', 'simulate --fuzz --seeds 1-100'],
  ],
  completion: [
    ['Install it by hand; the Debian package has it already', 'completion > /etc/bash_completion.d/holdfast'],
  ],
  help: [
    ['Show the help of a subcommand', 'help rules add'],
    ['List all commands', 'help --all'],
  ],
};
