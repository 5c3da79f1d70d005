# Alert rules for Prometheus (rule_files). Cluster-wide rules use only the leader's figures. Otherwise
# every node would raise the same alert.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastAgentSilent
        expr: time() - max_over_time(holdfast_updated_timestamp_seconds[1h]) > 120
        labels: { severity: critical }
        annotations:
          summary: "The agent on {{ $labels.instance }} has reported nothing for two minutes: check holdfastd there"
      - alert: HoldfastNoQuorum
        expr: holdfast_quorate == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no quorum: it will self-fence if it runs resources"
      - alert: HoldfastLeaseShort
        expr: holdfast_lease_remaining_seconds < holdfast_lease_seconds / 2 and holdfast_watchdog_armed == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} will self-fence in {{ $value | humanizeDuration }} unless its lease is renewed"
      - alert: HoldfastUnprotected
        expr: holdfast_protected == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No watchdog protects {{ $labels.instance }}: 'holdfast status' there says why"
      - alert: HoldfastNodeLost
        expr: sum without (state) (holdfast_nodes{state=~"unknown|fence|fenced"}) > 0 and holdfast_leader == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Lost nodes: {{ $value }}. 'holdfast status' on {{ $labels.instance }} names them"
      # The labels do not change with the leader, so a failover does not restart the wait.
      - alert: HoldfastResourceDown
        expr: max without (instance) (holdfast_resource_down and ignoring (sid) holdfast_leader == 1)
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.sid }} is not running: 'holdfast explain {{ $labels.sid }}' says why"
      - alert: HoldfastManyResourcesDown
        expr: max without (instance) (holdfast_resources_down and holdfast_leader == 1) > 200
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} resources are not running, and only 200 have an alert of their own: see 'holdfast status'"
      - alert: HoldfastResourceRanTwice
        expr: time() - holdfast_resource_duplicate_timestamp_seconds < 3600
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.sid }} may have run twice: check its data, and see 'holdfast incidents' on {{ $labels.instance }}"
      - alert: HoldfastResourceStray
        expr: holdfast_resource_stray == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.sid }} runs on {{ $labels.instance }}, but is assigned to another node: see 'holdfast status'"
      - alert: HoldfastPetLate
        expr: holdfast_watchdog_worst_lateness_seconds > 1 and changes(holdfast_watchdog_worst_lateness_seconds[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The watchdog of {{ $labels.instance }} was petted {{ $value | humanizeDuration }} late: the node is overloaded"
      - alert: HoldfastPulseDisk
        expr: holdfast_pulse_disk_reached == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach the heartbeat disk: 'holdfast disk' there says why"
      - alert: HoldfastFenceDevice
        expr: holdfast_fence_devices_usable == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot use the fence device {{ $labels.device }}: 'holdfast fence list' there says why"
      - alert: HoldfastLostSupply
        expr: holdfast_lost_supplies > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost VM storage or a VM network: 'holdfast status' says which"
      - alert: HoldfastDrbdFrozen
        expr: holdfast_drbd_frozen == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "DRBD has frozen the I/O of {{ $labels.sid }} on {{ $labels.instance }}: 'holdfast status' there says why"
      - alert: HoldfastDrbdDegraded
        expr: holdfast_drbd_current == 0 or holdfast_drbd_connected == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The DRBD replica of {{ $labels.sid }} on {{ $labels.instance }} is stale or disconnected: see 'holdfast status'"
      - alert: HoldfastNoSpare
        expr: max by (node) (holdfast_loss_homeless_resources + holdfast_loss_cramped_resources) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "If {{ $labels.node }} fails, {{ $value }} of its resources cannot fail over: see 'holdfast explain --without {{ $labels.node }}'"
      - alert: HoldfastNearMiss
        expr: increase(holdfast_near_misses_total{kind!="agent-restart"}[1h]) > 0 or (holdfast_near_misses_total{kind="agent-restart"} > 0 and on (instance) time() - holdfast_start_time_seconds < 3600)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has had a near miss ({{ $labels.kind }}): see 'holdfast incidents'"
      - alert: HoldfastDisarmed
        expr: holdfast_disarmed == 1 and holdfast_leader == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The cluster is disarmed: nothing is fenced or recovered until you run 'holdfast arm'"
      - alert: HoldfastWarnings
        expr: holdfast_warning > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "'holdfast status' on {{ $labels.instance }} has the warning {{ $labels.code }}: see holdfast-warnings(7)"
