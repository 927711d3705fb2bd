# Prometheus alerts. Some rules compare the nodes of a job, so use one job per cluster. Start its name with "synod":
# other jobs are recognised only for a day after their last successful scrape. This example authenticates as a user with
# the reader role:
#   scrape_configs:
#     - job_name: synod
#       scheme: https                     # this line and the next only with TLS
#       tls_config: {ca_file: ca.pem}
#       basic_auth: {username: prometheus, password_file: synod.secret}
#       static_configs:
#         - targets: ["10.0.0.1:7001", "10.0.0.2:7001", "10.0.0.3:7001"]
groups:
  - name: synod
    rules:
      - alert: SynodClusterDown
        # Not "up == 0": service discovery removes the targets of deleted pods, and their "up" series with them.
        expr: |
          group by (job) (up{job=~"synod.*"} or last_over_time(synod_server_id[1d]))
            unless on (job) up == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape any node of {{ $labels.job }}."
          description: "Start the nodes. If they are running, check the scrape errors on Prometheus' targets page."
      - alert: SynodScrapeFails
        expr: up == 0 and on (job) synod_server_id
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}, so its other alerts cannot fire."
          description: "Start the node. If it is running, check the network, its certificate and the credentials."
      - alert: SynodNoTargets
        expr: absent(up{job=~"synod.*"} or last_over_time(synod_server_id[1d]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has no Synod targets."
          description: "Check the scrape configuration and service discovery, and that the job name starts with 'synod'."
      - alert: SynodNoLeader
        expr: synod_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has had no leader for a minute and rejects writes."
          description: "Its /readyz shows how many nodes it can reach. Start the stopped nodes, or repair the network."
      - alert: SynodNotReady
        # Covers every cause, known or not.
        expr: synod_server_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not been able to serve for two minutes."
          description: "Its /readyz and 'synod doctor' say which check fails."
      - alert: SynodLeaderChangesOften
        expr: increase(synod_server_leader_changes_seen_total[15m]) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} leader changes in 15 minutes."
          description: "Look for slow disks, overloaded machines and packet loss between nodes."
      - alert: SynodNodeNotHeard
        expr: max by (job, Remote) (synod_network_active_peers) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.Remote }} is unreachable from all nodes of {{ $labels.job }}."
          description: "Fault tolerance is reduced while it is down. Start it, or remove it from the cluster."
      - alert: SynodFollowerLags
        # Compares with the commit index of a minute ago, so scrape timing does not matter.
        expr: |
          synod_server_proposals_applied_total
            < on (job) group_left () max by (job) (synod_server_proposals_committed_total offset 1m)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is more than a minute behind the replicated log."
          description: "Compare its disk, CPU and network with the other nodes'."
      - alert: SynodDiskLow
        expr: synod_disk_free_bytes / synod_disk_size_bytes < 0.1 or synod_disk_free_bytes < 1e9 or synod_disk_free_inodes / synod_disk_inodes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          description: "Free disk space before the node starts rejecting writes."
      - alert: SynodDiskFull
        expr: synod_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full; the node rejects writes."
          description: "Free disk space; the node resumes automatically."
      - alert: SynodCertificateExpires
        expr: synod_certificate_expiry_seconds < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: "Replace it or its CA; see 'synod help tls'. Once it expires, clients and peers cannot connect."
      - alert: SynodSlowSync
        expr: histogram_quantile(0.99, rate(synod_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 fsync latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}."
          description: "Every write waits for an fsync on a majority. Use a faster or less busy disk."
      - alert: SynodRefusesCalls
        expr: rate(synod_access_busy_total[5m]) + rate(synod_access_put_off_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} throttles {{ $value | humanize }} authentication attempts per second."
          description: "Too many secrets are queued for verification, or an address has sent too many wrong ones."
      - alert: SynodWrongSecrets
        expr: rate(synod_access_wrong_secrets_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} receives {{ $value | humanize }} wrong secrets per second."
          description: "Look for a client with an outdated secret, or for a brute-force attack."
      - alert: SynodReadsFail
        expr: rate(synod_server_read_indexes_failed_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} linearizable reads per second fail on {{ $labels.instance }}."
          description: "No leader confirms them. Check the leader, and the network between it and this node."
      - alert: SynodKeysNearLimit
        # "a > b or b" is the larger of the two ratios.
        expr: |
          (
            synod_kv_keys / synod_kv_keys_limit > synod_kv_bytes / synod_kv_bytes_limit
              or synod_kv_bytes / synod_kv_bytes_limit
          ) > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its key or byte limit."
          description: "At 100 % writes are rejected. Delete keys or raise the limit; see 'synod help storage'."
      - alert: SynodInstancesNearLimit
        expr: synod_paxos_instances / synod_paxos_instances_limit > 0.8 or synod_paxos_bytes / synod_paxos_bytes_limit > 0.8 or synod_paxos_pinned_instances / synod_paxos_pinned_instances_limit > 0.8 or synod_paxos_retired_prefixes / synod_paxos_retired_prefixes_limit > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its limit on Paxos instances."
          description: "At 100 % proposals in new instances are rejected. Retire a prefix or raise the limit; see 'synod help storage'."
      - alert: SynodDecidedFilesPaused
        expr: synod_paxos_files_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has stopped writing decided files."
          description: "The values are in its database. Free disk space or inodes, or use the journal; see 'synod help storage'."
      - alert: SynodCannotDecide
        expr: |
          sum by (job) ((synod_memory_has_state or synod_memory_whole) unless synod_paxos_quorum == 0)
            < max by (job) (synod_paxos_quorum)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Too few nodes of {{ $labels.job }} are up and have their state, so proposals fail."
          description: "Start the stopped nodes, and stop no other. 'synod doctor' shows which are recovering."
      - alert: SynodHandoffStuck
        expr: max by (job) (synod_paxos_handoff) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The Paxos instances of {{ $labels.job }} still depend on former members."
          description: "Start a majority of the former members; see 'synod help reconfiguration'."
      - alert: SynodMemoryIncomplete
        expr: synod_memory_has_state == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost state and has not recovered it for ten minutes."
          description: "It is waiting for other nodes; 'synod status' shows which."
      - alert: SynodNodeDiverged
        expr: synod_diverged == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses calls: it disagrees with its peers, or its database is gone."
          description: "'synod doctor' prints the commands that repair it."
      - alert: SynodNeedsRepair
        expr: synod_problems > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a disagreement or a wrong address."
          description: "'synod doctor' prints the commands that repair it."
      - alert: SynodCommittedEntriesLost
        expr: synod_memory_alarm == 1
        labels: {severity: critical}
        annotations:
          summary: "The leader lacks entries that are committed on {{ $labels.instance }}."
          description: "More disks were lost or rolled back than the cluster tolerates. Keep this data directory."
