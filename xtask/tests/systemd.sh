#!/usr/bin/env bash
# Follows the manual on booted Debian machines: `cargo xtask soak systemd`. As root, in the root of the clone:
#
#     bash xtask/tests/systemd.sh PACKAGE.deb [team|changes|manual|prerequisites]...
#
# `team` and `changes` need the package to be in a signed release directory, and its public key in VAULT_RELEASE_KEY.
# `changes` also needs the latest release's package in VAULT_RELEASED_PACKAGE.
# To keep the downloaded systems for the next run, name a directory in VAULT_TEST_SYSTEMS.
set -euo pipefail

package=$(realpath "$1")
shift
[ $# -gt 0 ] || set -- team changes manual prerequisites

if [ -z "${VAULT_TEST_SYSTEMS:-}" ]; then
    VAULT_TEST_SYSTEMS=$(mktemp -d -p /var/tmp)
    export VAULT_TEST_SYSTEMS
    trap 'rm -rf --one-file-system "$VAULT_TEST_SYSTEMS"' EXIT
fi

for part in "$@"; do
    unshare --mount bash -euo pipefail -O inherit_errexit "xtask/tests/systemd/$part.sh" "$package"
done
