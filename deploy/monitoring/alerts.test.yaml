# promtool test rules alerts.test.yaml
# In most cases the instance "a" must fire, and "b" comes close but must not.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  # Machine a has most nodes and is cut off. It sees b down, but only the others' view counts.
  - name: GyreMachineDown
    interval: 1m
    input_series:
      - { series: 'gyre_ready{job="gyre",instance="a1"}', values: 1x40 }
      - { series: 'gyre_machine_info{job="gyre",instance="a1",machine="a"}', values: 1x40 }
      - { series: 'gyre_ready{job="gyre",instance="a2"}', values: 1x40 }
      - { series: 'gyre_machine_info{job="gyre",instance="a2",machine="a"}', values: 1x40 }
      - { series: 'gyre_ready{job="gyre",instance="a3"}', values: 1x40 }
      - { series: 'gyre_machine_info{job="gyre",instance="a3",machine="a"}', values: 1x40 }
      - { series: 'gyre_ready{job="gyre",instance="b1"}', values: 1x40 }
      - { series: 'gyre_machine_info{job="gyre",instance="b1",machine="b"}', values: 1x40 }
      - { series: 'gyre_ready{job="gyre",instance="c1"}', values: 1x40 }
      - { series: 'gyre_machine_info{job="gyre",instance="c1",machine="c"}', values: 1x40 }
      - {
          series: 'gyre_machine_down{job="gyre",instance="a1",machine="b",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="a1",member="b1",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="a1",member="b1",machine="b"}',
          values: 1x40,
        }
      - {
          series: 'gyre_machine_down{job="gyre",instance="a2",machine="b",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="a2",member="b1",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="a2",member="b1",machine="b"}',
          values: 1x40,
        }
      - {
          series: 'gyre_machine_down{job="gyre",instance="a3",machine="b",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="a3",member="b1",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="a3",member="b1",machine="b"}',
          values: 1x40,
        }
      - {
          series: 'gyre_machine_down{job="gyre",instance="b1",machine="a",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="b1",member="a1",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="b1",member="a1",machine="a"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="b1",member="a2",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="b1",member="a2",machine="a"}',
          values: 1x40,
        }
      - {
          series: 'gyre_machine_down{job="gyre",instance="c1",machine="a",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="c1",member="a1",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="c1",member="a1",machine="a"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="c1",member="a2",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="c1",member="a2",machine="a"}',
          values: 1x40,
        }
    promql_expr_test:
      - expr: count by (machine) (ALERTS{alertname="GyreMachineDown",alertstate="firing"})
        eval_time: 0m
        exp_samples: []
      - expr: count by (machine) (ALERTS{alertname="GyreMachineDown",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{machine="a"}', value: 1 }
      - expr: count(ALERTS{alertname=~"GyreMember.*|GyreMachineStopped"})
        eval_time: 15m
        exp_samples: []
  # Machine a was stopped, and is one alert. Of machine b only one member has failed, which has its own.
  - name: GyreMachineStopped
    interval: 1m
    input_series:
      - { series: 'gyre_ready{job="gyre",instance="a1"}', values: 1 stale }
      - { series: 'gyre_machine_info{job="gyre",instance="a1",machine="a"}', values: 1 stale }
      - { series: 'up{job="gyre",instance="a1"}', values: 1 0x40 }
      - { series: 'gyre_ready{job="gyre",instance="b1"}', values: 1x40 }
      - { series: 'gyre_machine_info{job="gyre",instance="b1",machine="b"}', values: 1x40 }
      - { series: 'up{job="gyre",instance="b1"}', values: 1x40 }
      - { series: 'gyre_ready{job="gyre",instance="c1"}', values: 1x40 }
      - { series: 'gyre_machine_info{job="gyre",instance="c1",machine="c"}', values: 1x40 }
      - {
          series: 'gyre_machine_down{job="gyre",instance="b1",machine="a",reason="stopped"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="b1",member="a1",reason="stopped"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="b1",member="a1",machine="a"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="b1",member="b2",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="b1",member="b2",machine="b"}',
          values: 1x40,
        }
      - {
          series: 'gyre_machine_down{job="gyre",instance="c1",machine="a",reason="stopped"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="c1",member="a1",reason="stopped"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="c1",member="a1",machine="a"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="c1",member="b2",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down_info{job="gyre",instance="c1",member="b2",machine="b"}',
          values: 1x40,
        }
    promql_expr_test:
      - expr: count by (machine) (ALERTS{alertname="GyreMachineStopped",alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (machine) (ALERTS{alertname="GyreMachineStopped",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{machine="a"}', value: 1 }
      - expr: count by (member) (ALERTS{alertname="GyreMemberDown",alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{member="b2"}', value: 1 }
      - expr: count(ALERTS{alertname=~"GyreMachineDown|GyreMemberStopped|GyreNodeNotScraped"})
        eval_time: 15m
        exp_samples: []
  - name: GyreMemberDown
    interval: 1m
    input_series:
      - { series: 'gyre_ready{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_ready{job="gyre",instance="b"}', values: 1x40 }
      - { series: 'gyre_ready{job="gyre",instance="c"}', values: 1x40 }
      - {
          series: 'gyre_member_down{job="gyre",instance="a",member="c",address="http://c",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="b",member="c",address="http://c",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="c",member="a",address="http://a",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="c",member="b",address="http://b",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="a",member="d",address="http://d",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="c",member="d",address="http://d",reason="failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="b",member="d",address="http://d",reason="stopped"}',
          values: 1x40,
        }
    promql_expr_test:
      - expr: count by (member) (ALERTS{alertname="GyreMemberDown",alertstate="firing"})
        eval_time: 0m
        exp_samples: []
      - expr: count by (member) (ALERTS{alertname="GyreMemberDown",alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{member="c"}', value: 1 }
  - name: GyreMemberStopped
    interval: 1m
    input_series:
      - {
          series: 'gyre_member_down{job="gyre",instance="a",member="c",address="http://c",reason="stopped"}',
          values: 1x40,
        }
      - {
          series: 'gyre_member_down{job="gyre",instance="a",member="b",address="http://b",reason="stopped"}',
          values: 1x8 stale,
        }
    promql_expr_test:
      - expr: count by (member) (ALERTS{alertname="GyreMemberStopped",alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (member) (ALERTS{alertname="GyreMemberStopped",alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - { labels: '{member="c"}', value: 1 }
  - name: GyreLinkCut
    interval: 1m
    input_series:
      - {
          series: 'gyre_link_cut{job="gyre",instance="a",member="c",address="http://c"}',
          values: _ _ _ 1x40,
        }
      - {
          series: 'gyre_link_cut{job="gyre",instance="b",member="c",address="http://c"}',
          values: 1 1 stale,
        }
    promql_expr_test:
      - expr: count by (instance, member) (ALERTS{alertname="GyreLinkCut",alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{instance="a",member="c"}', value: 1 }
  - name: GyreClusterUnreachable
    interval: 1m
    input_series:
      - { series: 'up{job="gyre",instance="a"}', values: 0x40 }
      - { series: 'up{job="gyre",instance="b"}', values: 1x4 0x40 }
      - { series: 'up{job="nginx",instance="c"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="GyreClusterUnreachable",alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="GyreClusterUnreachable",alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{job="gyre"}', value: 1 }
  - name: GyreClusterUnreachable, when the targets vanish
    interval: 1m
    input_series:
      - { series: 'up{job="shop/gyre",instance="a"}', values: 1x4 stale }
      - { series: 'up{job="blog/gyre",instance="a"}', values: 1x4 stale }
      - { series: 'up{job="blog/gyre",instance="b"}', values: 1x40 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="GyreClusterUnreachable",alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{job="shop/gyre"}', value: 1 }
  - name: GyreNodeNotReady
    interval: 1m
    input_series:
      - { series: 'gyre_ready{job="gyre",instance="a"}', values: 0x40 }
      - { series: 'gyre_ready{job="gyre",instance="b"}', values: 1x8 0 0 1x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreNodeNotReady",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyrePutsFailing
    interval: 1m
    input_series:
      - { series: 'gyre_puts_indeterminate_total{job="gyre",instance="a"}', values: 0+11x40 }
      - { series: 'gyre_puts_indeterminate_total{job="gyre",instance="b"}', values: 0+9x40 }
      - { series: 'gyre_puts_total{job="gyre",instance="a"}', values: 0+1000x40 }
      - { series: 'gyre_puts_total{job="gyre",instance="b"}', values: 0+1000x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyrePutsFailing",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreGetsFailing
    interval: 1m
    input_series:
      - { series: 'gyre_gets_without_quorum_total{job="gyre",instance="a"}', values: 0+11x40 }
      - { series: 'gyre_gets_without_quorum_total{job="gyre",instance="b"}', values: 0+9x40 }
      - { series: 'gyre_gets_total{job="gyre",instance="a"}', values: 0+1000x40 }
      - { series: 'gyre_gets_total{job="gyre",instance="b"}', values: 0+1000x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreGetsFailing",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreDiskFull
    interval: 1m
    input_series:
      - { series: 'gyre_disk_free_bytes{job="gyre",instance="a"}', values: 4x40 }
      - { series: 'gyre_disk_free_bytes{job="gyre",instance="b"}', values: 6x40 }
      - { series: 'gyre_disk_size_bytes{job="gyre",instance="a"}', values: 100x40 }
      - { series: 'gyre_disk_size_bytes{job="gyre",instance="b"}', values: 100x40 }
      - { series: 'gyre_disk_full_total{job="gyre",instance="c"}', values: 0x9 1x30 }
      - { series: 'gyre_disk_free_inodes{job="gyre",instance="b"}', values: 6x40 }
      - { series: 'gyre_disk_free_inodes{job="gyre",instance="d"}', values: 4x40 }
      - { series: 'gyre_disk_inodes{job="gyre",instance="b"}', values: 100x40 }
      - { series: 'gyre_disk_inodes{job="gyre",instance="d"}', values: 100x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreDiskFull",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="d"}', value: 1 }
          - { labels: '{instance="a"}', value: 1 }
          - { labels: '{instance="c"}', value: 1 }
  - name: GyreDataDamaged
    interval: 1m
    input_series:
      - {
          series: 'gyre_log_events_total{job="gyre",instance="a",level="error",event="row-damaged"}',
          values: 0x9 1x30,
        }
      - {
          series: 'gyre_log_events_total{job="gyre",instance="b",level="error",event="row-damaged"}',
          values: 3x40,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreDataDamaged",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreClockWrong
    interval: 1m
    input_series:
      - { series: 'gyre_clock_is_off{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_clock_is_off{job="gyre",instance="b"}', values: 1 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreClockWrong",alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreClockJumped
    interval: 1m
    input_series:
      - { series: 'gyre_clock_jumps_total{job="gyre",instance="a"}', values: 0x9 1x30 }
      - { series: 'gyre_clock_jumps_total{job="gyre",instance="b"}', values: 3x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreClockJumped",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreFutureTimestamps
    interval: 1m
    input_series:
      - { series: 'gyre_future_stamps_total{job="gyre",instance="a"}', values: 0x9 1x30 }
      - { series: 'gyre_future_stamps_total{job="gyre",instance="b"}', values: 3x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreFutureTimestamps",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreDuplicateNodeId, logged again by the next process
    interval: 1m
    input_series:
      - {
          series: 'gyre_log_events_total{job="gyre",instance="a",level="error",event="node-id-in-use"}',
          values: 1x40,
        }
      - {
          series: 'gyre_log_events_total{job="gyre",instance="b",level="error",event="node-id-in-use"}',
          values: 1x40,
        }
      - { series: 'process_start_time_seconds{job="gyre",instance="a"}', values: 0x29 1800x10 }
      - { series: 'process_start_time_seconds{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreDuplicateNodeId",alertstate="firing"})
        eval_time: 25m
        exp_samples: []
      - expr: count by (instance) (ALERTS{alertname="GyreDuplicateNodeId",alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreDatabaseIsACopy
    interval: 1m
    input_series:
      - { series: 'gyre_actors_renewed_total{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_actors_renewed_total{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreDatabaseIsACopy",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreNodeNotScraped
    interval: 1m
    input_series:
      - { series: 'up{job="gyre",instance="a"}', values: 0x40 }
      - { series: 'up{job="gyre",instance="b"}', values: 1x8 0x8 1x20 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreNodeNotScraped",alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreHostShared
    interval: 1m
    input_series:
      - series: 'gyre_shared_host_machines{job="gyre",instance="a",host_region="eu",host="shared"}'
        values: 2x20 stale _x3 2x20
      - series: 'gyre_shared_host_machines{job="gyre",instance="b",host_region="eu",host="shared"}'
        values: 2x20 stale _x3 2x20
      - series: 'gyre_shared_host_machines{job="gyre",instance="a",host_region="eu",host="left"}'
        values: 2x10 stale
    promql_expr_test:
      - expr: count by (host) (ALERTS{alertname="GyreHostShared",alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - { labels: '{host="shared"}', value: 1 }
  - name: GyreNodeCrashed
    interval: 1m
    input_series:
      - { series: 'gyre_unclean_starts_total{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_unclean_starts_total{job="gyre",instance="b"}', values: 1x40 }
      - { series: 'process_start_time_seconds{job="gyre",instance="a"}', values: 1800x40 }
      - { series: 'process_start_time_seconds{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreNodeCrashed",alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  # Both supervisors have run for long. A member of a crashes now, and one of b did before.
  - name: GyreNodeCrashed with --cores
    interval: 1m
    input_series:
      - { series: 'gyre_unclean_starts_total{job="gyre",instance="a"}', values: 0x32 1x8 }
      - { series: 'gyre_unclean_starts_total{job="gyre",instance="b"}', values: 1x40 }
      - { series: 'gyre_stripe_up{job="gyre",instance="a",stripe="0"}', values: 1x40 }
      - { series: 'gyre_stripe_up{job="gyre",instance="b",stripe="0"}', values: 1x40 }
      - { series: 'process_start_time_seconds{job="gyre",instance="a"}', values: 0x40 }
      - { series: 'process_start_time_seconds{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreNodeCrashed",alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreMemberRestarting
    interval: 1m
    input_series:
      - {
          series: 'gyre_stripe_restarts_total{job="gyre",instance="a",stripe="1"}',
          values: 0x15 1 2 3x5,
        }
      - {
          series: 'gyre_stripe_restarts_total{job="gyre",instance="b",stripe="1"}',
          values: 7x15 8 9x6,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreMemberRestarting",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreErrorsLogged
    interval: 1m
    input_series:
      - {
          series: 'gyre_log_events_total{job="gyre",instance="a",level="error",event="request-failed"}',
          values: _x19 1x20,
        }
      - {
          series: 'gyre_log_events_total{job="gyre",instance="b",level="error",event="request-failed"}',
          values: 1x40,
        }
      - {
          series: 'gyre_log_events_total{job="gyre",instance="c",level="warn",event="member-down"}',
          values: 0+1x40,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreErrorsLogged",alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreDiskFilling
    interval: 1m
    input_series:
      - { series: 'gyre_disk_free_bytes{job="gyre",instance="a"}', values: 14x40 }
      - { series: 'gyre_disk_free_bytes{job="gyre",instance="b"}', values: 16x40 }
      - { series: 'gyre_disk_size_bytes{job="gyre",instance="a"}', values: 100x40 }
      - { series: 'gyre_disk_size_bytes{job="gyre",instance="b"}', values: 100x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreDiskFilling",alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreInodesLow
    interval: 1m
    input_series:
      - { series: 'gyre_disk_free_inodes{job="gyre",instance="a"}', values: 14x40 }
      - { series: 'gyre_disk_free_inodes{job="gyre",instance="b"}', values: 16x40 }
      - { series: 'gyre_disk_inodes{job="gyre",instance="a"}', values: 100x40 }
      - { series: 'gyre_disk_inodes{job="gyre",instance="b"}', values: 100x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreInodesLow",alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreDiskSlow
    interval: 1m
    input_series:
      - { series: 'gyre_disk_is_slow{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_disk_is_slow{job="gyre",instance="b"}', values: 1 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreDiskSlow",alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreReadBound
    interval: 1m
    input_series:
      - { series: 'gyre_read_bound{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_read_bound{job="gyre",instance="b"}', values: 0x20 1x20 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreReadBound",alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreReapingBehind
    interval: 1m
    input_series:
      - { series: 'gyre_reaping_behind{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_reaping_behind{job="gyre",instance="b"}', values: 0x20 1x20 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreReapingBehind",alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreIntentsStalled
    interval: 1m
    input_series:
      - { series: 'gyre_transaction_stalled_intents{job="gyre",instance="a"}', values: 2x40 }
      - { series: 'gyre_transaction_stalled_intents{job="gyre",instance="b"}', values: 0x29 1x10 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreIntentsStalled",alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreDiskStalls
    interval: 1m
    input_series:
      - {
          series: 'gyre_fsync_duration_seconds_bucket{job="gyre",instance="a",le="0.5"}',
          values: 0+90x40,
        }
      - {
          series: 'gyre_fsync_duration_seconds_bucket{job="gyre",instance="b",le="0.5"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_fsync_duration_seconds_bucket{job="gyre",instance="a",le="1"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_fsync_duration_seconds_bucket{job="gyre",instance="b",le="1"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_fsync_duration_seconds_bucket{job="gyre",instance="a",le="+Inf"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_fsync_duration_seconds_bucket{job="gyre",instance="b",le="+Inf"}',
          values: 0+100x40,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreDiskStalls",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreDiskCorrupts
    interval: 1m
    input_series:
      - {
          series: 'gyre_anti_entropy_scrub_rows_unreadable_total{job="gyre",instance="a"}',
          values: 0x40,
        }
      - {
          series: 'gyre_anti_entropy_scrub_rows_unreadable_total{job="gyre",instance="b"}',
          values: 0x40,
        }
      - { series: 'gyre_hints_unreadable_total{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_hints_unreadable_total{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreDiskCorrupts",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreOverloaded
    interval: 1m
    input_series:
      - { series: 'gyre_admission_refused_total{job="gyre",instance="a"}', values: 0+1x40 }
      - { series: 'gyre_admission_refused_total{job="gyre",instance="b"}', values: 0x8 1x30 }
      - { series: 'gyre_admission_abandoned_total{job="gyre",instance="a"}', values: 0x40 }
      - { series: 'gyre_admission_abandoned_total{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreOverloaded",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreEventLoopSlow
    interval: 1m
    input_series:
      - {
          series: 'gyre_event_loop_delay_seconds_bucket{job="gyre",instance="a",le="0.25"}',
          values: 0+80x40,
        }
      - {
          series: 'gyre_event_loop_delay_seconds_bucket{job="gyre",instance="b",le="0.25"}',
          values: 0+95x40,
        }
      - {
          series: 'gyre_event_loop_delay_seconds_bucket{job="gyre",instance="a",le="0.5"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_event_loop_delay_seconds_bucket{job="gyre",instance="b",le="0.5"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_event_loop_delay_seconds_bucket{job="gyre",instance="a",le="+Inf"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_event_loop_delay_seconds_bucket{job="gyre",instance="b",le="+Inf"}',
          values: 0+100x40,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreEventLoopSlow",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreEventLoopSlow with --cores
    interval: 1m
    input_series:
      - {
          series: 'gyre_stripe_event_loop_delay_seconds_bucket{job="gyre",instance="a",stripe="3",le="0.25"}',
          values: 0+80x40,
        }
      - {
          series: 'gyre_stripe_event_loop_delay_seconds_bucket{job="gyre",instance="a",stripe="3",le="0.5"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_stripe_event_loop_delay_seconds_bucket{job="gyre",instance="a",stripe="3",le="+Inf"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_stripe_event_loop_delay_seconds_bucket{job="gyre",instance="b",stripe="3",le="0.25"}',
          values: 0+95x40,
        }
      - {
          series: 'gyre_stripe_event_loop_delay_seconds_bucket{job="gyre",instance="b",stripe="3",le="0.5"}',
          values: 0+100x40,
        }
      - {
          series: 'gyre_stripe_event_loop_delay_seconds_bucket{job="gyre",instance="b",stripe="3",le="+Inf"}',
          values: 0+100x40,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreEventLoopSlow",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreOpenFilesHigh
    interval: 1m
    input_series:
      - { series: 'process_open_fds{job="gyre",instance="a"}', values: 71x40 }
      - { series: 'process_open_fds{job="gyre",instance="b"}', values: 69x40 }
      - { series: 'process_max_fds{job="gyre",instance="a"}', values: 100x40 }
      - { series: 'process_max_fds{job="gyre",instance="b"}', values: 100x40 }
      - { series: 'gyre_build_info{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_build_info{job="gyre",instance="b"}', values: 1x40 }
      - { series: 'process_open_fds{job="gyre",instance="c"}', values: 99x40 }
      - { series: 'process_max_fds{job="gyre",instance="c"}', values: 100x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreOpenFilesHigh",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreNamespaceLimited
    interval: 1m
    input_series:
      - {
          series: 'gyre_namespace_refused_total{job="gyre",instance="a",namespace="shop",reason="rate_limited"}',
          values: 0+1x40,
        }
      - {
          series: 'gyre_namespace_refused_total{job="gyre",instance="a",namespace="calm",reason="rate_limited"}',
          values: 7x40,
        }
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertname="GyreNamespaceLimited",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{namespace="shop"}', value: 1 }
  - name: GyreQuotaExceeded
    interval: 1m
    input_series:
      - { series: 'gyre_namespace_bytes{job="gyre",instance="a",namespace="shop"}', values: 501x40 }
      - {
          series: 'gyre_namespace_quota_bytes{job="gyre",instance="a",namespace="shop"}',
          values: 1000x40,
        }
      - { series: 'gyre_namespace_bytes{job="gyre",instance="b",namespace="shop"}', values: 501x40 }
      - {
          series: 'gyre_namespace_quota_bytes{job="gyre",instance="b",namespace="shop"}',
          values: 1000x40,
        }
      - { series: 'gyre_namespace_bytes{job="gyre",instance="a",namespace="calm"}', values: 500x40 }
      - {
          series: 'gyre_namespace_quota_bytes{job="gyre",instance="a",namespace="calm"}',
          values: 1000x40,
        }
      - { series: 'gyre_namespace_bytes{job="gyre",instance="b",namespace="calm"}', values: 500x40 }
      - {
          series: 'gyre_namespace_quota_bytes{job="gyre",instance="b",namespace="calm"}',
          values: 1000x40,
        }
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertname="GyreQuotaExceeded",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{namespace="shop"}', value: 1 }
  - name: GyreQuotaNear
    interval: 1m
    input_series:
      - { series: 'gyre_namespace_bytes{job="gyre",instance="a",namespace="shop"}', values: 400x40 }
      - {
          series: 'gyre_namespace_quota_bytes{job="gyre",instance="a",namespace="shop"}',
          values: 1000x40,
        }
      - { series: 'gyre_namespace_bytes{job="gyre",instance="b",namespace="shop"}', values: 400x40 }
      - {
          series: 'gyre_namespace_quota_bytes{job="gyre",instance="b",namespace="shop"}',
          values: 1000x40,
        }
      - { series: 'gyre_namespace_bytes{job="gyre",instance="a",namespace="calm"}', values: 399x40 }
      - {
          series: 'gyre_namespace_quota_bytes{job="gyre",instance="a",namespace="calm"}',
          values: 1000x40,
        }
      - { series: 'gyre_namespace_bytes{job="gyre",instance="b",namespace="calm"}', values: 399x40 }
      - {
          series: 'gyre_namespace_quota_bytes{job="gyre",instance="b",namespace="calm"}',
          values: 1000x40,
        }
      - {
          series: 'gyre_namespace_bytes{job="gyre",instance="a",namespace="free"}',
          values: 9000x40,
        }
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertname="GyreQuotaNear",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{namespace="shop"}', value: 1 }
  - name: GyreLogLinesLost
    interval: 1m
    input_series:
      - {
          series: 'gyre_log_lines_lost_total{job="gyre",instance="a",kind="write"}',
          values: 0x5 9x35,
        }
      - { series: 'gyre_log_lines_lost_total{job="gyre",instance="b",kind="write"}', values: 9x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreLogLinesLost",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreBackupStale
    interval: 1m
    input_series:
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a"}',
          values: 60x1600,
        }
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="b"}',
          values: 0x1600,
        }
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre-new",instance="a"}',
          values: 0x1600,
        }
      - { series: 'gyre_backup_age_max_seconds{job="gyre",instance="a"}', values: 93600x1600 }
      - { series: 'gyre_backup_age_max_seconds{job="gyre",instance="b"}', values: 93600x1600 }
      - { series: 'gyre_backup_age_max_seconds{job="gyre-new",instance="a"}', values: 93600x1600 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="GyreBackupStale",alertstate="firing"})
        eval_time: 1560m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="GyreBackupStale",alertstate="firing"})
        eval_time: 1570m
        exp_samples:
          - { labels: '{job="gyre"}', value: 1 }
  # In "gyre", the node "b" agrees. In "gyre-daily", it is cut off and still knows an earlier schedule.
  - name: GyreBackupStale by the reported interval
    interval: 1m
    input_series:
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a"}',
          values: 60x60,
        }
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="b"}',
          values: 60x60,
        }
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre-daily",instance="a"}',
          values: 60x60,
        }
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre-daily",instance="b"}',
          values: 30x60,
        }
      - { series: 'gyre_backup_age_max_seconds{job="gyre",instance="a"}', values: 2700x60 }
      - { series: 'gyre_backup_age_max_seconds{job="gyre",instance="b"}', values: 2700x60 }
      - { series: 'gyre_backup_age_max_seconds{job="gyre-daily",instance="a"}', values: 93600x60 }
      - { series: 'gyre_backup_age_max_seconds{job="gyre-daily",instance="b"}', values: 180x60 }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="GyreBackupStale",alertstate="firing"})
        eval_time: 50m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="GyreBackupStale",alertstate="firing"})
        eval_time: 53m
        exp_samples:
          - { labels: '{job="gyre"}', value: 1 }
  - name: GyreBackupMissing
    interval: 1m
    input_series:
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="a"}',
          values: 60x1600,
        }
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre",instance="b"}',
          values: 0x1600,
        }
      - {
          series: 'gyre_backup_last_success_timestamp_seconds{job="gyre-new",instance="a"}',
          values: 0x1600,
        }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="GyreBackupMissing",alertstate="firing"})
        eval_time: 1550m
        exp_samples: []
      - expr: count by (job) (ALERTS{alertname="GyreBackupMissing",alertstate="firing"})
        eval_time: 1570m
        exp_samples:
          - { labels: '{job="gyre-new"}', value: 1 }
  - name: GyrePeerTlsFailing
    interval: 1m
    input_series:
      - { series: 'gyre_peer_tls_failures_total{job="gyre",instance="a"}', values: 0+1x40 }
      - { series: 'gyre_peer_tls_failures_total{job="gyre",instance="b"}', values: 7x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyrePeerTlsFailing",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreCertificateUnusable
    interval: 1m
    input_series:
      - { series: 'gyre_peer_certificate_refused{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_peer_certificate_refused{job="gyre",instance="b"}', values: 1 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreCertificateUnusable",alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreCertificateExpiring
    interval: 1m
    input_series:
      - {
          series: 'gyre_peer_certificate_expiry_timestamp_seconds{job="gyre",instance="a"}',
          values: 1123200x40,
        }
      - {
          series: 'gyre_peer_certificate_expiry_timestamp_seconds{job="gyre",instance="b"}',
          values: 1296000x40,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreCertificateExpiring",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreHttpsCertificateUnusable
    interval: 1m
    input_series:
      - series: 'gyre_https_certificate_refused{job="gyre",instance="a"}'
        values: 1x40
      - series: 'gyre_https_certificate_refused{job="gyre",instance="b"}'
        values: 0x4 1 1 0x30
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreHttpsCertificateUnusable",alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreHttpsCertificateExpiring
    interval: 1m
    input_series:
      - series: 'gyre_https_certificate_expiry_timestamp_seconds{job="gyre",instance="a"}'
        values: 1123200x40
      - series: 'gyre_https_certificate_expiry_timestamp_seconds{job="gyre",instance="b"}'
        values: 1296000x40
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreHttpsCertificateExpiring",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreHintsGrowing
    interval: 1m
    input_series:
      - { series: 'gyre_hints{job="gyre",instance="a"}', values: 0+1x40 }
      - { series: 'gyre_hints{job="gyre",instance="b"}', values: 0x10 50 0x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreHintsGrowing",alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreHintsRefused
    interval: 1m
    input_series:
      - { series: 'gyre_hints_refused_total{job="gyre",instance="a"}', values: 0x9 1x30 }
      - { series: 'gyre_hints_refused_total{job="gyre",instance="b"}', values: 3x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreHintsRefused",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreRebalanceStalled
    interval: 1m
    input_series:
      - { series: 'gyre_units_to_copy{job="gyre",instance="a"}', values: 9x50 }
      - { series: 'gyre_units_to_copy{job="gyre",instance="b"}', values: 90-1x50 }
      - {
          series: 'gyre_log_events_total{job="gyre",instance="c",level="warn",event="rebalance-stalled"}',
          values: 0+1x50,
        }
      # A stall that ended after a minute, as in a restart.
      - {
          series: 'gyre_log_events_total{job="gyre",instance="d",level="warn",event="rebalance-stalled"}',
          values: 0x29 1x20,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreRebalanceStalled",alertstate="firing"})
        eval_time: 41m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
          - { labels: '{instance="c"}', value: 1 }
  - name: GyreRebuilding
    interval: 1m
    input_series:
      - { series: 'gyre_in_doubt{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_in_doubt{job="gyre",instance="b"}', values: 1x20 0x20 }
      - { series: 'gyre_rows_in_doubt{job="gyre",instance="a"}', values: 0x40 }
      - { series: 'gyre_rows_in_doubt{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreRebuilding",alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreRestoreGaps
    interval: 1m
    input_series:
      - { series: 'gyre_restore_gaps{job="gyre",instance="a"}', values: 8x40 }
      - { series: 'gyre_restore_gaps{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreRestoreGaps",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreWatchesStalling
    interval: 1m
    input_series:
      - { series: 'gyre_watch_stalls_total{job="gyre",instance="a"}', values: 0+1x40 }
      - { series: 'gyre_watch_stalls_total{job="gyre",instance="b"}', values: 7x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreWatchesStalling",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreTreesNotBuilt
    interval: 1m
    input_series:
      - { series: 'gyre_anti_entropy_trees_built{job="gyre",instance="a"}', values: 0x40 }
      - { series: 'gyre_anti_entropy_trees_built{job="gyre",instance="b"}', values: 0x10 1x30 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreTreesNotBuilt",alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreRepairStalled
    interval: 1m
    input_series:
      - {
          series: 'gyre_anti_entropy_last_round_timestamp_seconds{job="gyre",instance="a"}',
          values: 0x40,
        }
      - {
          series: 'gyre_anti_entropy_last_round_timestamp_seconds{job="gyre",instance="b"}',
          values: 0+60x40,
        }
      # A node that has never completed a round has no timestamp.
      - {
          series: 'gyre_log_events_total{job="gyre",instance="c",level="warn",event="anti-entropy-refused"}',
          values: 0+1x40,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreRepairStalled",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
          - { labels: '{instance="c"}', value: 1 }
  - name: GyreVersionsMixed
    interval: 1m
    input_series:
      - { series: 'gyre_member_versions{job="gyre",instance="a",version="0.9.0"}', values: 2x1600 }
      - { series: 'gyre_member_versions{job="gyre",instance="a",version="0.8.0"}', values: 1x1600 }
      - {
          series: 'gyre_member_versions{job="gyre-new",instance="a",version="0.9.0"}',
          values: 2x1600,
        }
      - {
          series: 'gyre_member_versions{job="gyre-new",instance="a",version="unknown"}',
          values: 1x1600,
        }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="GyreVersionsMixed",alertstate="firing"})
        eval_time: 1450m
        exp_samples:
          - { labels: '{job="gyre"}', value: 1 }
  - name: GyreReapingPostponed
    interval: 1m
    input_series:
      - { series: 'gyre_reaps_postponed_total{job="gyre",instance="a"}', values: 0+1x1600 }
      - { series: 'gyre_reaps_postponed_total{job="gyre",instance="b"}', values: 0+1x600 600x1000 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreReapingPostponed",alertstate="firing"})
        eval_time: 1500m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreReplicasDiverge
    interval: 1m
    input_series:
      - {
          series: 'gyre_anti_entropy_rows_received_total{job="gyre",instance="a"}',
          values: 0+1x1600,
        }
      - {
          series: 'gyre_anti_entropy_rows_received_total{job="gyre",instance="b"}',
          values: 0+1x600 600x1000,
        }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreReplicasDiverge",alertstate="firing"})
        eval_time: 1500m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreTreeMismatch
    interval: 1m
    input_series:
      - { series: 'gyre_anti_entropy_tree_mismatches_total{job="gyre",instance="a"}', values: 1x40 }
      - { series: 'gyre_anti_entropy_tree_mismatches_total{job="gyre",instance="b"}', values: 0x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreTreeMismatch",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreWatchersHigh
    interval: 1m
    input_series:
      - { series: 'gyre_watchers{job="gyre",instance="a"}', values: 8001x40 }
      - { series: 'gyre_watchers{job="gyre",instance="b"}', values: 8000x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreWatchersHigh",alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreWatchersEvicted
    interval: 1m
    input_series:
      - { series: 'gyre_watch_evictions_total{job="gyre",instance="a"}', values: 0+1x80 }
      - { series: 'gyre_watch_evictions_total{job="gyre",instance="b"}', values: 0+1x20 20x60 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreWatchersEvicted",alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
  - name: GyreHintsDegraded
    interval: 1m
    input_series:
      - { series: 'gyre_hints_degraded_total{job="gyre",instance="a"}', values: 0x9 1x30 }
      - { series: 'gyre_hints_degraded_total{job="gyre",instance="b"}', values: 3x40 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="GyreHintsDegraded",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a"}', value: 1 }
