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
              action: Restore a majority of the nodes. See docs/recovery.md for quorum loss.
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
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Writes through a node are not being committed
              action: Run `hyperion-vault cluster status`, and check the disks and links. See docs/regions.md.
      - eval_time: 20m
        alertname: VaultSlowLink
        exp_alerts:
          - exp_labels: {severity: warning, member: "3"}
            exp_annotations:
              summary: The round trip to a member is well above the supported 200 ms
              action: Check the link and the load on both nodes. See docs/regions.md.
      - eval_time: 20m
        alertname: VaultMemberLagging
        exp_alerts:
          - exp_labels: {severity: warning, member: "3"}
            exp_annotations:
              summary: A member is more than two minutes behind the leader
              action: Check its disk and the bandwidth of its link. See docs/regions.md.
  - name: ignores 503 responses to probes
    interval: 15s
    input_series:
      - {series: 'hyperion_vault_requests_total{endpoint="Ready", status="503"}', values: '0+7.5x200'}
    alert_rule_test:
      - {eval_time: 20m, alertname: VaultErrors, exp_alerts: []}
  - name: reports an overdue revocation once for the whole cluster
    interval: 1m
    input_series:
      - {series: 'hyperion_vault_lease_revocations_overdue{job="hyperion-vault", instance="1"}', values: '0x5 3x20'}
      - {series: 'hyperion_vault_lease_revocations_overdue{job="hyperion-vault", instance="2"}', values: '0x5 3x20'}
    alert_rule_test:
      - {eval_time: 8m, alertname: VaultRevocationOverdue, exp_alerts: []}
      - eval_time: 15m
        alertname: VaultRevocationOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: hyperion-vault}
            exp_annotations:
              summary: Leases have ended, but their credentials are not revoked yet
              action: Check the leader's log for the database's error. See docs/leases.md.
