# Alerting rules. docs/operations/monitoring.md describes the metrics.
#
# The server decides what is a problem, and `hyperion-vault status` gives its subject, cause and fix. A rule with `unless`
# uses another metric to tell which node or limit is affected, and is quiet once the problem is silenced. The remaining
# rules see what the server may not: that it is down or stuck, or has a wrong clock, and events that are already over.
groups:
  - name: hyperion-vault
    rules:
      - alert: VaultMemberUnreachable
        expr: max by (job, code) (hyperion_vault_problems{code="node_unreachable"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A cluster member is unreachable
          action: Check the node. If it is lost, see docs/operations/recovery.md.
      - alert: VaultNodeDown
        expr: up{job="hyperion-vault"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A node cannot be scraped
          action: Check the node, and that VAULT_METRICS_ALLOWED_IPS includes the address of Prometheus.
      # A leader without a quorum still reports itself as leader, and a cluster that is down reports no metrics. If only
      # the leader cannot be scraped, its followers still see it commit.
      - alert: VaultWithoutLeader
        expr: |
          max by (job) (
            hyperion_vault_raft_is_leader
            * (hyperion_vault_cluster_members_reachable > bool hyperion_vault_cluster_members / 2)
          ) < 1
          unless on (job) max by (job) (hyperion_vault_cluster_committing) == 1
          or max by (job) (up{job="hyperion-vault"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No leader has a quorum, so writes fail
          action: Restore a majority of the nodes. See docs/operations/recovery.md for quorum loss.
      - alert: VaultCommitsFailing
        expr: |
          avg_over_time(hyperion_vault_cluster_committing[1m]) < 0.5
          unless on (job) max by (job) (hyperion_vault_problems{code="commits_failing"}) == 0
        for: 30s
        labels: {severity: critical, code: commits_failing}
        annotations:
          summary: Writes through a node are not being committed
          action: Run `hyperion-vault cluster status`, and check the disks and links. See docs/operations/three-regions.md.
      - alert: VaultDiskStalled
        expr: hyperion_vault_disk_write_stall_ms > 10000
        for: 30s
        labels: {severity: critical, code: node_impaired}
        annotations:
          summary: A node's writes to its disk hang or keep failing
          action: Check the volumes of its data directory and audit log. See docs/concepts/clustering.md.
      - alert: VaultSlowLink
        expr: |
          hyperion_vault_member_round_trip_ms > 300
          unless on (job) max by (job) (hyperion_vault_problems{code="slow_link"}) == 0
        for: 5m
        labels: {severity: warning, code: slow_link}
        annotations:
          summary: The round trip to a member is well above the supported 200 ms
          action: Check the link and the load on both nodes. See docs/operations/three-regions.md.
      # A busy cluster always shows some lag, so it is compared with the rate of writes.
      - alert: VaultMemberLagging
        expr: |
          hyperion_vault_member_lag_entries
            > ignoring (member) group_left increase(hyperion_vault_raft_entries_applied_total[2m])
          and ignoring (member) hyperion_vault_raft_is_leader == 1
        for: 5m
        labels: {severity: warning, code: node_lagging}
        annotations:
          summary: A member is more than two minutes behind the leader
          action: Check its disk and the bandwidth of its link. See docs/operations/three-regions.md.
      - alert: VaultUnrecordedRequests
        expr: increase(hyperion_vault_unrecorded_requests_total[5m]) > 0
        labels: {severity: critical, code: audit_failing}
        annotations:
          summary: Requests are refused because the audit log can't be written
          action: Free space on the audit log's disk, or repair it. See docs/operations/audit-log.md.
      - alert: VaultAuditWritesFailing
        expr: increase(hyperion_vault_audit_failures_total[5m]) > 0
        labels: {severity: critical, code: audit_failing}
        annotations:
          summary: A node cannot write its audit log, which stops its requests and background jobs
          action: Free space on the audit log's disk, or repair it. See docs/operations/audit-log.md.
      # Whoever can erase a node's disk can also erase its audit log, so someone should know of each replacement.
      - alert: VaultDiskReplaced
        expr: |
          hyperion_vault_audit_lost_logs_total > 0 unless hyperion_vault_audit_lost_logs_total offset 1h > 0
          unless on (job) max by (job) (hyperion_vault_problems{code="audit_lost"}) == 0
        labels: {severity: info, code: audit_lost}
        annotations:
          summary: A node rejoined with an empty disk, and its earlier audit records are lost
          action: None, if you replaced the disk. Otherwise find out who erased it. See docs/operations/audit-log.md.
      - alert: VaultAuditBroken
        expr: |
          hyperion_vault_audit_breaks_total > 0
          unless on (job) max by (job) (hyperion_vault_problems{code="audit_broken"}) == 0
        labels: {severity: critical, code: audit_broken}
        annotations:
          summary: An audit log does not match its anchor
          action: Run `hyperion-vault audit verify` on the node, and preserve its disk. See docs/operations/audit-log.md.
      - alert: VaultAlteredGrants
        expr: |
          hyperion_vault_altered_grants > 0
          unless on (job) max by (job) (hyperion_vault_problems{code="grants_altered"}) == 0
        labels: {severity: critical, code: grants_altered}
        annotations:
          summary: Stored roles, policies or tokens failed their integrity check
          action: Take the node out of service. See docs/operations/recovery.md.
      - alert: VaultGrantsNotInForce
        expr: hyperion_vault_grants_in_force == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A node cannot verify tokens because the KMS cannot decrypt the integrity key
          action: See docs/operations/key-management.md.
      - alert: VaultKeyManagementUnreachable
        expr: |
          hyperion_vault_kms_circuit_open == 1
          unless on (job) max by (job) (hyperion_vault_problems{code="kms_unusable"}) == 0
        for: 1m
        labels: {severity: critical, code: kms_unusable}
        annotations:
          summary: The KMS is unreachable; reads succeed only while their data keys are cached
          action: See docs/operations/key-management.md.
      # Each node tests the master key in the background, so this needs no requests.
      - alert: VaultMasterKeyUnusable
        expr: |
          hyperion_vault_kms_usable == 0
          unless on (job) max by (job) (hyperion_vault_problems{code="kms_unusable"}) == 0
        for: 2m
        labels: {severity: critical, code: kms_unusable}
        annotations:
          summary: A node cannot use the master key, so it cannot store secrets
          action: Check the key, its alias and the node's permissions. The log has the cause. See docs/operations/key-management.md.
      - alert: VaultKeyManagementThrottled
        expr: max by (job, code) (hyperion_vault_problems{code="kms_throttled"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The KMS has been throttling calls for 15 minutes
          action: Raise its quota, or find the other users of the key. See docs/operations/key-management.md.
      - alert: VaultRewrapIncomplete
        expr: |
          sum by (job) (increase(hyperion_vault_rewrap_passes_total{result="incomplete"}[1d])) > 0
          and max by (job) (hyperion_vault_rewrap_pending_versions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A rewrap has left data keys under an earlier master key
          action: Keep that key. The leader's log names the versions and the cause. See docs/operations/key-management.md.
      - alert: VaultStoredKeyUnreadable
        expr: |
          hyperion_vault_kms_unreadable_keys > 0
          unless on (job) max by (job) (hyperion_vault_problems{code="key_unreadable"}) == 0
        for: 1m
        labels: {severity: critical, code: key_unreadable}
        annotations:
          summary: The KMS refuses to unwrap a stored key
          action: Don't restart the node. Run hyperion-vault kms verify. See docs/operations/key-verification.md.
      - alert: VaultCompactionPending
        expr: |
          hyperion_vault_compaction_pending == 1
          unless on (job) max by (job) (hyperion_vault_problems{code="compaction_failing"}) == 0
        for: 6h
        labels: {severity: warning, code: compaction_failing}
        annotations:
          summary: A node has not erased replaced data from its files
          action: Check its log and free disk space. See docs/operations/key-verification.md.
      - alert: VaultRecoveryIncomplete
        expr: max by (job, code) (hyperion_vault_problems{code="recovery_incomplete"}) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: The recovery key does not cover every version
          action: Check that all nodes have the same recipients, and the leader's log. See docs/operations/recovery-key.md.
      - alert: VaultJobFailing
        expr: max by (job, worker) (hyperion_vault_job_failing) > 0
        for: 5m
        labels: {severity: warning, code: job_failing}
        annotations:
          summary: A background job keeps failing, or cannot run
          action: Check the log of the node that reports it, usually the leader. See docs/operations/monitoring.md.
      - alert: VaultRotationOverdue
        expr: max by (job, code) (hyperion_vault_problems{code=~"rotation_failing|rotation_overdue"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A rotation is more than an hour overdue
          action: Run `hyperion-vault status` for the cause. See docs/guides/rotation.md.
      - alert: VaultRevocationOverdue
        expr: max by (job, code) (hyperion_vault_problems{code="revocation_overdue"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Leases have ended, but their credentials are not revoked yet
          action: Check the leader's log for the database's error. See docs/concepts/leases.md.
      - alert: VaultEngineRotationOverdue
        expr: |
          max by (job) (hyperion_vault_engine_deadlines_overdue) > 0
          unless on (job) max by (job) (hyperion_vault_problems{code="rotation_overdue"}) == 0
        for: 15m
        labels: {severity: warning, code: rotation_overdue}
        annotations:
          summary: The rotation of a static role or a Transit key keeps failing
          action: Check the leader's log for the cause. See docs/concepts/leases.md.
      - alert: VaultIssuerExpiring
        expr: max by (job, code) (hyperion_vault_problems{code=~"issuer_expiring|issuer_invalid"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A certificate issuer that is in use is revoked, is not valid yet, or expires too soon for its roles
          action: Run `hyperion-vault status` for its name. See docs/guides/pki.md.
      - alert: VaultRevocationPaused
        expr: max by (job, code) (hyperion_vault_problems{code="engines_paused"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Revocations and scheduled rotations are paused after a restore
          action: Resume them once the original cluster is shut down. See docs/concepts/leases.md.
      - alert: VaultBackupFailed
        expr: max by (job, code) (hyperion_vault_problems{code="backup_failing"}) > 0
        labels: {severity: warning}
        annotations:
          summary: A scheduled backup failed
          action: Run `hyperion-vault status` for the cause. See docs/operations/backup.md.
      - alert: VaultClockSkew
        expr: |
          abs(hyperion_vault_clock_skew_ms) > 2000
          unless on (job) max by (job) (hyperion_vault_problems{code="clock_skew"}) == 0
        for: 5m
        labels: {severity: warning, code: clock_skew}
        annotations:
          summary: A node's clock differs from cluster time
          action: Check time synchronization on the node.
      # A single node, or nodes that share a wrong time source, see no skew.
      - alert: VaultClockWrong
        expr: abs(hyperion_vault_clock_seconds - timestamp(hyperion_vault_clock_seconds)) > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A node's clock differs from that of Prometheus by more than a minute
          action: Check time synchronization on both. See docs/operations/wrong-clock.md.
      - alert: VaultTimeStandsStill
        expr: max by (job, code) (hyperion_vault_problems{code="time_ahead"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Cluster time is ahead of the clocks; expiry and rotation are paused until they catch up
          action: Check the clocks, then run `hyperion-vault cluster rewind-time`. See docs/operations/wrong-clock.md.
      - alert: VaultDiskNearlyFull
        expr: |
          hyperion_vault_disk_nearly_full == 1
          unless on (job) max by (job) (hyperion_vault_problems{code="disk_full"}) == 0
        labels: {severity: critical, code: disk_full}
        annotations:
          summary: A node's disk is too full to accept writes
          action: Free disk space. See docs/operations/recovery.md.
      - alert: VaultDiskSpaceLow
        expr: |
          hyperion_vault_disk_free_bytes < 512 * 2^20
          unless on (job) max by (job) (hyperion_vault_problems{code="disk_space_low"}) == 0
        for: 5m
        labels: {severity: warning, code: disk_space_low}
        annotations:
          summary: A data disk has less than 512 MiB free
          action: Add disk space or delete data. See docs/operations/quotas.md.
      - alert: VaultAuditDiskSpaceLow
        expr: |
          hyperion_vault_audit_disk_free_bytes < 256 * 2^20
          unless on (job) max by (job) (hyperion_vault_problems{code="disk_space_low"}) == 0
        for: 5m
        labels: {severity: warning, code: disk_space_low}
        annotations:
          summary: An audit log's disk has less than 256 MiB free
          action: Add disk space or keep fewer segments. See docs/operations/audit-log.md.
      - alert: VaultTokensNearLimit
        expr: |
          max by (job) (hyperion_vault_service_tokens / hyperion_vault_service_tokens_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: The cluster is near its limit of service tokens
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultOneTimeValuesNearLimit
        expr: |
          max by (job) (hyperion_vault_one_time_values / hyperion_vault_one_time_values_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: The cluster is near its limit on the number of wrapped responses and shares
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultOneTimeBytesNearLimit
        expr: |
          max by (job) (hyperion_vault_one_time_bytes / hyperion_vault_one_time_bytes_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: The cluster is near its limit on the size of wrapped responses and shares
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultOwnerNearTokenQuota
        expr: |
          max by (job) (hyperion_vault_owner_tokens / hyperion_vault_owner_tokens_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: An owner is near its quota of service tokens
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultOwnerNearOneTimeQuota
        expr: |
          max by (job) (hyperion_vault_owner_one_time_bytes / hyperion_vault_owner_one_time_bytes_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: An owner is near its quota of wrapped responses and shares
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultOwnerNearCubbyholeQuota
        expr: |
          max by (job) (hyperion_vault_owner_cubbyhole_bytes / hyperion_vault_owner_cubbyhole_bytes_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: An owner is near its quota of cubbyhole space
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultOwnerNearCertificateQuota
        expr: |
          max by (job) (hyperion_vault_owner_certificate_bytes / hyperion_vault_owner_certificate_bytes_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: An owner is near its quota of stored certificates
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultOwnerNearLeaseQuota
        expr: |
          max by (job) (hyperion_vault_owner_leases / hyperion_vault_owner_leases_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: An owner is near its quota of leases
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultOwnerNearSecretIdQuota
        expr: |
          max by (job) (hyperion_vault_owner_secret_ids / hyperion_vault_owner_secret_ids_limit) > 0.8
          unless on (job) max by (job) (hyperion_vault_problems{code="quota_nearly_used"}) == 0
        for: 5m
        labels: {severity: warning, code: quota_nearly_used}
        annotations:
          summary: An owner is near its quota of secret IDs
          action: Find the owner with `hyperion-vault usage list`. See docs/operations/quotas.md.
      - alert: VaultBackupOld
        expr: max by (job, code) (hyperion_vault_problems{code="backup_overdue"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A scheduled backup is more than an hour overdue
          action: Check the leader's log, its backup settings and the store. See docs/operations/backup.md.
      - alert: VaultCertificateExpires
        expr: |
          hyperion_vault_tls_certificate_expires_seconds - time() < 14 * 86400
          unless on (job) max by (job) (hyperion_vault_problems{code=~"certificate_expiring|certificate_expired"}) == 0
        labels: {severity: warning, code: certificate_expiring}
        annotations:
          summary: The API certificate expires within two weeks
          action: Replace the certificate and key files. The server reloads them automatically.
      - alert: VaultPeerCertificateExpires
        expr: |
          hyperion_vault_peer_certificate_expires_seconds - time() < 14 * 86400
          unless on (job) max by (job) (hyperion_vault_problems{code=~"certificate_expiring|certificate_expired"}) == 0
        labels: {severity: warning, code: certificate_expiring}
        annotations:
          summary: A node's peer certificate expires within two weeks, after which the other members refuse it
          action: Replace the certificate and key files. The node reloads them automatically. See docs/concepts/clustering.md.
      - alert: VaultErrors
        expr: max by (job, code) (hyperion_vault_problems{code="requests_failing"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: More than 5% of requests fail with a server error
          action: Check the server log, which has the cause for each request ID.
      - alert: VaultRequestMemoryExhausted
        expr: rate(hyperion_vault_request_memory_refusals_total[5m]) > 0
        for: 10m
        labels: {severity: warning, code: requests_refused}
        annotations:
          summary: Requests are refused for lack of memory
          action: Find the client in the audit log, or raise the memory limit. See docs/operations/operating-a-node.md.
      - alert: VaultRefusalStorm
        expr: rate(hyperion_vault_audit_counted_refusals_total[5m]) > 0
        for: 10m
        labels: {severity: warning, code: requests_refused}
        annotations:
          summary: So many requests are refused that the audit log only counts them
          action: Find the client in the records that have a count. See docs/operations/audit-log.md.
      - alert: VaultRateLimited
        expr: sum by (job) (rate(hyperion_vault_rate_limited_requests_total[5m])) > 0
        for: 15m
        labels: {severity: warning, code: requests_refused}
        annotations:
          summary: Rate limit quotas have been refusing requests for 15 minutes
          action: Find the client in the audit log, then slow it down or raise the quota. See docs/operations/rate-limits.md.
      - alert: VaultCredentialRefused
        expr: sum by (job, service) (increase(hyperion_vault_credential_refusals_total[15m])) > 0
        labels: {severity: critical, code: logins_failing}
        annotations:
          summary: Logins fail because an outside service refuses the vault's own credential
          action: Renew the credential or its permissions. The log has the cause. See docs/operations/outbound-connections.md.
      - alert: VaultLockouts
        expr: sum by (job) (increase(hyperion_vault_lockouts_total[10m])) > 20
        labels: {severity: warning, code: requests_refused}
        annotations:
          summary: Many clients are locked out after repeated authentication failures
          action: Find the clients in the audit log. See docs/operations/audit-log.md.
      # Reports every problem that no rule above does, with the server's severity.
      - alert: VaultProblem
        expr: |
          max by (job, code, severity) (hyperion_vault_problems) > 0
          unless on (job, code) ALERTS{alertname!="VaultProblem"}
        for: 5m
        annotations:
          summary: The vault reports the problem {{ $labels.code }}
          action: Run `hyperion-vault status` for the cause and the fix. See docs/reference/problems.md.
