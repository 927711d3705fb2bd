# What promtool checks of packaging/alerts.yml: in a healthy cluster nothing fires, and each alert fires when it should.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a busy and healthy cluster
    interval: 1m
    input_series:
      - {series: 'up{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_server_id{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_paxos_instances{job="s", instance="1"}', values: 70x60}
      - {series: 'synod_paxos_instances_limit{job="s", instance="1"}', values: 100x60}
      - {series: 'synod_server_has_leader{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_server_ready{job="s", instance="1"}', values: 1x28 0 1x30}
      - {series: 'synod_server_leader_changes_seen_total{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_network_active_peers{job="s", instance="1", Local="1", Remote="2"}', values: 0x60}
      - {series: 'synod_network_active_peers{job="s", instance="3", Local="3", Remote="2"}', values: 1x60}
      # The second is scraped a little later, or is a little behind.
      - {series: 'synod_server_proposals_committed_total{job="s", instance="1"}', values: 100000+60000x60}
      - {series: 'synod_server_proposals_applied_total{job="s", instance="1"}', values: 100000+60000x60}
      - {series: 'synod_server_proposals_applied_total{job="s", instance="2"}', values: 60000+60000x60}
      - {series: 'synod_disk_free_bytes{job="s", instance="1"}', values: 5e10x60}
      - {series: 'synod_disk_size_bytes{job="s", instance="1"}', values: 1e11x60}
      - {series: 'synod_disk_full{job="s", instance="1"}', values: 0x60}
      - {series: 'synod_certificate_expiry_seconds{job="s", instance="1"}', values: 2682000-60x60}
      - {series: 'synod_disk_wal_fsync_duration_seconds_bucket{job="s", instance="1", le="0.128"}', values: 0+600x60}
      - {series: 'synod_disk_wal_fsync_duration_seconds_bucket{job="s", instance="1", le="+Inf"}', values: 0+600x60}
      - {series: 'synod_access_wrong_secrets_total{job="s", instance="1"}', values: 0+1x60}
      - {series: 'synod_kv_keys{job="s", instance="1"}', values: 70x60}
      - {series: 'synod_kv_keys_limit{job="s", instance="1"}', values: 100x60}
      - {series: 'synod_kv_bytes{job="s", instance="1"}', values: 70x60}
      - {series: 'synod_kv_bytes_limit{job="s", instance="1"}', values: 100x60}
      - {series: 'synod_memory_has_state{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_paxos_quorum{job="s", instance="1"}', values: 2x60}
      - {series: 'synod_paxos_handoff{job="s", instance="1"}', values: 0x60}
      # A learner, which has no eventual board.
      - {series: 'synod_memory_whole{job="s", instance="4"}', values: 0x60}
      - {series: 'synod_memory_has_state{job="s", instance="4"}', values: 1x60}
      - {series: 'synod_memory_alarm{job="s", instance="1"}', values: 0x60}
      - {series: 'synod_diverged{job="s", instance="1"}', values: 0x60}
      - {series: 'synod_problems{job="s", instance="1"}', values: 0x60}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 30m, exp_samples: []}
      - {expr: 'count(ALERTS)', eval_time: 59m, exp_samples: []}

  - name: everything goes wrong
    interval: 1m
    input_series:
      - {series: 'up{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_server_id{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_paxos_instances{job="s", instance="1"}', values: 90x60}
      - {series: 'synod_paxos_instances_limit{job="s", instance="1"}', values: 100x60}
      - {series: 'synod_server_has_leader{job="s", instance="1"}', values: 0x60}
      - {series: 'synod_server_ready{job="s", instance="1"}', values: 0x60}
      - {series: 'synod_server_leader_changes_seen_total{job="s", instance="1"}', values: 0+1x60}
      - {series: 'synod_network_active_peers{job="s", instance="1", Local="1", Remote="2"}', values: 0x60}
      - {series: 'synod_server_proposals_committed_total{job="s", instance="1"}', values: 100000+60000x60}
      - {series: 'synod_server_proposals_applied_total{job="s", instance="2"}', values: 100000x60}
      - {series: 'synod_disk_free_bytes{job="s", instance="1"}', values: 5e9x60}
      - {series: 'synod_disk_size_bytes{job="s", instance="1"}', values: 1e11x60}
      - {series: 'synod_disk_full{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_certificate_expiry_seconds{job="s", instance="1"}', values: 2592000-60x60}
      - {series: 'synod_disk_wal_fsync_duration_seconds_bucket{job="s", instance="1", le="0.128"}', values: 0+60x60}
      - {series: 'synod_disk_wal_fsync_duration_seconds_bucket{job="s", instance="1", le="1.024"}', values: 0+120x60}
      - {series: 'synod_disk_wal_fsync_duration_seconds_bucket{job="s", instance="1", le="+Inf"}', values: 0+120x60}
      - {series: 'synod_access_busy_total{job="s", instance="1"}', values: 0+60x60}
      - {series: 'synod_access_put_off_total{job="s", instance="1"}', values: 0x60}
      - {series: 'synod_access_wrong_secrets_total{job="s", instance="1"}', values: 0+60x60}
      - {series: 'synod_server_read_indexes_failed_total{job="s", instance="1"}', values: 0+60x60}
      - {series: 'synod_kv_keys{job="s", instance="1"}', values: 10x60}
      - {series: 'synod_kv_keys_limit{job="s", instance="1"}', values: 100x60}
      - {series: 'synod_kv_bytes{job="s", instance="1"}', values: 90x60}
      - {series: 'synod_kv_bytes_limit{job="s", instance="1"}', values: 100x60}
      - {series: 'synod_memory_has_state{job="s", instance="1"}', values: 0x60}
      - {series: 'synod_paxos_handoff{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_memory_has_state{job="s", instance="2"}', values: 1x60}
      - {series: 'synod_paxos_quorum{job="s", instance="2"}', values: 2x60}
      # A learner does not count.
      - {series: 'synod_memory_has_state{job="s", instance="4"}', values: 1x60}
      - {series: 'synod_paxos_quorum{job="s", instance="4"}', values: 0x60}
      - {series: 'synod_memory_alarm{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_diverged{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_problems{job="s", instance="1"}', values: 1x60}
      - {series: 'synod_paxos_files_paused{job="s", instance="1"}', values: 1x60}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="SynodNoLeader"}', value: 1}
          - {labels: '{alertname="SynodNotReady"}', value: 1}
          - {labels: '{alertname="SynodLeaderChangesOften"}', value: 1}
          - {labels: '{alertname="SynodNodeNotHeard"}', value: 1}
          - {labels: '{alertname="SynodFollowerLags"}', value: 1}
          - {labels: '{alertname="SynodDiskLow"}', value: 1}
          - {labels: '{alertname="SynodDiskFull"}', value: 1}
          - {labels: '{alertname="SynodCertificateExpires"}', value: 1}
          - {labels: '{alertname="SynodSlowSync"}', value: 1}
          - {labels: '{alertname="SynodRefusesCalls"}', value: 1}
          - {labels: '{alertname="SynodWrongSecrets"}', value: 1}
          - {labels: '{alertname="SynodReadsFail"}', value: 1}
          - {labels: '{alertname="SynodKeysNearLimit"}', value: 1}
          - {labels: '{alertname="SynodInstancesNearLimit"}', value: 1}
          - {labels: '{alertname="SynodDecidedFilesPaused"}', value: 1}
          - {labels: '{alertname="SynodCannotDecide"}', value: 1}
          - {labels: '{alertname="SynodHandoffStuck"}', value: 1}
          - {labels: '{alertname="SynodMemoryIncomplete"}', value: 1}
          - {labels: '{alertname="SynodCommittedEntriesLost"}', value: 1}
          - {labels: '{alertname="SynodNodeDiverged"}', value: 1}
          - {labels: '{alertname="SynodNeedsRepair"}', value: 1}

  - name: each limit on Paxos instances has its alert
    interval: 1m
    input_series:
      - {series: 'synod_paxos_bytes{job="s", instance="1"}', values: 90x60}
      - {series: 'synod_paxos_bytes_limit{job="s", instance="1"}', values: 100x60}
      - {series: 'synod_paxos_pinned_instances{job="s", instance="2"}', values: 90x60}
      - {series: 'synod_paxos_pinned_instances_limit{job="s", instance="2"}', values: 100x60}
      - {series: 'synod_paxos_retired_prefixes{job="s", instance="3"}', values: 90x60}
      - {series: 'synod_paxos_retired_prefixes_limit{job="s", instance="3"}', values: 100x60}
      - {series: 'synod_paxos_retired_prefixes{job="s", instance="4"}', values: 70x60}
      - {series: 'synod_paxos_retired_prefixes_limit{job="s", instance="4"}', values: 100x60}
    promql_expr_test:
      - expr: 'count by (instance) (ALERTS{alertname="SynodInstancesNearLimit", alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{instance="1"}', value: 1}
          - {labels: '{instance="2"}', value: 1}
          - {labels: '{instance="3"}', value: 1}
