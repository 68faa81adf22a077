#!/bin/sh
# Makes every build of the workspace's crates run clippy:
#
#     export RUSTC_WORKSPACE_WRAPPER=$PWD/xtask/clippy.sh
#
# Lints only warn here, so that the tests still run. `cargo xtask lint` then fails on any of those warnings.
exec clippy-driver "$@" --cap-lints=warn
