/** For each alert rule, series that make it fire: one sample per minute, in promtool's notation. */

/** A histogram whose observations are all between `seconds` and twice that. */
const slow = (name: string, seconds = 1) => ({
  [`${name}_bucket{le="${seconds}"}`]: '0x70',
  [`${name}_bucket{le="${2 * seconds}"}`]: '0+60x70',
  [`${name}_bucket{le="+Inf"}`]: '0+60x70',
})

export const FIRING: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  PlasmaNodeDown: { 'plasma_node_info{role="voter"}': '1 stale', 'up{}': '1 0x70' },
  PlasmaNoLeader: { 'etcd_server_has_leader{}': '0x70' },
  PlasmaRegionsUnavailable: { 'plasma_placement_unavailable_regions{}': '1x70' },
  PlasmaRegionsUnderReplicated: { 'plasma_placement_underreplicated_regions{}': '1x70' },
  PlasmaFrequentElections: { 'plasma_leader_changes_total{group="system"}': '0+1x70' },
  PlasmaLinkDown: { 'etcd_network_active_peers{Remote="n2"}': '0x70' },
  PlasmaActorFailed: { 'plasma_shard_failed_actors{}': '1x70' },
  PlasmaRequestsFailing: {
    'grpc_server_handled_total{grpc_code="OK"}': '0+90x70',
    'grpc_server_handled_total{grpc_code="Unavailable"}': '0+10x70',
  },
  PlasmaMembershipChangeStuck: { 'plasma_members{role="store",state="leaving"}': '1x70' },
  PlasmaAlarmRaised: { 'etcd_debugging_server_alarms{alarm_type="NOSPACE"}': '1x70' },
  PlasmaMembersDiffer: { 'plasma_hash_mismatches_total{}': '0x60 1x10' },
  PlasmaQuotaNearlyFull: {
    'etcd_mvcc_db_total_size_in_use_in_bytes{}': '90x70',
    'etcd_server_quota_backend_bytes{}': '100x70',
  },
  PlasmaDiskFilling: {
    'plasma_disk_free_bytes{}': '1000-5x70',
    'plasma_disk_min_free_bytes{}': '100x70',
  },
  PlasmaDiskFull: {
    'plasma_disk_free_bytes{}': '1000x68 99 99',
    'plasma_disk_min_free_bytes{}': '100x70',
  },
  PlasmaBackupTooOld: { 'plasma_backup_age_seconds{}': '7200+60x70' },
  PlasmaBackupFailed: { 'plasma_backup_failures_total{}': '0x60 1x10' },
  PlasmaGarbageCollectionStalled: { 'plasma_placement_safe_point_age_ms{}': '7200000+60000x70' },
  PlasmaActorCollectionStalled: { 'plasma_placement_watermark_age_seconds{}': '86400+60x70' },
  PlasmaDeadLetters: { 'plasma_actor_dead_letters_total{kind="order"}': '0x60 1x10' },
  PlasmaReportedErrors: { 'plasma_actor_reported_errors_total{kind="order"}': '0x60 1x10' },
  PlasmaParkedRuns: { 'plasma_workflow_parked_runs{kind="order"}': '0x66 1x3' },
  PlasmaActorBacklog: { 'plasma_actor_backlog_age_seconds{effect="mail"}': '0+60x70' },
  PlasmaDeploymentFailed: { 'plasma_deployment_failed{}': '1x70' },
  PlasmaAuditChainDamaged: { 'plasma_audit_changes_damaged_total{}': '1x70' },
  PlasmaSlowDisk: slow('plasma_batch_seconds'),
  PlasmaSlowHandlers: slow('plasma_actor_handler_seconds'),
  PlasmaSlowEffects: slow('plasma_actor_effect_seconds', 30),
  PlasmaTimersLate: slow('plasma_actor_timer_lag_seconds', 30),
  PlasmaThreadBlocked: slow('plasma_event_loop_lag_seconds'),
  // The time of promtool's tests begins at 0, so this certificate has less than 13 days left.
  PlasmaCertificateExpiring: {
    'plasma_certificate_expiry_timestamp_seconds{}': `${13 * 86_400}x70`,
  },
  PlasmaSettingsDiffer: {
    'plasma_shared_settings_checksum{node="n1"}': '1x70',
    'plasma_shared_settings_checksum{node="n2"}': '2x70',
  },
  PlasmaClockOffset: { 'plasma_clock_offset_seconds{}': '-6x70' },
}
