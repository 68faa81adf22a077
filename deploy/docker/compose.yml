# A three-node evaluation cluster on one machine. Before the first start, run in this directory:
#   umask 077; mkdir -p secrets; openssl rand -base64 32 > secrets/master.key
#   openssl rand -hex 32 > secrets/cluster.secret; echo "hvt_$(openssl rand -hex 32)" > secrets/bootstrap.token
# Make the files readable by the container user (65532), then run: docker compose up --build
x-node: &node
  image: hyperion-vault
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 40s
  ulimits:
    nofile: 16384
  secrets: [master_key, cluster_secret, bootstrap_token]

x-environment: &environment
  VAULT_PEERS: 1=vault-1:8300,2=vault-2:8300,3=vault-3:8300
  VAULT_KMS_MODE: local
  VAULT_LOCAL_MASTER_KEY_FILE: /run/secrets/master_key
  VAULT_CLUSTER_SECRET_FILE: /run/secrets/cluster_secret
  VAULT_BOOTSTRAP_TOKEN_FILE: /run/secrets/bootstrap_token
  VAULT_READ_AUTH: token
  # Docker's bridge networks. Requests from the host also arrive from these addresses.
  VAULT_ALLOWED_IPS: 172.16.0.0/12,192.168.0.0/16

services:
  vault-1:
    <<: *node
    # The other nodes reuse this image.
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    environment: {<<: *environment, NODE_ID: "1"}
    ports: ["127.0.0.1:8201:8200"]
    volumes: ["vault-1:/data"]
  vault-2:
    <<: *node
    environment: {<<: *environment, NODE_ID: "2"}
    ports: ["127.0.0.1:8202:8200"]
    volumes: ["vault-2:/data"]
  vault-3:
    <<: *node
    environment: {<<: *environment, NODE_ID: "3"}
    ports: ["127.0.0.1:8203:8200"]
    volumes: ["vault-3:/data"]

secrets:
  master_key: {file: ./secrets/master.key}
  cluster_secret: {file: ./secrets/cluster.secret}
  bootstrap_token: {file: ./secrets/bootstrap.token}

volumes: {vault-1: {}, vault-2: {}, vault-3: {}}
