# shellcheck shell=bash
# Upgrades a node that the latest release set up, changes each answer in turn, and rebuilds from the kit after each.
#
# `laptop` logs in once, with the release's CLI. `program` reads with curl and a token, from an address that loses its access.
. xtask/tests/systemd/site.sh

released=${VAULT_RELEASED_PACKAGE:?name the package of the latest release}
package=$1
config=/etc/hyperion-vault
acme='--tls acme --acme-directory https://ca.example.com:14000/dir --acme-accept-terms'

# What the vault and every rebuilt copy must show. The steps update these.
name=vault.example.com
authority=private.crt
program_status=200
value=''

# Gives the clients the CA certificate $1 under the name $2.
distribute() {
    local client
    for client in laptop program; do install -m 0644 "$1" "$home/$client/root/$2"; done
}

login_command() {
    echo "hyperion-vault login --address https://$name:8200 --ca-file ~/$authority --method userpass --username admin"
}

set_up_release() {
    local package=$released
    on laptop new_machine 10.0.0.2
    on program new_machine 10.0.0.200
    new_machine 10.0.0.1
    point "$name" 10.0.0.1
    enter "hyperion-vault server init --name $name --node-address 10.0.0.1:8300 --master-key file --tls private-ca \
--allow 10.0.0.0/24 --backup-to /mnt/backups/first --admin admin --save-kit kit.txt \
--set VAULT_BACKUP_INTERVAL_SECS=5 --set VAULT_BACKUP_KEEP=0" 'to continue' yes
    distribute "$home/$machine$config/ca.crt" private.crt
    echo 'cacert = private.crt' >"$home/laptop/root/.curlrc"
    on laptop accept_invitation admin
    on laptop log_in admin "$(login_command)"
    on laptop enter 'hyperion-vault token create program --role admin --out token'
    token=$(cat "$home/laptop/root/token")
}

# Reads the secret with the token $2, if any, trusting only $authority. The status must be $1.
expect_read() {
    local answer
    answer=$(echo "Authorization:${2:+ Bearer $2}" | inside curl -sS --cacert "$authority" --capath /nonexistent \
        -H @- -w ' %{http_code}' "https://$name:8200/v1/secrets/step") || fail "$name has no certificate from $authority"
    [[ $answer == *" $1" && ($1 != 200 || $answer == *"\"$value\""*) ]] || fail "expected $1 for '$value', but got $answer"
}

expect_data_and_protections() {
    on laptop expect_read 200 "$token"
    on laptop expect_read 401
    on program expect_read "$program_status" "$token"
    if inside setpriv --reuid nobody --regid nogroup --clear-groups ls "$config" 2>/dev/null; then
        fail "another user can list the keys"
    fi
}

# Prints the running server's sandbox, and its settings other than its own address.
configuration() {
    inside systemctl show hyperion-vault -p User,PrivateUsers,AmbientCapabilities,CapabilityBoundingSet,ProtectSystem,ReadWritePaths
    inside cat "/proc/$(inside systemctl show --value -p MainPID hyperion-vault)/environ" |
        tr '\0' '\n' | grep -E '^(VAULT|AWS)_' | grep -v '^VAULT_PEERS=' | sort
}

is_healthy() {
    on laptop inside hyperion-vault status --check
}

status_mentions() {
    [[ $(on laptop inside hyperion-vault status --check 2>&1) == *"$1"* ]]
}

# `status --check` must first ask for it, and mention $1.
renew_kit() {
    eventually status_mentions "$1"
    enter 'hyperion-vault server init --identity kit.txt --save-kit new-kit.txt; mv new-kit.txt kit.txt'
}

backup_count() {
    on laptop inside hyperion-vault restore --list | grep -c -- -scheduled-
}

has_backups() {
    (($(backup_count) >= $1))
}

# Rebuilds the vault on an empty machine. That gets a copy of the storage, so that the original can continue afterwards.
rebuild() {
    local machine=spare
    new_machine 10.0.0.3
    inside umount /mnt/backups
    (cd "$home/storage" && find . -name 'hyperion-vault-*.jsonl' -exec tar -c {} +) | inside tar -xC /mnt/backups
    cp "$home/node/root/kit.txt" "$home/spare/root"
    point "$name" 10.0.0.3
    enter 'hyperion-vault server init --kit kit.txt --backup latest --node-address 10.0.0.3:8300' 'to continue' yes
    expect_shown 'The backup is '
    expect_data_and_protections
    on node configuration >"$home/configuration"
    configuration | diff "$home/configuration" - || fail "the rebuilt node differs"
    on laptop log_in admin "export XDG_CONFIG_HOME=\$(mktemp -d); $(login_command); hyperion-vault status --check"
    destroy
    point "$name" 10.0.0.1
}

passed() {
    value=$1
    eventually is_healthy
    echo "$value" | on laptop inside hyperion-vault secret put step >/dev/null
    expect_data_and_protections
    # The next backup may have started before the write.
    eventually has_backups $(($(backup_count || true) + 2))
    rebuild
    echo "passed: $1"
}

change() {
    enter "hyperion-vault server init --change $*" 'to continue' yes
    expect_shown 'The change is made.'
}

upgrade() {
    install_package
    dpkg-deb --fsys-tarfile "$package" | tar -xO ./usr/bin/hyperion-vault |
        inside cmp - "/proc/$(inside systemctl show --value -p MainPID hyperion-vault)/exe" || fail "the release still runs"
    # The kit that the release wrote stays current.
    eventually is_healthy
    on laptop enter 'hyperion-vault backup vault.jsonl'
    expect_shown 'verified only its checksum'
    on laptop install_package
    on laptop enter 'hyperion-vault backup verify vault.jsonl'
    passed 'the upgrade'
}

# A purge removes the package's defaults, but reads must still need a token.
purge() {
    enter "cp -a $config/vault.env .; apt-get purge --yes hyperion-vault; test ! -e $config/vault.env; cp -a vault.env $config"
    enter 'apt-get install --option Dpkg::Options::=--force-confold ./*.deb; systemctl enable --now hyperion-vault'
    passed 'a purge, with vault.env put back'
}

change_networks() {
    enter '! hyperion-vault server init --allow 10.0.0.0/25 --yes'
    expect_shown --change
    expect_data_and_protections
    change --allow 10.0.0.0/25
    inside grep -qx VAULT_READ_AUTH=token "$config/vault.env" || fail "vault.env still relies on the defaults of the package"
    program_status=403
    renew_kit VAULT_ALLOWED_IPS
    passed 'other networks'
}

move_backups() {
    local former
    change --backup-to /mnt/backups/second
    former=$(ls "$home/storage/first")
    renew_kit VAULT_BACKUP_DIR
    passed 'another backup directory'
    [[ $former && $(ls "$home/storage/first") == "$former" ]] || fail "the former directory has changed"
}

rename() {
    name=team.vault.example.com
    point "$name" 10.0.0.1
    change --name "$name"
    renew_kit VAULT_TLS_NAMES
    passed 'another name'
}

# The ACME service cannot validate a name that leads to another machine.
fail_to_move_to_acme() {
    local before
    before=$(configuration)
    point "$name" 10.0.0.200
    enter "! hyperion-vault server init --change $acme --yes"
    expect_shown 'the former settings are back'
    point "$name" 10.0.0.1
    [ "$(configuration)" = "$before" ] || fail "the former settings are not back: $(configuration)"
    passed 'a change that fails'
}

move_to_acme() {
    # Unlike the first login, this one uses the name that gets the new certificate.
    on laptop log_in admin "export XDG_CONFIG_HOME=~/second; $(login_command)"
    change "$acme"
    on laptop enter 'XDG_CONFIG_HOME=~/second hyperion-vault secret get step'
    authority=acme.crt
    distribute "$home/ca/root/issuer.crt" "$authority"
    renew_kit VAULT_ACME_DIRECTORY
    passed 'the move to ACME, with clients logged in'
}

move_to_own_certificate() {
    on ca inside openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 365 -subj /CN=vault \
        -CA root.crt -CAkey root.key -keyout own.key -out own.crt \
        -addext "subjectAltName=DNS:$name" -addext basicConstraints=CA:FALSE 2>/dev/null
    cp "$home"/ca/root/own.{crt,key} "$home/node/root"
    change --tls own --tls-cert own.crt --tls-key own.key
    authority=company.crt
    distribute "$home/ca/root/root.crt" "$authority"
    renew_kit VAULT_TLS_CERT
    [[ $(configuration) == *PrivateUsers=yes* ]] || fail "the sandbox is still open for port 80"
    passed "the company's certificate"
}

return_to_private_ca() {
    change --tls private-ca
    authority=private.crt
    renew_kit VAULT_TLS_CERT
    passed 'the return to the private CA'
}

# It comes last, because the rebuilt node writes to the same bucket.
move_backups_to_s3() {
    local endpoint=http://10.0.0.100:9000
    # In the machine's process namespace, the emulator ends with the machine.
    nsenter --target "${inits[ca]}" --net --pid target/tools/kms-emulator/bin/moto_server -H 10.0.0.100 -p 9000 &>/dev/null &
    disown
    eventually inside curl -sSf -X PUT "$endpoint/backups"
    printf 'AWS_%s\n' "ENDPOINT_URL_S3=$endpoint" EC2_METADATA_DISABLED=true REGION=us-east-1 ACCESS_KEY_ID=test \
        SECRET_ACCESS_KEY=test >>"$home/node$config/vault.env"
    change --backup-to s3://backups/vault
    renew_kit VAULT_BACKUP_S3_URL
    passed 'backups in a bucket'
}

on ca start_pebble $((90 * 86400))
machine=node
set_up_release
upgrade
purge
change_networks
move_backups
rename
fail_to_move_to_acme
move_to_acme
move_to_own_certificate
return_to_private_ca
move_backups_to_s3
