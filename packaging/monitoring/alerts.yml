# Alert rules for Prometheus. Each cluster is scraped as one job, whose name begins with "eraft".
# scripts/check-monitoring tests them.
groups:
  - name: eraft
    rules:
      - alert: EraftGroupWithoutLeader
        expr: max by (job, group) (eraft_config_replicas) unless on (job, group) eraft_raft_leader == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} has no leader, and serves nothing."
          description: "`eraftctl status` says which nodes to bring back."

      - alert: EraftClusterDown
        expr: max by (job) (up{job=~"eraft.*"}) == 0 or absent(up{job=~"eraft.*"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node answers."
          description: "Start the nodes, or mend the way from Prometheus to them."

      - alert: EraftNodeDown
        expr: up{job=~"eraft.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          description: "Start it again, or replace it."

      - alert: EraftGroupsBelowStrength
        expr: max by (job) (eraft_groups_below_strength) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} groups have a replica on a node that is dead or cut off."
          description: "`eraftctl status` names the node."

      - alert: EraftReplicaFailed
        expr: eraft_replicas_failed > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have failed."
          description: "The node's log says why; a restart may help."

      - alert: EraftStateUnreadable
        expr: eraft_state_unreadable == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not read a table of its state."
          description: "Compaction may end the node there. Its log says why, and how to mend it."

      - alert: EraftNoSpare
        expr: >-
          count by (job) (max by (job, group) (eraft_raft_replica_needed) == 1
          and on (job, group) eraft_config_replicas >= 3)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One more failure can stop {{ $value }} groups."
          description: "Stop no node before `eraftctl node can-stop` says yes."

      - alert: EraftLeadersFlap
        expr: max by (job) (increase(eraft_raft_lead_changes_total[10m])) > 20
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Leaders change again and again."
          description: "Look at sync times, processors and the network."

      - alert: EraftReplicaBehind
        expr: eraft_raft_commit_index offset 2m > eraft_raft_applied_index
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} applies the entries of group {{ $labels.group }} minutes late."
          description: "It could not take over at once. Look at its processors, memory and disk."

      - alert: EraftCommandsFail
        expr: >-
          sum by (job) (rate(eraft_command_errors_total{kind=~"CLUSTERDOWN|TRYAGAIN|UNKNOWN|OOM"}[5m]))
          > 0.01 * sum by (job) (rate(eraft_command_seconds_count[5m]))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "More than 1 % of the commands fail through no fault of their own."
          description: "The dashboard shows which, and why."

      - alert: EraftDiskFills
        expr: eraft_disk_free_bytes < 0.1 * eraft_disk_size_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has less than a tenth of its disk left."
          description: "Enlarge the disk, delete keys, or move replicas away."

      - alert: EraftDiskFull
        expr: eraft_disk_low == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses writes that grow data."
          description: "Free some space."

      - alert: EraftDiskSlow
        expr: histogram_quantile(0.99, rate(eraft_wal_sync_seconds_bucket[5m])) > 0.1 or eraft_disk_slow == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} keeps its groups waiting."
          description: "See what else uses it, or drain the node if there is a spare one."

      - alert: EraftCertificateEnds
        expr: min by (job, instance, file) (eraft_certificate_days_left and eraft_certificate_due == 1) < 14
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} ends in {{ $value | humanize }} days."
          description: "Replace the file; the node needs no restart."

      - alert: EraftClockWrong
        expr: abs(eraft_clock_ahead_seconds) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} from the median of all."
          description: "Run NTP on all nodes: with a second wrong clock keys expire at wrong times."

      - alert: EraftReplicasDiffer
        # Of those that took part in the last comparison: one that was away still tells of an earlier one.
        expr: >-
          count by (job, group) (count_values by (job, group) ("digest", eraft_verify_digest
          and eraft_verify_index == on (job, group) group_left () max by (job, group) (eraft_verify_index))) > 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The replicas of group {{ $labels.group }} differ."
          description: "`eraftctl verify` says which one."

      - alert: EraftUpgradeUnfinished
        expr: count by (job) (count by (job, version, level) (eraft_build_info)) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The nodes run different programs."
          description: "Restart the rest with the new one, then say `eraftctl upgrade`."
