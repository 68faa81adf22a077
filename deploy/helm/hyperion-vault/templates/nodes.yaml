{{- include "hyperion-vault.checkDistinct" . -}}
{{- include "hyperion-vault.checkScaleDown" . -}}
{{- include "hyperion-vault.checkBackupClaim" . -}}
{{- $name := include "hyperion-vault.name" . -}}
{{- $settings := include "hyperion-vault.settings" . | fromJson -}}
{{- $hasTls := hasKey $settings "VAULT_TLS_CERT" -}}
{{- $scheme := ternary "HTTPS" "HTTP" $hasTls -}}
{{- $port := $settings.VAULT_API_LISTEN | default $settings.VAULT_API_PORT | default "8200" | splitList ":" | last | int -}}
{{- $drainSeconds := ternary 0 (dig "drainSeconds" 30 .Values.service | int) (eq .Values.service.type "ClusterIP") -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "hyperion-vault.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # Pod ordinals serve as node IDs, which start at 1.
  ordinals: {start: 1}
  # No pod becomes ready until a majority is running, so they must start together.
  podManagementPolicy: Parallel
  {{- with $drainSeconds }}
  # The load balancer must notice a restarted pod before it loses the next.
  minReadySeconds: {{ . }}
  {{- end }}
  selector:
    matchLabels: {{- include "hyperion-vault.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "hyperion-vault.podLabels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- range $key, $value := . }}
        {{ quote $key }}: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}
        {{- end }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ .Values.kubernetesAuth | default false }}
      # Otherwise a Service named vault-api would set VAULT_API_PORT.
      enableServiceLinks: false
      # Shutdown takes up to 25 s after VAULT_SHUTDOWN_DELAY_SECS.
      terminationGracePeriodSeconds: {{ $settings.VAULT_SHUTDOWN_DELAY_SECS | default 5 | int | add 35 $drainSeconds }}
      securityContext:
        runAsNonRoot: true
        {{- if ne (toString .Values.userId) "auto" }}
        {{- $user := .Values.userId | default 65532 | int }}
        runAsUser: {{ $user }}
        runAsGroup: {{ $user }}
        fsGroup: {{ $user }}
        {{- end }}
        # Otherwise every start would make the data files accessible to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          {{- if eq (include "hyperion-vault.separateMachines" .) "true" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "hyperion-vault.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "hyperion-vault.selector" . | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "hyperion-vault.selector" . | nindent 14 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: vault
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          ports:
            - {name: api, containerPort: {{ $port }}}
            - {name: raft, containerPort: 8300}
            {{- with include "hyperion-vault.caPort" . }}
            - {name: ca, containerPort: {{ . }}}
            {{- end }}
          env:
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- range $setting, $value := $settings }}
            - {name: {{ quote $setting }}, value: {{ quote $value }}}
            {{- end }}
          {{- with $drainSeconds }}
          # The pod stays ready, so that its machine keeps forwarding to it until the load balancer has dropped that machine.
          lifecycle:
            preStop:
              sleep: {seconds: {{ . }}}
          {{- end }}
          # A node does not respond while it verifies or repairs its files.
          startupProbe:
            httpGet: {path: /healthz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 300
          # A node that is waiting for its peers is live, but not ready until it has caught up.
          livenessProbe:
            httpGet: {path: /healthz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 6
          readinessProbe:
            # Unlike /readyz, this passes during a KMS outage, when cached data keys still serve reads.
            httpGet: {path: /servingz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 3
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /secrets, readOnly: true}
            {{- if $hasTls }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if (.Values.backup).claimName }}
            - {name: backups, mountPath: /backups}
            {{- end }}
      volumes:
        - name: secrets
          secret: {secretName: {{ quote .Values.secretName }}, defaultMode: 0440}
        {{- if $hasTls }}
        - name: tls
          secret: {secretName: {{ quote .Values.tlsSecretName }}, defaultMode: 0440}
        {{- end }}
        {{- with (.Values.backup).claimName }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ include "hyperion-vault.claimSize" . | quote }}}}
