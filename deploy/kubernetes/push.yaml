# Keeps the Secret shop-env up to date with the environment shop/prod, and restarts the Deployment web after each change.
# First create the login role, the ConfigMap and the Secret, as in docs/guides/push-to-kubernetes.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop-push
  namespace: shop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: shop-push
  namespace: shop
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [shop-env], verbs: [get, patch]}
  # Each workload that --restart names.
  - {apiGroups: [apps], resources: [deployments], resourceNames: [web], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: shop-push
  namespace: shop
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: shop-push}
subjects:
  - {kind: ServiceAccount, name: shop-push, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-push
  namespace: shop
spec:
  replicas: 1
  # Two pushers with different options would undo each other's changes.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: shop-push}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shop-push}
    spec:
      serviceAccountName: shop-push
      enableServiceLinks: false
      # The next push finishes an interrupted one, so there is nothing to wait for.
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: push
          image: hyperion-vault:0.10.0
          args:
            - env
            - push
            - --in=shop
            - --environment=prod
            - --to=kubernetes:shop/shop-env
            - --restart=deployment/web
            - --watch
            - --yes
          env:
            - {name: VAULT_ADDR, value: "https://hyperion-vault.hyperion-vault.svc:8200"}
            - {name: VAULT_CACERT, value: /var/run/vault/ca.crt}
            - {name: VAULT_JWT_FILE, value: /var/run/vault/token}
            # The method and the login role that `setup kubernetes` prints.
            - {name: VAULT_LOGIN_MOUNT, value: kubernetes}
            - {name: VAULT_LOGIN_ROLE, value: ROLE_FROM_SETUP}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: vault, mountPath: /var/run/vault, readOnly: true}
      volumes:
        - name: vault
          projected:
            sources:
              # Only the vault accepts this token. The API server gets the pod's default one.
              - serviceAccountToken: {path: token, audience: vault}
              - configMap: {name: hyperion-vault-ca}
