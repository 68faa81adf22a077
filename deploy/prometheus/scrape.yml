# A fragment of prometheus.yml that scrapes every node. Add the address of Prometheus to VAULT_METRICS_ALLOWED_IPS.
scrape_configs:
  - job_name: hyperion-vault
    scheme: https
    tls_config:
      ca_file: /etc/prometheus/hyperion-vault-ca.pem
      # If a node's certificate has only the vault's shared name:
      # server_name: vault.example.com
    static_configs:
      - targets:
          - vault-1.internal:8200
          - vault-2.internal:8200
          - vault-3.internal:8200
rule_files:
  - alerts.yml
