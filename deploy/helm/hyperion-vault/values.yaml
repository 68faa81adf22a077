# Prerequisites: a Secret with the cluster's keys, and a TLS certificate. See docs/install.md.

image:
  repository: hyperion-vault
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# 1, 3 or 5. To add nodes later, see docs/members.md.
replicas: 3

# Server settings (docs/settings.md). They override the chart's defaults, and `null` removes a setting.
settings:
  VAULT_KMS_MODE: aws
  VAULT_KMS_KEY_ID: alias/hyperion-vault
  VAULT_READ_AUTH: token
  # The addresses of client pods and Prometheus.
  VAULT_ALLOWED_IPS: 10.0.0.0/8
  VAULT_METRICS_ALLOWED_IPS: 10.0.0.0/8
  VAULT_LOG_FORMAT: json
  VAULT_AUDIT_STDOUT: "true"

# A Kubernetes Secret that is mounted at /secrets. It must contain `cluster.secret` and `bootstrap.token`.
secretName: hyperion-vault
# A kubernetes.io/tls Secret with the API certificate. Renewed certificates are loaded without a restart.
tlsSecretName: hyperion-vault-tls

serviceAccount:
  # On AWS, set eks.amazonaws.com/role-arn to use an IAM role (IRSA).
  annotations: {}

# Lets the kubernetes auth method review tokens in this cluster: mounts the service account's token and binds it to
# system:auth-delegator. It may also read namespaces, for namespace selectors.
kubernetesAuth: false

service:
  type: ClusterIP
  annotations: {}

storage:
  size: 10Gi
  # Defaults to the cluster's default storage class.
  className: ""

resources:
  requests: {cpu: 250m, memory: 512Mi}
  limits: {memory: 1Gi}

nodeSelector: {}
tolerations: []
