# shellcheck shell=bash
# Follows the manual from a release directory to a team's cluster, and through the loss of every node.
. xtask/tests/systemd/site.sh

package=$1
install_guide=docs/tasks/install.md
backup_guide=docs/tasks/back-up-and-restore.md
growth_guide=docs/getting-started/monitor-and-grow.md
team_guide=docs/getting-started/set-up-a-team.md
migration_guide=docs/getting-started/migrate-from-vault.md
directory=https://ca.example.com:14000/dir
# Short enough to watch the nodes renew by themselves.
certificate_secs=90

# Takes the answers from the guide's table.
initialize() {
    local option example answers=()
    while IFS='`' read -r _ option _ example _; do
        answers+=("$option" "$example")
        [ "$example" != acme ] || answers+=(--acme-directory "$directory" --acme-accept-terms yes)
    done < <(grep '^| `--' "$install_guide")
    enter "$(block_of "$install_guide" 'server init')" "${answers[@]}" 'to continue' yes
    mv "$home/$machine/root/hyperion-vault-kit.txt" "$home"
    if inside grep -rlE 'hvt_[A-Za-z0-9_-]{40}|AGE-SECRET-KEY-1' /etc/hyperion-vault /var/lib/hyperion-vault/ /tmp; then
        fail "a token or the recovery key was left on the disk"
    fi
}

log_in_admin() {
    log_in_first admin "$(block_of "$install_guide" 'vault login')"
}

# `setup github` is left out, because it contacts GitHub.
set_up_project() {
    inside sh -ec 'mkdir shop; cd shop; echo KEY=for-dev >.env; echo KEY=for-prod >.env.prod'
    log_in_first admin "cd shop; $(block_of "$team_guide" 'vault init')" '' 'to continue' yes
    enter "$(block_of "$team_guide" 'user invite')"
}

clone_project() {
    cp "$home/laptop/root/shop/.hyperion-vault.toml" "$home/$machine/root"
    printf '#!/bin/sh\nprintenv KEY\n' >"$home/$machine/root/shop"
    inside chmod +x shop
}

log_in_and_run() {
    log_in_first ada "$(block_of "$team_guide" 'env set' | grep -v 'env set')" '[y/N]'
    expect_shown "$value"
    enter '! hyperion-vault run -e prod -- ./shop'
    expect_shown shop/prod
    enter 'curl -sS https://vault.example.com:8200/v1/secrets/shop/dev'
    expect_shown 'authentication required'
}

# The quick start's project becomes `wiki`, because the tour creates its own `shop`.
move_development_server() {
    inside systemd-run --quiet --unit dev --same-dir sh -c 'exec hyperion-vault server --dev >dev.log'
    eventually inside sh -c "grep -om 1 'hvt_.*' dev.log >dev.token"
    enter "export VAULT_ADDR=http://127.0.0.1:8200 VAULT_TOKEN_FILE=\$PWD/dev.token; $(block_of README.md 'mkdir shop' | sed s/shop/wiki/g)"
    enter "$(block_of docs/guides/development-servers.md 'vault migrate')"
    inside systemctl stop dev
    enter "cd wiki; $(block_of README.md 'token create' | sed s/shop/wiki/g)"
    expect_shown 'correct horse'
}

# The source has only static secrets. `soak switch` follows the steps for Terraform, CAs and databases.
migrate_from_vault() {
    local source=http://127.0.0.1:8200
    local first_shell="cd migration; export VAULT_ADDR=$source VAULT_TOKEN=source"
    local words block
    cp target/tools/programs/bin/vault "$home/$machine/usr/local/bin"
    inside mkdir migration
    inside systemd-run --quiet --unit source -E HOME=/root vault server -dev -dev-root-token-id=source -dev-no-store-token
    eventually inside sh -ec "$first_shell; vault kv put secret/legacy/db password=migrated"
    enter "$first_shell; $(block_of "$migration_guide" 'policy write')"
    for words in 'old-token --dry-run' 'file old-token\n' 'backup verify'; do
        block=$(block_of "$migration_guide" "$words" | sed "s|https://old-vault.example:8200|$source|")
        enter "cd migration; $block"
    done
    enter "$first_shell; $(block_of "$migration_guide" 'token/revoke')"
    inside systemctl stop source
    [[ $(inside hyperion-vault secret get /secret/legacy/db) == *migrated* ]] || fail "the secret was not copied"
}

# Prints the serial number of the certificate that the machine serves, if it is valid for the vault's name.
serial() {
    inside openssl s_client -connect 127.0.0.1:8200 -verify_hostname vault.example.com -verify_return_error \
        </dev/null 2>/dev/null | openssl x509 -noout -serial
}

has_replaced() {
    local current
    current=$(serial) && [ "$current" != "$1" ]
}

# Waits until each of the named machines serves a new certificate.
await_renewal() {
    local machine
    local -A serials
    for machine; do serials[$machine]=$(serial); done
    for machine; do
        patience_secs=$certificate_secs eventually has_replaced "${serials[$machine]}"
        [ "$(inside systemctl show --value -p NRestarts hyperion-vault)" = 0 ] || fail "the server has restarted"
    done
}

# Adds node $1, with the further options $2.
add_node() {
    local renumber="s/add 2/add $1/; s/node2/node$1/g"
    point "node$1.vault.example.com" "10.0.0.$1"
    on "node$1" new_machine "10.0.0.$1"
    on node1 enter "$(block_of "$growth_guide" 'cluster add' | sed "$renumber")"
    mv "$home/node1/root/node$1.join" "$home/node$1/root"
    on "node$1" enter "$(block_of "$growth_guide" 'init --join' | sed "$renumber") ${2:-}" 'to continue' yes
}

change_value() {
    value=$1
    echo "$value" | inside hyperion-vault env set KEY
}

# Rebuilds the vault at the address $1 from the backup $2.
rebuild() {
    point vault.example.com "$1"
    point node1.vault.example.com "$1"
    new_machine "$1"
    cp "$home/hyperion-vault-kit.txt" "$home/laptop/root/vault.jsonl" "$home/$machine/root"
    enter "$(block_of "$backup_guide" 'init --kit' | sed "s/vault.jsonl/$2/")" 'to continue' yes
    on laptop log_in_admin
    on colleague log_in_and_run
}

is_healthy() {
    on laptop inside hyperion-vault status --check
}

passed() {
    is_healthy || fail "status --check"
    [ "$(on colleague inside hyperion-vault run -- ./shop)" = "$value" ] || fail "the program did not get $value"
    echo "passed: $1"
}

on ca start_pebble "$certificate_secs"
on laptop new_machine 10.0.0.101
on colleague new_machine 10.0.0.102 install_client

machine=node1
value=for-dev
point vault.example.com 10.0.0.1
point node1.vault.example.com 10.0.0.1
new_machine 10.0.0.1
# This takes the preferred ID of the service, so later nodes must adopt another to share the backups.
inside useradd --system --uid 482 other
initialize
on laptop accept_invitation admin
on laptop log_in_admin
on laptop move_development_server
on laptop set_up_project
on colleague accept_invitation ada
on colleague clone_project
on colleague log_in_and_run
passed "from the package to a colleague's run"

restart
eventually is_healthy
passed "a reboot"

await_renewal node1
passed "the renewal of the certificate"

log_in_admin
add_node 2
# As for a node with a private address, whose own name Let's Encrypt would refuse.
add_node 3 '--name vault.example.com'
on node3 inside grep -qx VAULT_TLS_NAMES=vault.example.com /etc/hyperion-vault/vault.env || fail "node 3 orders its own name"
point vault.example.com 10.0.0.{1,2,3}
eventually is_healthy
inside setpriv --reuid hyperion-vault test -w /mnt/backups/vault || fail "the first node cannot write backups"
passed "three nodes"

await_renewal node{1,2,3}
passed "renewals behind a shared name"

destroy
machine=node2
eventually on colleague change_value without-node-1
on laptop enter "$(block_of "$team_guide" 'vault backup' | grep backup)"
on node2 destroy
on node3 destroy
old_backups=("$home"/storage/vault/*.jsonl)
machine=rebuilt
rebuild 10.0.0.4 vault.jsonl
inside setpriv --reuid hyperion-vault test -w /mnt/backups/vault/audit/node-1 || fail "the audit archive has another owner"
passed "the recovery from the kit"

eventually inside sh -c 'ls /mnt/backups/vault/*-restore-*.jsonl'
destroy
# `latest` refuses to choose between two clusters.
rm "${old_backups[@]}"
rebuild 10.0.0.5 latest
passed "a second recovery from the same kit, with the latest scheduled backup"

on laptop migrate_from_vault
passed "the migration from Vault"
