# A team's vault on 0.8.0, and its clients. Each client is a function that fails unless it gets what it has always got.
# The jobs have a CLI of their own, in `jobs`.

set_up() {
  hyperion-vault project create shop -e base,prod,staging --yes
  hyperion-vault project layer shop -e prod --add base --yes
  hyperion-vault project edit shop --expand true
  printf db.internal | hyperion-vault env set DB_HOST --in shop -e base
  printf 'postgres://${DB_HOST}/shop' | hyperion-vault env set URL --in shop -e prod
  printf '${UNDEFINED}' | hyperion-vault secret put shop/staging --field URL
  hyperion-vault secret put shop/db --kind automatic --rotate-every 1d --username shop
  for name in banner pay/card mail/key; do printf "value of $name" | hyperion-vault secret put "$name"; done

  hyperion-vault role create reports --allow 'read:reports/*'
  hyperion-vault role create rotator --allow rotate:shop/db
  hyperion-vault token create reports --role reports --out reports.token
  hyperion-vault token create rotator --role rotator --out rotator.token
  hyperion-vault token create nightly --role admin --out nightly.token
  hyperion-vault token create terraform --role shop-prod-read --out terraform.token
  hyperion-vault setup github --issuer "$ISSUER" --vault-url https://vault.example.com --repository org/shop --role ci
  hyperion-vault setup github --vault-url https://vault.example.com --in shop --read prod --repository org/shop --login-role deploy > job.yml

  terraform init -plugin-dir="$PLUGINS"
  terraform apply -auto-approve -var agent_policy=mail-v1
  hyperion-vault read auth/approle/role/agent/role-id --field role_id > agent.role-id
  hyperion-vault write auth/approle/role/agent/secret-id --field secret_id > agent.secret-id
  log_agent_in
  terraform apply -auto-approve
}

log_agent_in() {
  hyperion-vault write auth/approle/login role_id=@agent.role-id secret_id=@agent.secret-id --field token > agent.token
}

# Requests the path $2 with the token of the client $1, if it has one.
request() {
  token=$1.token path=$2
  shift 2
  { [ ! -f "$token" ] || echo "Authorization: Bearer $(cat "$token")"; } |
    curl -sS --fail-with-body --header @- "$@" "$VAULT_ADDR/v1/$path"
}

# Fails, and shows its input, unless that contains $1.
expect() {
  output=$(cat)
  case $output in *"$1"*) ;; *) echo "$output" && false ;; esac
}

banner() { request banner secrets/banner | expect 'value of banner'; }

web() { request web secrets/shop/prod | expect 'postgres://${DB_HOST}/shop'; }

billing() {
  request billing batch/secrets --header 'Content-Type: application/json' --data '{"names": ["banner", "pay/card"]}' |
    expect 'value of pay/card'
}

reports() { request reports secrets/shop/prod | expect 'postgres://${DB_HOST}/shop'; }

agent() { request agent secret/data/mail/key | expect 'value of mail/key'; }

rotator() { VAULT_TOKEN=$(cat rotator.token) jobs/hyperion-vault secret rotate shop/db; }

# The commands of the job that `setup github` prints. It keeps the CLI of 0.8.0.
ci() {
  VAULT_TOKEN=$(printf %s "$JWT" | VAULT_TOKEN= hyperion-vault write auth/github/login "$(grep -o 'role=[^ ]*' job.yml)" jwt=- --field token)
  hyperion-vault run --in shop -e prod -- printenv URL | expect postgres://db.internal/shop
  hyperion-vault write auth/token/revoke-self
}

infrastructure() { terraform plan -detailed-exitcode; }

nightly() {
  VAULT_TOKEN=$(cat nightly.token)
  rm -f nightly.jsonl
  jobs/hyperion-vault backup nightly.jsonl
  jobs/hyperion-vault backup verify nightly.jsonl
}

snapshot() { VAULT_TOKEN=$(cat nightly.token) vault operator raft snapshot save nightly.snap; }
