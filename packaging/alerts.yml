# Alerts for Prometheus. A rule compares the nodes of a job with each other, so each cluster is a job of its own. This one
# has credentials, of a caller with the role reader:
#   scrape_configs:
#     - job_name: synod
#       scheme: https                     # these two lines where the nodes speak TLS
#       tls_config: {ca_file: ca.pem}
#       basic_auth: {username: prometheus, password_file: synod.secret}
#       static_configs:
#         - targets: ["10.0.0.1:7001", "10.0.0.2:7001", "10.0.0.3:7001"]
groups:
  - name: synod
    rules:
      - alert: SynodNoLeader
        expr: synod_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has known no leader for a minute, and refuses writes."
          description: "Its /readyz says how many nodes it hears. Start those that are down, or repair the network."
      - alert: SynodLeaderChangesOften
        expr: increase(synod_server_leader_changes_seen_total[15m]) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} leaders in 15 minutes."
          description: "Look for slow disks, overloaded machines and lost messages between the nodes."
      - alert: SynodNodeNotHeard
        expr: max by (job, Remote) (synod_network_active_peers) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "No node of {{ $labels.job }} hears node {{ $labels.Remote }}."
          description: "While it is down, fewer of the others may fail. Start it, or remove it from the members."
      - alert: SynodFollowerLags
        # What all others had a minute ago. Scrapes at different moments make no difference then.
        expr: |
          synod_server_proposals_applied_total
            < on (job) group_left () max by (job) (synod_server_proposals_committed_total offset 1m)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is more than a minute behind the log."
          description: "Compare its disk, its processors and its network with those of the other nodes."
      - alert: SynodDiskLow
        expr: synod_disk_free_bytes / synod_disk_size_bytes < 0.1 or synod_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          description: "Make room before the node refuses writes."
      - alert: SynodDiskFull
        expr: synod_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, and it refuses writes."
          description: "It goes on by itself when there is room."
      - alert: SynodCertificateExpires
        expr: synod_certificate_expiry_seconds < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: "Put a new one in its place, and send the node a SIGHUP. Without it neither clients nor nodes can call."
      - alert: SynodSlowSync
        expr: histogram_quantile(0.99, rate(synod_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One sync in a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}."
          description: "Each write waits for the disks of a majority. Use a faster disk, or one that others use less."
      - alert: SynodRefusesCalls
        expr: rate(synod_access_busy_total[5m]) + rate(synod_access_put_off_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value | humanize }} calls a second."
          description: "Too many new secrets wait to be checked, or an address has sent too many wrong ones."
      - alert: SynodWrongSecrets
        expr: rate(synod_access_wrong_secrets_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets {{ $value | humanize }} wrong secrets a second."
          description: "A program has an old secret, or a program guesses."
      - alert: SynodReadsFail
        expr: rate(synod_server_read_indexes_failed_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "On {{ $labels.instance }} {{ $value | humanize }} reads a second are confirmed by no leader."
          description: "Look at the leader, and at the network between it and this node."
      - alert: SynodKeysNearLimit
        expr: synod_kv_keys / synod_kv_keys_limit > 0.8 or synod_kv_bytes / synod_kv_bytes_limit > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the keys or bytes that it may have."
          description: "At 100 % writes are refused. Delete keys, or raise the limit: 'synod help operating'."
      - alert: SynodMemoryIncomplete
        expr: synod_memory_whole == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost state, and has not recovered it for ten minutes."
          description: "It needs answers of other nodes; 'synod status' says of which."
      - alert: SynodCommittedEntriesLost
        expr: synod_memory_alarm == 1
        labels: {severity: critical}
        annotations:
          summary: "The leader lacks entries that are committed on {{ $labels.instance }}."
          description: "More disks were lost or set back than the cluster can survive. Keep this node's directory."
