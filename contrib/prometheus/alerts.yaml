# Alert rules for Plasma. They expect one cluster per job. See docs/guides/monitoring.md.
#
# Each expression is joined with plasma_node_info where its metric also exists in etcd or in other
# programs, so that one Prometheus can scrape both.
groups:
  - name: plasma-availability
    rules:
      - alert: PlasmaNodeDown
        expr: up == 0 and on (job) last_over_time(plasma_node_info[1d])
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: Start the node. If its machine is lost, see docs/guides/membership.md#replacing-a-dead-machine.

      - alert: PlasmaNoLeader
        expr: etcd_server_has_leader == 0 and on (job, instance) plasma_node_info{role!="store"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no Chainfire leader"
          description: The node cannot reach a majority of the voters. Run plasma doctor on it.

      - alert: PlasmaRegionsUnavailable
        expr: plasma_findings{cause="regions-unavailable"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Some regions have no majority, so their keys, actors and workflows are unavailable"
          description: The gauge plasma_placement_unavailable_regions has their number. Start the nodes that are down. If they are lost, see docs/guides/recovery.md.

      - alert: PlasmaRegionsUnderReplicated
        expr: max by (job) (plasma_placement_underreplicated_regions) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} regions have fewer live replicas than they should"
          description: plasma status says what the cluster can still lose. See docs/guides/fault-tolerance.md.

      - alert: PlasmaFrequentElections
        expr: increase(plasma_leader_changes_total[15m]) > 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.group }} keeps changing, as seen by {{ $labels.instance }}"
          description: Check for slow disks, blocked threads and packet loss.

      - alert: PlasmaLinkDown
        expr: etcd_network_active_peers == 0 and on (job, instance) plasma_node_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.Local }} has no link to {{ $labels.Remote }}"
          description: If both nodes run, see docs/guides/troubleshooting.md.

      - alert: PlasmaActorFailed
        expr: plasma_findings{cause="component-failed"} > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A component of {{ $labels.instance }} is not running"
          description: The node's /status page and log name it. See docs/guides/recovery.md.

      - alert: PlasmaOtherFinding
        # This covers every finding of plasma status that has no alert of its own.
        expr: max by (job, cause) (plasma_findings{cause!~"regions-unavailable|component-failed|quota-alarm|corrupt-alarm|disk-full|backup-old|collection-stalled|no-code|certificate|certificate-invalid|no-leader"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has the problem {{ $labels.cause }}"
          description: Run plasma status, which names the node and the remedy.

      - alert: PlasmaRequestsFailing
        expr: |
          sum by (job, instance) (rate(grpc_server_handled_total{grpc_code=~"Unknown|Internal|DataLoss|Unavailable|DeadlineExceeded"}[5m]))
            / sum by (job, instance) (rate(grpc_server_handled_total[5m])) > 0.05
            and on (job, instance) plasma_node_info
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls to {{ $labels.instance }} fail"
          description: The dashboard shows the methods and status codes.

      - alert: PlasmaMembershipChangeStuck
        expr: max by (job, role, state) (plasma_members{state=~"joining|leaving"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A {{ $labels.role }} has been {{ $labels.state }} for an hour"
          description: plasma member list shows what it waits for.

  - name: plasma-data
    rules:
      - alert: PlasmaAlarmRaised
        expr: max by (job, cause) (plasma_findings{cause=~"quota-alarm|corrupt-alarm"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "Chainfire has an alarm: {{ $labels.cause }}"
          description: See docs/guides/chainfire.md#alarms.

      - alert: PlasmaMembersDiffer
        # Twice the default of limits.corruptCheckSeconds.
        expr: increase(plasma_hash_mismatches_total[2h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} found that the members' Chainfire data differs"
          description: See docs/guides/chainfire.md#corruption.

      - alert: PlasmaQuotaNearlyFull
        expr: |
          etcd_mvcc_db_total_size_in_use_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
            and on (job, instance) plasma_node_info
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Chainfire uses {{ $value | humanizePercentage }} of its quota on {{ $labels.instance }}"
          description: Compact the history, or raise the quota. See docs/guides/chainfire.md#the-quota.

      - alert: PlasmaDiskFilling
        expr: predict_linear(plasma_disk_free_bytes[1h], 4 * 3600) < plasma_disk_min_free_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will run out of disk space within four hours"
          description: See docs/guides/troubleshooting.md#disk-space.

      - alert: PlasmaDiskFull
        expr: plasma_findings{cause="disk-full"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is short of disk space"
          description: Free space on its volume. See docs/guides/troubleshooting.md#disk-space.

      - alert: PlasmaBackupTooOld
        # Every node reports this, so the alert outlives the nodes that have taken the backups.
        expr: max by (job) (plasma_findings{cause="backup-old"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Scheduled backups have stopped"
          description: Run plasma status, which says where. See docs/guides/backup.md.

      - alert: PlasmaBackupFailed
        expr: increase(plasma_backup_failures_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A scheduled backup failed on {{ $labels.instance }}"
          description: The node's log gives the cause. See docs/guides/backup.md.

      - alert: PlasmaGarbageCollectionStalled
        expr: max by (job) (plasma_placement_safe_point_age_ms) > 2 * 3600 * 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: FlareDB has not collected old versions for two hours
          description: Look for a region without a leader, with plasma flare region ls.

      - alert: PlasmaActorCollectionStalled
        expr: plasma_findings{cause="collection-stalled"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The remains of durable actors have not been collected for a day
          description: plasma status names the region or the message that holds the collection back. A receiver takes none while its dead letters are full.

      - alert: PlasmaDeadLetters
        expr: sum by (job, kind) (increase(plasma_actor_dead_letters_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Actors of kind {{ $labels.kind }} have new dead letters"
          description: List them with plasma actor dead-letters. Fix the cause, and replay or discard them.

      - alert: PlasmaReportedErrors
        expr: sum by (job, kind) (increase(plasma_actor_reported_errors_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Kind {{ $labels.kind }} has newly parked runs, or has reported other errors"
          description: The log has the stack.

      - alert: PlasmaParkedRuns
        expr: sum by (job, kind) (plasma_workflow_parked_runs) > 0
        labels: { severity: warning }
        annotations:
          summary: "Workflow {{ $labels.kind }} has parked runs"
          description: List them with plasma workflow list KIND --status parked, and deploy a fix.

      - alert: PlasmaActorBacklog
        expr: max by (job, effect) (plasma_actor_backlog_age_seconds) > 15 * 60
        labels: { severity: warning }
        annotations:
          summary: 'Work has waited for 15 minutes: {{ or $labels.effect "timers and tasks" }}'
          description: Raise the effect's concurrency, or add nodes or user threads. If it has a queue, see plasma queue list.

      - alert: PlasmaDeploymentFailed
        expr: plasma_findings{cause="no-code"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot run the deployed code"
          description: Calls to the actors that it hosts fail. Fix the cause in its log, or stop the node.

      - alert: PlasmaAuditChainDamaged
        # The counter is absent until its first event, which increase() would miss.
        expr: plasma_audit_changes_damaged_total > 0
        labels: { severity: critical }
        annotations:
          summary: The audit log of administrative changes fails verification
          description: See docs/reference/iam.md#audit-log.

  - name: plasma-hosts
    rules:
      - alert: PlasmaSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(plasma_batch_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One in 100 writes of {{ $labels.instance }} takes {{ $value | humanizeDuration }} or more"
          description: A slow disk delays clients and can cause elections.

      - alert: PlasmaSlowHandlers
        expr: histogram_quantile(0.99, sum by (job, kind, handler, le) (rate(plasma_actor_handler_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One in 100 runs of {{ $labels.kind }}.{{ $labels.handler }} takes {{ $value | humanizeDuration }} or more"
          description: It delays all actors of its thread. Make it do less at a time, or move the work to an effect.

      - alert: PlasmaSlowEffects
        expr: histogram_quantile(0.5, sum by (job, effect, le) (rate(plasma_actor_effect_seconds_bucket[5m]))) > 15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Half of the attempts of {{ $labels.effect }} take {{ $value | humanizeDuration }} or more"
          description: Check the service that it calls. The threshold is half of the default timeout; exclude effects that are meant to take long.

      - alert: PlasmaTimersLate
        expr: histogram_quantile(0.99, sum by (job, kind, le) (rate(plasma_actor_timer_lag_seconds_bucket[5m]))) > 10
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One in 100 timers of {{ $labels.kind }} is late by {{ $value | humanizeDuration }} or more"
          description: Look for slow handlers, and for postponed ones in the log. If too many timers are due at once, spread them or add nodes.

      - alert: PlasmaThreadBlocked
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(plasma_event_loop_lag_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A thread of {{ $labels.instance }} is often blocked for {{ $value | humanizeDuration }}"
          description: Check for CPU contention, swapping and slow actor handlers.

      - alert: PlasmaCertificateExpiring
        expr: plasma_findings{cause=~"certificate|certificate-invalid"} > 0
        labels: { severity: warning }
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires within 30 days, or is invalid"
          description: Renew it with plasma cert renew. The node needs no restart.

      - alert: PlasmaSettingsDiffer
        expr: max by (job) (plasma_shared_settings_checksum) != min by (job) (plasma_shared_settings_checksum)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: Some nodes run with other settings than the rest
          description: plasma doctor names the keys. Give all nodes the same values, and reload or restart them.

      - alert: PlasmaClockOffset
        expr: abs(plasma_clock_offset_seconds) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from cluster time"
          description: See docs/guides/troubleshooting.md#clocks.
