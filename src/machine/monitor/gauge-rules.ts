/** How the gauges of a machine's members become the gauges of the machine. A test demands a rule for each gauge. */

/**
 * - `sum`, `max`, `min`: over the members that are up.
 * - `stored`: a sum that keeps the last figure of a member that is down, since its data is still on the disk.
 * - `view`: the series of one member, for what all members should see alike. Series that belong together, such as the
 *   members in each state, then come from one observer.
 * - `machine`: the supervisor has its own figure.
 */
export type GaugeRule = "sum" | "stored" | "max" | "min" | "view" | "machine";

export const GAUGE_RULES: Readonly<Record<string, GaugeRule>> = {
  gyre_ready: "machine",
  // The counters began when the supervisor did.
  process_start_time_seconds: "machine",

  process_resident_memory_bytes: "sum",
  // The limit is for each process, so the quotient must be that of the member which is closest to it.
  process_open_fds: "max",
  process_max_fds: "min",

  gyre_build_info: "view",
  gyre_machine_info: "view",
  gyre_members: "view",
  gyre_member_versions: "view",
  gyre_member_down: "view",
  gyre_member_down_info: "view",
  gyre_cluster_version: "view",
  gyre_machines: "view",
  gyre_machine_down: "view",
  gyre_shared_host_machines: "view",
  gyre_namespace_quota_bytes: "view",
  gyre_backup_last_success_timestamp_seconds: "view",
  gyre_backup_interval_seconds: "view",
  gyre_backup_age_max_seconds: "view",
  gyre_clock_offset_milliseconds: "view",

  gyre_keys: "stored",
  gyre_rows: "stored",
  gyre_stored_bytes: "stored",
  gyre_hints: "stored",
  gyre_hint_bytes: "stored",
  gyre_left_over_rows: "stored",
  gyre_rows_in_doubt: "stored",
  gyre_units_to_copy: "stored",
  gyre_restore_gaps: "stored",

  // Not `stored`: other owners count the shards of a member that is down.
  gyre_namespace_keys: "sum",
  gyre_namespace_bytes: "sum",
  gyre_namespace_expired_bytes: "sum",
  gyre_cache_records: "sum",
  gyre_cache_bytes: "sum",
  gyre_stale_cache_keys: "sum",
  gyre_stale_cache_bytes: "sum",
  gyre_anti_entropy_tree_bytes: "sum",
  gyre_admission_waiting: "sum",
  gyre_peer_queue_messages: "sum",
  gyre_transaction_pending_rows: "sum",
  gyre_transaction_stalled_intents: "sum",
  gyre_watchers: "sum",
  gyre_watch_queued_bytes: "sum",

  // The machine has a fault if any member has it.
  gyre_in_doubt: "max",
  gyre_link_cut: "max",
  gyre_cut_links: "max",
  gyre_clock_is_off: "max",
  gyre_disk_is_slow: "max",
  gyre_read_bound: "max",
  gyre_reading_ahead: "max",
  gyre_reaping_behind: "max",
  gyre_reap_backlog_seconds: "max",
  gyre_transfer_thread_share: "max",
  gyre_transfer_yielding: "max",
  gyre_peer_certificate_refused: "max",
  gyre_https_certificate_refused: "max",
  gyre_anti_entropy_trees_built: "min",
  gyre_anti_entropy_last_round_timestamp_seconds: "min",
  gyre_peer_certificate_expiry_timestamp_seconds: "min",
  gyre_https_certificate_expiry_timestamp_seconds: "min",

  // The members share one disk, and each reports all of it.
  gyre_disk_size_bytes: "min",
  gyre_disk_free_bytes: "min",
  gyre_disk_inodes: "min",
  gyre_disk_free_inodes: "min",
};
