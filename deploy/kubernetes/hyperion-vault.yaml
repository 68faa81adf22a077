# A three-node cluster. Create the namespace and the Secrets `hyperion-vault` and `hyperion-vault-tls` first; see
# docs/operations/kubernetes.md. Requires Kubernetes 1.31 or later for `ordinals`.

# If you make this a LoadBalancer or NodePort, set `externalTrafficPolicy: Local`. Otherwise outside clients arrive with the
# address of a machine, and pass the allowlists.
apiVersion: v1
kind: Service
metadata:
  name: hyperion-vault
  namespace: hyperion-vault
  labels: {app.kubernetes.io/name: hyperion-vault}
spec:
  selector: {app.kubernetes.io/name: hyperion-vault}
  ports:
    - {name: api, port: 8200, targetPort: api}
---
# Peer discovery. Includes pods that are not ready, because they need their peers to become ready.
apiVersion: v1
kind: Service
metadata:
  name: hyperion-vault-nodes
  namespace: hyperion-vault
  labels: {app.kubernetes.io/name: hyperion-vault}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: hyperion-vault}
  ports:
    - {name: api, port: 8200, targetPort: api}
    - {name: raft, port: 8300, targetPort: raft}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hyperion-vault
  namespace: hyperion-vault
  labels: {app.kubernetes.io/name: hyperion-vault}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: hyperion-vault}
---
# Defense in depth: the Raft port also requires a cluster certificate.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hyperion-vault
  namespace: hyperion-vault
  labels: {app.kubernetes.io/name: hyperion-vault}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: hyperion-vault}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: api}]
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: hyperion-vault}
      ports: [{port: raft}]
---
# On AWS, annotate this account with an IAM role (IRSA), or use EKS Pod Identity.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hyperion-vault
  namespace: hyperion-vault
  labels: {app.kubernetes.io/name: hyperion-vault}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hyperion-vault
  namespace: hyperion-vault
  labels: {app.kubernetes.io/name: hyperion-vault}
spec:
  serviceName: hyperion-vault-nodes
  replicas: 3
  # Pod ordinals serve as node IDs, which start at 1.
  ordinals: {start: 1}
  # No pod becomes ready until a majority is running, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: hyperion-vault}
  template:
    metadata:
      labels: {app.kubernetes.io/name: hyperion-vault}
    spec:
      serviceAccountName: hyperion-vault
      automountServiceAccountToken: false
      # Otherwise a Service named vault-api would set VAULT_API_PORT.
      enableServiceLinks: false
      # Shutdown takes up to 25 s after VAULT_SHUTDOWN_DELAY_SECS.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise every start would make the data files accessible to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # One node per machine. For a trial on fewer than three machines, remove `affinity`.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: hyperion-vault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: hyperion-vault}
      containers:
        - name: vault
          image: hyperion-vault:0.10.0
          ports:
            - {name: api, containerPort: 8200}
            - {name: raft, containerPort: 8300}
          env:
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: VAULT_PEERS
              value: "1=hyperion-vault-1.hyperion-vault-nodes.hyperion-vault.svc:8300,\
                2=hyperion-vault-2.hyperion-vault-nodes.hyperion-vault.svc:8300,\
                3=hyperion-vault-3.hyperion-vault-nodes.hyperion-vault.svc:8300"
            - {name: VAULT_DATA_DIR, value: /data}
            - {name: VAULT_KMS_MODE, value: aws}
            - {name: VAULT_KMS_KEY_ID, value: alias/hyperion-vault}
            - {name: VAULT_CLUSTER_SECRET_FILE, value: /secrets/cluster.secret}
            - {name: VAULT_BOOTSTRAP_TOKEN_FILE, value: /secrets/bootstrap.token}
            - {name: VAULT_TLS_CERT, value: /tls/tls.crt}
            - {name: VAULT_TLS_KEY, value: /tls/tls.key}
            - {name: VAULT_READ_AUTH, value: token}
            # The addresses of client pods and Prometheus.
            - {name: VAULT_ALLOWED_IPS, value: 10.0.0.0/8}
            - {name: VAULT_METRICS_ALLOWED_IPS, value: 10.0.0.0/8}
            - {name: VAULT_LOG_FORMAT, value: json}
            - {name: VAULT_AUDIT_STDOUT, value: "true"}
            # Keep serving until the pod has been removed from the Service endpoints.
            - {name: VAULT_SHUTDOWN_DELAY_SECS, value: "5"}
          # A node does not respond while it verifies or repairs its files.
          startupProbe:
            httpGet: {path: /healthz, port: api, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 300
          # A node that is waiting for its peers is live, but not ready until it has caught up.
          livenessProbe:
            httpGet: {path: /healthz, port: api, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 6
          readinessProbe:
            # Unlike /readyz, this passes during a KMS outage, when cached data keys still serve reads.
            httpGet: {path: /servingz, port: api, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /secrets, readOnly: true}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: hyperion-vault, defaultMode: 0440}
        - name: tls
          secret: {secretName: hyperion-vault-tls, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
