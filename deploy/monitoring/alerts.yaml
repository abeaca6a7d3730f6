# Prometheus alert rules. The scrape job's name must contain "gyre", as in prometheus.yaml.
# After a change, run `promtool test rules alerts.test.yaml`.
groups:
  - name: gyre
    interval: 15s
    rules:
      # Events of the last 15 minutes. `increase` alone misses a new series, and what a node logs while it starts.
      - record: gyre:log_events:recent
        expr: |
          increase(gyre_log_events_total[15m]) > 0
          or (gyre_log_events_total > 0 unless last_over_time(gyre_log_events_total[1h] offset 15m))
          or (gyre_log_events_total > 0 and on (job, instance) time() - process_start_time_seconds < 900)

      # While a shard changes hands, two nodes or none may count it for a moment.
      - record: gyre:namespace_quota:share
        expr: sum by (job, namespace) (gyre_namespace_bytes) / max by (job, namespace) (gyre_namespace_quota_bytes)

      # The nodes derive it from the interval that backups report.
      - record: gyre:backup_age_max:seconds
        expr: |
          min by (job) (gyre_backup_age_max_seconds and gyre_backup_last_success_timestamp_seconds
            == on (job) group_left max by (job) (gyre_backup_last_success_timestamp_seconds))

      # A machine that is cut off sees all others down, so half of the scraped machines must agree on a failure, however
      # many nodes each has. `observer` names the machine of a scraped node, or the node itself if it has no label.
      - record: gyre:observer:info
        expr: |
          group by (job, instance, observer) (
            label_replace(gyre_machine_info, "observer", "machine $1", "machine", "(.*)")
            or on (job, instance) label_replace(gyre_ready, "observer", "$1", "instance", "(.*)"))
      - record: gyre:observers:half
        expr: count by (job) (group by (job, observer) (gyre:observer:info)) / 2
      - record: gyre:machine_down:agreed
        expr: |
          count by (job, machine) (group by (job, machine, observer) (
            gyre_machine_down * on (job, instance) group_left (observer) gyre:observer:info))
            >= on (job) group_left gyre:observers:half
      # These members get no alert of their own.
      - record: gyre:machine_down:members
        expr: group by (job, member) (gyre_member_down_info and on (job, machine) gyre:machine_down:agreed)

      # Act immediately.
      - alert: GyreMachineDown
        expr: gyre:machine_down:agreed unless on (job, machine) gyre_machine_down{reason="stopped"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Machine {{ $labels.machine }} is down"
          runbook_url: docs/operations/alerts.md#gyremachinedown
      - alert: GyreMachineStopped
        expr: gyre:machine_down:agreed and on (job, machine) gyre_machine_down{reason="stopped"}
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "The nodes of machine {{ $labels.machine }} were stopped and have not returned"
          runbook_url: docs/operations/alerts.md#gyremachinestopped
      - alert: GyreMemberDown
        expr: |
          count by (job, member, address) (group by (job, member, address, observer) (
            gyre_member_down{reason="failed"} * on (job, instance) group_left (observer) gyre:observer:info))
            >= on (job) group_left gyre:observers:half
          unless on (job, member) gyre_member_down{reason="stopped"}
          unless on (job, member) gyre:machine_down:members
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Member {{ $labels.member }} ({{ $labels.address }}) is down"
          runbook_url: docs/operations/alerts.md#gyrememberdown
      - alert: GyreMemberStopped
        expr: |
          count by (job, member, address) (gyre_member_down{reason="stopped"})
          unless on (job, member) gyre:machine_down:members
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Member {{ $labels.member }} ({{ $labels.address }}) was stopped and has not returned"
          runbook_url: docs/operations/alerts.md#gyrememberstopped
      # No `for`: the node has already waited, and has ruled out restarts and stalls.
      - alert: GyreLinkCut
        expr: gyre_link_cut == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot reach member {{ $labels.member }} ({{ $labels.address }}), which is up"
          runbook_url: docs/operations/alerts.md#gyrelinkcut
      - alert: GyreClusterUnreachable
        # With service discovery, targets vanish instead of failing.
        expr: |
          max by (job) (up{job=~".*gyre.*"}) == 0
          or (max by (job) (last_over_time(up{job=~".*gyre.*"}[1d])) unless on (job) up)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node of {{ $labels.job }} can be scraped"
          runbook_url: docs/operations/alerts.md#gyreclusterunreachable
      - alert: GyreNodeNotReady
        expr: gyre_ready == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} accepts no traffic"
          runbook_url: docs/operations/alerts.md#gyrenodenotready
      - alert: GyrePutsFailing
        expr: rate(gyre_puts_indeterminate_total[5m]) > 0.01 * rate(gyre_puts_total[5m])
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Puts at {{ $labels.instance }} do not reach their quorum"
          runbook_url: docs/operations/alerts.md#gyreputsfailing
      - alert: GyreGetsFailing
        expr: rate(gyre_gets_without_quorum_total[5m]) > 0.01 * rate(gyre_gets_total[5m])
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Gets at {{ $labels.instance }} do not reach their quorum"
          runbook_url: docs/operations/alerts.md#gyregetsfailing
      - alert: GyreDiskFull
        expr: |
          gyre_disk_free_bytes / gyre_disk_size_bytes < 0.05
          or gyre_disk_free_inodes / gyre_disk_inodes < 0.05
          or increase(gyre_disk_full_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, or nearly"
          runbook_url: docs/operations/alerts.md#gyrediskfull
      - alert: GyreDataDamaged
        expr: gyre:log_events:recent{event=~"row-damaged|database-damaged|database-broken|database-lost-commits"}
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} corrupted or lost data ({{ $labels.event }})"
          runbook_url: docs/operations/alerts.md#gyredatadamaged
      - alert: GyreClockWrong
        expr: gyre_clock_is_off == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by more than 5 s"
          runbook_url: docs/operations/alerts.md#gyreclockwrong
      - alert: GyreClockJumped
        expr: increase(gyre_clock_jumps_total[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The clock of {{ $labels.instance }} jumped by more than 5 s"
          runbook_url: docs/operations/alerts.md#gyreclockjumped
      - alert: GyreFutureTimestamps
        expr: increase(gyre_future_stamps_total[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} met keys that a clock far ahead has written"
          runbook_url: docs/operations/alerts.md#gyrefuturetimestamps
      - alert: GyreDuplicateNodeId
        expr: gyre:log_events:recent{event=~"node-id-in-use|superseded-by-another-process"}
        labels: { severity: critical }
        annotations:
          summary: "Another process has the node id of {{ $labels.instance }}"
          runbook_url: docs/operations/alerts.md#gyreduplicatenodeid
      - alert: GyreDatabaseIsACopy
        expr: gyre_actors_renewed_total > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} ran on a copied directory or an old snapshot"
          runbook_url: docs/operations/alerts.md#gyredatabaseisacopy

      # Act within hours.
      - alert: GyreNodeNotScraped
        # A machine that is down has an alert of its own.
        expr: |
          up{job=~".*gyre.*"} == 0
          unless on (job, instance) (last_over_time(gyre_machine_info[1d]) and on (job, machine) gyre:machine_down:agreed)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          runbook_url: docs/operations/alerts.md#gyrenodenotscraped
      # Hosts are not reported while a node restarts, so a rollout would otherwise end the alert and raise it again.
      - alert: GyreHostShared
        expr: max by (job, host_region, host) (max_over_time(gyre_shared_host_machines[10m])) > 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Host {{ $labels.host }} in region {{ $labels.host_region }} runs {{ $value }} of the cluster's machines: its loss may lose acknowledged writes"
          runbook_url: docs/operations/alerts.md#gyrehostshared
      - alert: GyreNodeCrashed
        # With --cores, the start time is the supervisor's, and the counter rises with each member that has crashed.
        expr: |
          (gyre_unclean_starts_total > 0 and on (job, instance) time() - process_start_time_seconds < 1800)
          or (increase(gyre_unclean_starts_total[30m]) > 0 and on (job, instance) gyre_stripe_up)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} started after a crash, a kill or a fail-stop"
          runbook_url: docs/operations/alerts.md#gyrenodecrashed
      - alert: GyreMemberRestarting
        expr: increase(gyre_stripe_restarts_total[15m]) >= 3
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.stripe }} of {{ $labels.instance }} keeps restarting"
          runbook_url: docs/operations/alerts.md#gyrememberrestarting
      - alert: GyreErrorsLogged
        expr: gyre:log_events:recent{level="error", event!~"row-damaged|database-damaged|database-broken|database-lost-commits|node-id-in-use|superseded-by-another-process"}
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} logged the error {{ $labels.event }}"
          runbook_url: docs/operations/alerts.md#gyreerrorslogged
      - alert: GyreDiskFilling
        expr: gyre_disk_free_bytes / gyre_disk_size_bytes < 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free"
          runbook_url: docs/operations/alerts.md#gyrediskfilling
      - alert: GyreInodesLow
        expr: gyre_disk_free_inodes / gyre_disk_inodes < 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} of its inodes free"
          runbook_url: docs/operations/alerts.md#gyreinodeslow
      - alert: GyreDiskSlow
        expr: gyre_disk_is_slow == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          runbook_url: docs/operations/alerts.md#gyrediskslow
      - alert: GyreReadBound
        expr: gyre_read_bound == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} needs more memory or a faster disk"
          runbook_url: docs/operations/alerts.md#gyrereadbound
      - alert: GyreReapingBehind
        expr: gyre_reaping_behind == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a backlog of rows to reap"
          runbook_url: docs/operations/alerts.md#gyrereapingbehind
      - alert: GyreIntentsStalled
        expr: gyre_transaction_stalled_intents > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Keys that unresolved transactions lock on {{ $labels.instance }}: {{ $value }}"
          runbook_url: docs/operations/alerts.md#gyreintentsstalled
      - alert: GyreDiskStalls
        expr: histogram_quantile(0.99, rate(gyre_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The slowest fsyncs of {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          runbook_url: docs/operations/alerts.md#gyrediskstalls
      - alert: GyreDiskCorrupts
        expr: gyre_anti_entropy_scrub_rows_unreadable_total + gyre_hints_unreadable_total > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found unreadable rows or hints"
          runbook_url: docs/operations/alerts.md#gyrediskcorrupts
      - alert: GyreOverloaded
        expr: rate(gyre_admission_refused_total[2m]) + rate(gyre_admission_abandoned_total[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot serve all requests of the namespace {{ $labels.namespace }}"
          runbook_url: docs/operations/alerts.md#gyreoverloaded
      - alert: GyreEventLoopSlow
        # With --cores, one slow member would vanish among the samples of the others.
        expr: |
          histogram_quantile(0.9, rate(gyre_stripe_event_loop_delay_seconds_bucket[5m])) > 0.25
          or on (job, instance) histogram_quantile(0.9, rate(gyre_event_loop_delay_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Requests at {{ $labels.instance }} wait {{ $value | humanizeDuration }} for the event loop"
          runbook_url: docs/operations/alerts.md#gyreeventloopslow
      - alert: GyreOpenFilesHigh
        expr: process_open_fds / process_max_fds > 0.7 and on (job, instance) gyre_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open files"
          runbook_url: docs/operations/alerts.md#gyreopenfileshigh
      - alert: GyreNamespaceLimited
        expr: sum by (job, namespace, reason) (rate(gyre_namespace_refused_total[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Requests of the namespace {{ $labels.namespace }} are refused as {{ $labels.reason }}"
          runbook_url: docs/operations/alerts.md#gyrenamespacelimited
      - alert: GyreQuotaExceeded
        expr: gyre:namespace_quota:share > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The namespace {{ $labels.namespace }} is above its quota, so writes that add data are refused"
          runbook_url: docs/operations/alerts.md#gyrequotaexceeded
      # It goes on firing above the quota, so that it does not look resolved.
      - alert: GyreQuotaNear
        expr: gyre:namespace_quota:share >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The namespace {{ $labels.namespace }} uses {{ $value | humanizePercentage }} of its quota"
          runbook_url: docs/operations/alerts.md#gyrequotanear
      - alert: GyreLogLinesLost
        expr: increase(gyre_log_lines_lost_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} dropped log lines of the kind {{ $labels.kind }}, because nothing read them in time"
          runbook_url: docs/operations/alerts.md#gyreloglineslost
      - alert: GyreBackupStale
        expr: time() - (max by (job) (gyre_backup_last_success_timestamp_seconds) > 0) > on (job) gyre:backup_age_max:seconds
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The last complete backup of {{ $labels.job }} ended {{ $value | humanizeDuration }} ago"
          runbook_url: docs/operations/alerts.md#gyrebackupstale
      - alert: GyreBackupMissing
        expr: max by (job) (gyre_backup_last_success_timestamp_seconds) == 0
        for: 26h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has never reported a backup"
          runbook_url: docs/operations/alerts.md#gyrebackupmissing
      - alert: GyrePeerTlsFailing
        expr: increase(gyre_peer_tls_failures_total[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} and a peer cannot connect over TLS"
          runbook_url: docs/operations/alerts.md#gyrepeertlsfailing
      - alert: GyreCertificateUnusable
        expr: gyre_peer_certificate_refused == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The certificate files of {{ $labels.instance }} are unusable, so it would not start again"
          runbook_url: docs/operations/alerts.md#gyrecertificateunusable
      - alert: GyreCertificateExpiring
        expr: gyre_peer_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The peer certificate of {{ $labels.instance }}, or its CA, expires within two weeks"
          runbook_url: docs/operations/alerts.md#gyrecertificateexpiring
      - alert: GyreHttpsCertificateUnusable
        expr: gyre_https_certificate_refused == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The HTTPS certificate files of {{ $labels.instance }} are unusable, so it keeps the previous ones"
          runbook_url: docs/operations/alerts.md#gyrehttpscertificateunusable
      - alert: GyreHttpsCertificateExpiring
        expr: gyre_https_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The HTTPS certificate of {{ $labels.instance }} expires within two weeks"
          runbook_url: docs/operations/alerts.md#gyrehttpscertificateexpiring
      - alert: GyreHintsGrowing
        expr: gyre_hints > gyre_hints offset 5m
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} stores more and more writes for an owner that is down"
          runbook_url: docs/operations/alerts.md#gyrehintsgrowing
      - alert: GyreHintsRefused
        expr: increase(gyre_hints_refused_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has used up its space for hints"
          runbook_url: docs/operations/alerts.md#gyrehintsrefused
      - alert: GyreRebalanceStalled
        expr: |
          gyre_units_to_copy > 0 and changes(gyre_units_to_copy[30m]) == 0 and gyre_units_to_copy offset 30m
          or on (job, instance) increase(gyre_log_events_total{event="rebalance-stalled"}[3m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A rebalance makes no progress, as {{ $labels.instance }} sees it"
          runbook_url: docs/operations/alerts.md#gyrerebalancestalled
      - alert: GyreRebuilding
        expr: gyre_in_doubt + gyre_rows_in_doubt > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is still rebuilding its data"
          runbook_url: docs/operations/alerts.md#gyrerebuilding
      - alert: GyreRestoreGaps
        expr: gyre_restore_gaps > 0
        labels: { severity: warning }
        annotations:
          summary: "Shards of {{ $labels.instance }} that lack data after a restore or a rollback: {{ $value }}"
          runbook_url: docs/operations/alerts.md#gyrerestoregaps
      - alert: GyreWatchesStalling
        expr: increase(gyre_watch_stalls_total[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Watches at {{ $labels.instance }} reach no majority of some shard"
          runbook_url: docs/operations/alerts.md#gyrewatchesstalling
      - alert: GyreTreesNotBuilt
        expr: gyre_anti_entropy_trees_built == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not built its Merkle trees"
          runbook_url: docs/operations/alerts.md#gyretreesnotbuilt
      - alert: GyreRepairStalled
        expr: |
          (time() - gyre_anti_entropy_last_round_timestamp_seconds > 300 unless on (job) gyre_member_down)
          or on (job, instance) increase(gyre_log_events_total{event="anti-entropy-refused"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} completes no anti-entropy round with {{ or $labels.peer "a co-owner" }}'
          runbook_url: docs/operations/alerts.md#gyrerepairstalled

      # Act within days.
      - alert: GyreVersionsMixed
        expr: count by (job) (count by (job, version) (gyre_member_versions{version!="unknown"})) > 1
        for: 1d
        labels: { severity: info }
        annotations:
          summary: "Members of {{ $labels.job }} run different versions"
          runbook_url: docs/operations/alerts.md#gyreversionsmixed
      - alert: GyreReapingPostponed
        expr: increase(gyre_reaps_postponed_total[2h]) > 0
        for: 1d
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} cannot reap tombstones"
          runbook_url: docs/operations/alerts.md#gyrereapingpostponed
      - alert: GyreReplicasDiverge
        expr: increase(gyre_anti_entropy_rows_received_total[1h]) > 0
        for: 1d
        labels: { severity: info }
        annotations:
          summary: "Anti-entropy keeps sending rows to {{ $labels.instance }}"
          runbook_url: docs/operations/alerts.md#gyrereplicasdiverge
      - alert: GyreTreeMismatch
        expr: gyre_anti_entropy_tree_mismatches_total > 0
        labels: { severity: info }
        annotations:
          summary: "A Merkle tree of {{ $labels.instance }} did not match its rows"
          runbook_url: docs/operations/alerts.md#gyretreemismatch
      - alert: GyreWatchersHigh
        expr: gyre_watchers > 8000
        for: 15m
        labels: { severity: info }
        annotations:
          summary: "Watchers at {{ $labels.instance }}: {{ $value }}"
          runbook_url: docs/operations/alerts.md#gyrewatchershigh
      - alert: GyreWatchersEvicted
        expr: increase(gyre_watch_evictions_total[10m]) > 0
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "Watchers at {{ $labels.instance }} read too slowly, and are disconnected"
          runbook_url: docs/operations/alerts.md#gyrewatchersevicted
      - alert: GyreHintsDegraded
        expr: increase(gyre_hints_degraded_total[1h]) > 0
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} has left writes for a missing owner to anti-entropy"
          runbook_url: docs/operations/alerts.md#gyrehintsdegraded
