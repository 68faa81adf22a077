# Tests for the alerting rules. Run: promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: fires when the leader loses its quorum
    interval: 1m
    input_series:
      - {series: 'up{job="hyperion-vault"}', values: '1x30'}
      - {series: 'hyperion_vault_raft_is_leader{job="hyperion-vault"}', values: '1x30'}
      - {series: 'hyperion_vault_cluster_members{job="hyperion-vault"}', values: '3x30'}
      - {series: 'hyperion_vault_cluster_members_reachable{job="hyperion-vault"}', values: '3x10 1x20'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultWithoutLeader, exp_alerts: []}
      - eval_time: 20m
        alertname: VaultWithoutLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: hyperion-vault}
            exp_annotations: &without_leader
              summary: No leader has a quorum, so writes fail
              action: Restore a majority of the nodes. See docs/operations/recovery.md for quorum loss.
  - name: a leader that cannot be scraped counts while its followers see it commit
    interval: 1m
    input_series:
      - {series: 'up{job="hyperion-vault",instance="1"}', values: '0x30'}
      - {series: 'up{job="hyperion-vault",instance="2"}', values: '1x30'}
      - {series: 'hyperion_vault_raft_is_leader{job="hyperion-vault",instance="2"}', values: '0x30'}
      - {series: 'hyperion_vault_cluster_members{job="hyperion-vault",instance="2"}', values: '3x30'}
      - {series: 'hyperion_vault_cluster_members_reachable{job="hyperion-vault",instance="2"}', values: '3x10 1x20'}
      - {series: 'hyperion_vault_cluster_committing{job="hyperion-vault",instance="2"}', values: '1x10 0x20'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultWithoutLeader, exp_alerts: []}
      - eval_time: 20m
        alertname: VaultWithoutLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: hyperion-vault}
            exp_annotations: *without_leader
  - name: fires near each shared limit and for an old backup
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_disk_free_bytes{job="hyperion-vault"}', values: '900000000x10 500000000x40'}
      - {series: 'hyperion_vault_audit_disk_free_bytes{job="hyperion-vault"}', values: '900000000x10 200000000x40'}
      - {series: 'hyperion_vault_service_tokens{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_service_tokens_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_one_time_values{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_one_time_values_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_one_time_bytes{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_one_time_bytes_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_owner_tokens{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_owner_tokens_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_owner_one_time_bytes{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_owner_one_time_bytes_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_owner_cubbyhole_bytes{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_owner_cubbyhole_bytes_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_owner_certificate_bytes{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_owner_certificate_bytes_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_owner_leases{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_owner_leases_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_owner_secret_ids{job="hyperion-vault"}', values: '70x10 90x40'}
      - {series: 'hyperion_vault_owner_secret_ids_limit{job="hyperion-vault"}', values: '100x50'}
      - {series: 'hyperion_vault_problems{job="hyperion-vault",code="backup_overdue"}', values: '0x10 1x40'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultDiskSpaceLow, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultDiskSpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, code: disk_space_low, job: hyperion-vault}
            exp_annotations:
              summary: A data disk has less than 512 MiB free
              action: Add disk space or delete data. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultAuditDiskSpaceLow, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultAuditDiskSpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, code: disk_space_low, job: hyperion-vault}
            exp_annotations:
              summary: An audit log's disk has less than 256 MiB free
              action: Add disk space or keep fewer segments. See docs/operations/audit-log.md.
      - {eval_time: 9m, alertname: VaultTokensNearLimit, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultTokensNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: The cluster is near its limit of service tokens
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultOneTimeValuesNearLimit, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultOneTimeValuesNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: The cluster is near its limit on the number of wrapped responses and shares
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultOneTimeBytesNearLimit, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultOneTimeBytesNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: The cluster is near its limit on the size of wrapped responses and shares
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultOwnerNearTokenQuota, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultOwnerNearTokenQuota
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: An owner is near its quota of service tokens
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultOwnerNearOneTimeQuota, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultOwnerNearOneTimeQuota
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: An owner is near its quota of wrapped responses and shares
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultOwnerNearCubbyholeQuota, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultOwnerNearCubbyholeQuota
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: An owner is near its quota of cubbyhole space
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultOwnerNearCertificateQuota, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultOwnerNearCertificateQuota
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: An owner is near its quota of stored certificates
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultOwnerNearLeaseQuota, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultOwnerNearLeaseQuota
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: An owner is near its quota of leases
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultOwnerNearSecretIdQuota, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultOwnerNearSecretIdQuota
        exp_alerts:
          - exp_labels: {severity: warning, code: quota_nearly_used, job: hyperion-vault}
            exp_annotations:
              summary: An owner is near its quota of secret IDs
              action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - {eval_time: 9m, alertname: VaultBackupOld, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultBackupOld
        exp_alerts:
          - exp_labels: {severity: warning, code: backup_overdue, job: hyperion-vault}
            exp_annotations:
              summary: A scheduled backup is more than an hour overdue
              action: Check the leader's log, its backup settings and the store. See docs/operations/backup.md.
  - name: fires when all nodes are down
    interval: 1m
    input_series:
      - {series: 'up{job="hyperion-vault"}', values: '1x5 0x30'}
      - {series: 'hyperion_vault_raft_is_leader{job="hyperion-vault"}', values: '1x5 stale'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VaultWithoutLeader
        exp_alerts:
          - {exp_labels: {severity: critical, job: hyperion-vault}, exp_annotations: *without_leader}
  - name: reports a hung disk, but not a slow one
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_disk_write_stall_ms', values: '2000x9 60000+60000x5'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultDiskStalled, exp_alerts: []}
      - eval_time: 12m
        alertname: VaultDiskStalled
        exp_alerts:
          - exp_labels: {severity: critical, code: node_impaired}
            exp_annotations:
              summary: A node's writes to its disk hang or keep failing
              action: Check the volumes of its data directory and audit log. See docs/concepts/clustering.md.
  - name: reports failing commits, and only the slow and lagging member
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_cluster_committing', values: '1x10 0x20'}
      - {series: 'hyperion_vault_raft_is_leader', values: '1x30'}
      - {series: 'hyperion_vault_raft_entries_applied_total', values: '0+6000x30'}
      - {series: 'hyperion_vault_member_round_trip_ms{member="2"}', values: '210x30'}
      - {series: 'hyperion_vault_member_round_trip_ms{member="3"}', values: '450x30'}
      - {series: 'hyperion_vault_member_lag_entries{member="2"}', values: '50x30'}
      - {series: 'hyperion_vault_member_lag_entries{member="3"}', values: '0+3000x30'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultCommitsFailing, exp_alerts: []}
      - eval_time: 20m
        alertname: VaultCommitsFailing
        exp_alerts:
          - exp_labels: {severity: critical, code: commits_failing}
            exp_annotations:
              summary: Writes through a node are not being committed
              action: Run `hyperion-vault cluster status`, and check the disks and links. See docs/operations/three-regions.md.
      - eval_time: 20m
        alertname: VaultSlowLink
        exp_alerts:
          - exp_labels: {severity: warning, code: slow_link, member: "3"}
            exp_annotations:
              summary: The round trip to a member is well above the supported 200 ms
              action: Check the link and the load on both nodes. See docs/operations/three-regions.md.
      - eval_time: 20m
        alertname: VaultMemberLagging
        exp_alerts:
          - exp_labels: {severity: warning, code: node_lagging, member: "3"}
            exp_annotations:
              summary: A member is more than two minutes behind the leader
              action: Check its disk and the bandwidth of its link. See docs/operations/three-regions.md.
  - name: reports lasting refusals but not one burst
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_request_memory_refusals_total', values: '0 50x20 60+10x20'}
      - {series: 'hyperion_vault_audit_counted_refusals_total', values: '0 50x20 60+10x20'}
    alert_rule_test:
      - {eval_time: 12m, alertname: VaultRequestMemoryExhausted, exp_alerts: []}
      - eval_time: 40m
        alertname: VaultRequestMemoryExhausted
        exp_alerts:
          - exp_labels: {severity: warning, code: requests_refused}
            exp_annotations:
              summary: Requests are refused for lack of memory
              action: Find the client in the audit log, or raise the memory limit. See docs/operations/operating-a-node.md.
      - {eval_time: 12m, alertname: VaultRefusalStorm, exp_alerts: []}
      - eval_time: 40m
        alertname: VaultRefusalStorm
        exp_alerts:
          - exp_labels: {severity: warning, code: requests_refused}
            exp_annotations:
              summary: So many requests are refused that the audit log only counts them
              action: Find the client in the records that have a count. See docs/operations/audit-log.md.
  - name: reports lasting rate limiting, but not a burst
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_rate_limited_requests_total{job="lasting"}', values: '0+10x30'}
      - {series: 'hyperion_vault_rate_limited_requests_total{job="burst"}', values: '0x17 900x12'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VaultRateLimited
        exp_alerts:
          - exp_labels: {severity: warning, code: requests_refused, job: lasting}
            exp_annotations:
              summary: Rate limit quotas have been refusing requests for 15 minutes
              action: Find the client in the audit log, then slow it down or raise the quota. See docs/operations/rate-limits.md.
  - name: reports an overdue revocation once for the whole cluster
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_problems{code="revocation_overdue", job="hyperion-vault", instance="1"}', values: '0x5 3x20'}
      - {series: 'hyperion_vault_problems{code="revocation_overdue", job="hyperion-vault", instance="2"}', values: '0x5 3x20'}
    alert_rule_test:
      - {eval_time: 8m, alertname: VaultRevocationOverdue, exp_alerts: []}
      - eval_time: 15m
        alertname: VaultRevocationOverdue
        exp_alerts:
          - exp_labels: {severity: warning, code: revocation_overdue, job: hyperion-vault}
            exp_annotations:
              summary: Leases have ended, but their credentials are not revoked yet
              action: Check the leader's log for the database's error. See docs/concepts/leases.md.
  - name: fires for a job that keeps failing, also if leadership moves, but not for a short failure
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_job_failing{job="hyperion-vault",instance="a",worker="expiry"}', values: '0x9 1x2 0x30'}
      - {series: 'hyperion_vault_job_failing{job="hyperion-vault",instance="a",worker="rewrap"}', values: '0x9 1x2 0x30'}
      - {series: 'hyperion_vault_job_failing{job="hyperion-vault",instance="b",worker="rewrap"}', values: '0x12 1x10 0x20'}
    alert_rule_test:
      - {eval_time: 12m, alertname: VaultJobFailing, exp_alerts: []}
      - eval_time: 16m
        alertname: VaultJobFailing
        exp_alerts:
          - exp_labels: {severity: warning, code: job_failing, job: hyperion-vault, worker: rewrap}
            exp_annotations:
              summary: A background job keeps failing, or cannot run
              action: Check the log of the node that reports it, usually the leader. See docs/operations/monitoring.md.
      - {eval_time: 30m, alertname: VaultJobFailing, exp_alerts: []}
  - name: fires when a service refuses the vault's own credential
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_credential_refusals_total{job="hyperion-vault",service="kubernetes"}', values: '0x9 1x30'}
      - {series: 'hyperion_vault_credential_refusals_total{job="hyperion-vault",service="oidc"}', values: '0x40'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultCredentialRefused, exp_alerts: []}
      - eval_time: 11m
        alertname: VaultCredentialRefused
        exp_alerts:
          - exp_labels: {severity: critical, code: logins_failing, job: hyperion-vault, service: kubernetes}
            exp_annotations:
              summary: Logins fail because an outside service refuses the vault's own credential
              action: Renew the credential or its permissions. The log has the cause. See docs/operations/outbound-connections.md.
      - {eval_time: 30m, alertname: VaultCredentialRefused, exp_alerts: []}
  - name: fires without requests for an unusable or throttled master key and an unwritable audit log
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_kms_usable{job="hyperion-vault"}', values: '1x9 0x30'}
      - {series: 'hyperion_vault_problems{job="hyperion-vault",code="kms_throttled"}', values: '0x9 1x30'}
      - {series: 'hyperion_vault_audit_failures_total{job="hyperion-vault"}', values: '0x9 1+1x30'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultMasterKeyUnusable, exp_alerts: []}
      - eval_time: 13m
        alertname: VaultMasterKeyUnusable
        exp_alerts:
          - exp_labels: {severity: critical, code: kms_unusable, job: hyperion-vault}
            exp_annotations:
              summary: A node cannot use the master key, so it cannot store secrets
              action: Check the key, its alias and the node's permissions. The log has the cause. See docs/operations/key-management.md.
      - {eval_time: 20m, alertname: VaultKeyManagementThrottled, exp_alerts: []}
      - eval_time: 30m
        alertname: VaultKeyManagementThrottled
        exp_alerts:
          - exp_labels: {severity: warning, code: kms_throttled, job: hyperion-vault}
            exp_annotations:
              summary: The KMS has been throttling calls for 15 minutes
              action: Raise its quota, or find the other users of the key. See docs/operations/key-management.md.
      - {eval_time: 9m, alertname: VaultAuditWritesFailing, exp_alerts: []}
      - eval_time: 11m
        alertname: VaultAuditWritesFailing
        exp_alerts:
          - exp_labels: {severity: critical, code: audit_failing, job: hyperion-vault}
            exp_annotations:
              summary: A node cannot write its audit log, which stops its requests and background jobs
              action: Free space on the audit log's disk, or repair it. See docs/operations/audit-log.md.
  - name: fires after an incomplete rewrap until nothing is pending
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_rewrap_passes_total{job="hyperion-vault",result="incomplete"}', values: '0x19 1x40'}
      - {series: 'hyperion_vault_rewrap_pending_versions{job="hyperion-vault"}', values: '5x44 0x15'}
    alert_rule_test:
      - {eval_time: 19m, alertname: VaultRewrapIncomplete, exp_alerts: []}
      - eval_time: 40m
        alertname: VaultRewrapIncomplete
        exp_alerts:
          - exp_labels: {severity: warning, job: hyperion-vault}
            exp_annotations:
              summary: A rewrap has left data keys under an earlier master key
              action: Keep that key. The leader's log names the versions and the cause. See docs/operations/key-management.md.
      - {eval_time: 50m, alertname: VaultRewrapIncomplete, exp_alerts: []}
  - name: fires two weeks before a peer certificate expires
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_peer_certificate_expires_seconds{job="hyperion-vault"}', values: '1210200x30'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultPeerCertificateExpires, exp_alerts: []}
      - eval_time: 11m
        alertname: VaultPeerCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, code: certificate_expiring, job: hyperion-vault}
            exp_annotations:
              summary: A node's peer certificate expires within two weeks, after which the other members refuse it
              action: Replace the certificate and key files. The node reloads them automatically. See docs/concepts/clustering.md.
  - name: reports a replaced disk for an hour
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_audit_lost_logs_total{job="hyperion-vault"}', values: '0x9 1x80'}
    alert_rule_test:
      - {eval_time: 9m, alertname: VaultDiskReplaced, exp_alerts: []}
      - eval_time: 11m
        alertname: VaultDiskReplaced
        exp_alerts:
          - exp_labels: {severity: info, code: audit_lost, job: hyperion-vault}
            exp_annotations:
              summary: A node rejoined with an empty disk, and its earlier audit records are lost
              action: None, if you replaced the disk. Otherwise find out who erased it. See docs/operations/audit-log.md.
      - {eval_time: 75m, alertname: VaultDiskReplaced, exp_alerts: []}
  - name: reports each problem under one name, and not after it is silenced
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_problems{job="v",code="secret_expired",severity="critical"}', values: '1x9 0x9'}
      - {series: 'hyperion_vault_problems{job="v",code="backup_failing",severity="critical"}', values: '1x9 0x9'}
      - {series: 'hyperion_vault_problems{job="v",code="disk_full",severity="critical"}', values: '1x9 0x9'}
      - {series: 'hyperion_vault_disk_nearly_full{job="v",instance="2"}', values: '1x19'}
    promql_expr_test:
      - expr: group by (alertname, code, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="VaultProblem",code="secret_expired"}', value: 1}
          - {labels: '{alertname="VaultBackupFailed",code="backup_failing"}', value: 1}
          - {labels: '{alertname="VaultDiskNearlyFull",code="disk_full",instance="2"}', value: 1}
      - {expr: ALERTS, eval_time: 12m, exp_samples: []}
