# Syncs secrets into Kubernetes with the webhook provider of the External Secrets Operator. The token in
# `hyperion-vault-reader` needs a role with `read` on the secrets to sync.
apiVersion: v1
kind: Secret
metadata:
  name: hyperion-vault-reader
  namespace: external-secrets
  # The operator only passes Secrets with this label to a webhook.
  labels: {external-secrets.io/type: webhook}
stringData:
  token: hvt_...
---
apiVersion: external-secrets.io/v1
kind: ClusterSecretStore
metadata:
  name: hyperion-vault
spec:
  provider:
    webhook:
      url: "https://hyperion-vault.hyperion-vault.svc:8200/v1/secrets/{{ .remoteRef.key }}"
      headers:
        Authorization: "Bearer {{ .auth.token }}"
      result:
        jsonPath: "$.{{ .remoteRef.property }}"
      secrets:
        - name: auth
          secretRef: {name: hyperion-vault-reader, namespace: external-secrets, key: token}
      caProvider: {type: Secret, name: hyperion-vault-ca, namespace: external-secrets, key: ca.crt}
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata:
  name: orders-database
spec:
  # Keep this within the grace period, after which the previous version stops being valid.
  refreshInterval: 1m
  secretStoreRef: {kind: ClusterSecretStore, name: hyperion-vault}
  target: {name: orders-database}
  data:
    - secretKey: username
      remoteRef: {key: db/orders, property: username}
    - secretKey: password
      remoteRef: {key: db/orders, property: password}
