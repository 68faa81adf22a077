#!/bin/sh
# A container's command is either a subcommand of `vault` or a program, as with Vault's image.
if [ "$1" = server ] || bao "$1" -help >/dev/null 2>&1; then
    exec vault "$@"
fi
exec "$@"
