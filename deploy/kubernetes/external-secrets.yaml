# Copies the secret shop/prod into Kubernetes with the External Secrets Operator.
# First create the login role and the ConfigMap, as in docs/operations/kubernetes.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop-secrets
  namespace: prod
---
apiVersion: external-secrets.io/v1
kind: SecretStore
metadata:
  name: hyperion-vault
  namespace: prod
spec:
  provider:
    vault:
      server: https://hyperion-vault.hyperion-vault.svc:8200
      path: secret
      version: v2
      caProvider: {type: ConfigMap, name: hyperion-vault-ca, key: ca.crt}
      auth:
        kubernetes:
          mountPath: kubernetes
          role: shop-secrets
          # `setup kubernetes` admits only tokens for this audience.
          serviceAccountRef: {name: shop-secrets, audiences: [vault]}
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata:
  name: shop
  namespace: prod
spec:
  # For a secret that rotates, keep this within the grace period, after which the previous version stops being valid.
  refreshInterval: 1m
  secretStoreRef: {kind: SecretStore, name: hyperion-vault}
  target: {name: shop}
  dataFrom:
    - extract: {key: shop/prod}
