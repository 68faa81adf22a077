# shellcheck shell=bash
# A team's machines, with an ACME service and shared storage.
. xtask/tests/systemd/machines.sh
. xtask/tests/systemd/person.sh

# Pebble stands in for Let's Encrypt, and validates every order on port 80. Certificates last $1 seconds.
start_pebble() {
    local files=$home/$machine/root
    create bookworm 10.0.0.100
    download pebble
    point ca.example.com 10.0.0.100
    boot
    inside apt-get install --yes --no-install-recommends pebble >"$home/log" 2>&1 || fail "$(tail "$home/log")"
    local request=(inside openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
    "${request[@]}" -subj /CN=root -keyout root.key -out root.crt 2>/dev/null
    "${request[@]}" -subj /CN=pebble -keyout tls.key -out tls.crt -CA root.crt -CAkey root.key \
        -addext subjectAltName=DNS:ca.example.com -addext basicConstraints=CA:FALSE 2>/dev/null
    cat >"$files/pebble.json" <<END
{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80, "tlsPort": 443,
    "certificate": "tls.crt", "privateKey": "tls.key", "certificateValidityPeriod": $1}}
END
    inside systemd-run --quiet --unit pebble --same-dir -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_AUTHZREUSE=0 pebble -config pebble.json
    eventually inside curl -sSf --cacert root.crt -o issuer.crt https://ca.example.com:15000/roots/0
}

# Boots a fresh Debian at the address $1, which trusts Pebble and has the shared storage, and installs $package.
# The function $2 installs something else instead.
new_machine() {
    create bookworm "$1"
    cat "$home"/ca/root/{root,issuer}.crt >>"$home/$machine/etc/ssl/certs/ca-certificates.crt"
    mkdir -p "$home/storage" "$home/$machine/mnt/backups"
    mount --bind "$home/storage" "$home/$machine/mnt/backups"
    boot
    cp "${VAULT_RELEASE_KEY:?name the public key of the release}" "$home/$machine/root/publisher.pem"
    "${2:-install_package}"
}

install_package() {
    local page=docs/tasks/install.md
    rm -f "$home/$machine/root"/*.deb
    cp "${package:?}" "$home/$machine/root"
    if [ "$package" = "${VAULT_RELEASED_PACKAGE:-}" ]; then
        enter "apt install ./${package##*/}"
    else
        cp "${package%/*}"/SHA256SUMS{,.sig} "$home/$machine/root"
        enter "$(block_of "$page" 'openssl dgst')"
        enter "$(block_of "$page" 'apt install')"
    fi
}

# Installs it from a directory, and then from a URL.
install_client() {
    cp "${package%/*}"/{SHA256SUMS*,install.sh,*-client-*} "$home/$machine/srv"
    enter "cd /srv; cp ~/publisher.pem .; $(block_of docs/tasks/install.md 'openssl dgst')"
    enter "cd /srv; $(block_of docs/tasks/install.md 'sh install.sh')"
    expect_shown 'signature is valid'
    inside rm .local/bin/hyperion-vault
    enter "RELEASE=file:///srv; $(block_of docs/getting-started/install-the-client.md 'sh install.sh')"
    expect_shown 'signature is valid'
    inside ln -sr .local/bin/hyperion-vault /usr/local/bin
}
