#!/bin/sh
# Usage: fuzz/run.sh SECONDS [TARGET...]
# Builds all targets once, then fuzzes each for SECONDS. `cargo xtask soak fuzz` installs cargo-fuzz and runs this.
set -eu
seconds=${1:?usage: fuzz/run.sh SECONDS [TARGET...]}
shift
cd "$(dirname "$0")"
PATH="$PWD/../target/tools/cargo-fuzz/bin:$PATH"
targets=${*:-$(cargo-fuzz list)}
# Printing a backtrace exceeds the heap limit of the targets.
export RUST_BACKTRACE=0

# Sanitizers require a nightly toolchain, and the workspace forbids unsafe code.
cargo-fuzz build --sanitizer none --codegen-units 16
failed=
for target in $targets; do
    cargo-fuzz run --sanitizer none --codegen-units 16 "$target" -- -max_total_time="$seconds" \
        -seed="${VAULT_TEST_SEED:-0}" -max_len=4096 -timeout=10 -print_final_stats=1 -verbosity=0 ||
        failed="$failed $target"
done
if [ -n "$failed" ]; then
    echo "failed:$failed (inputs are in fuzz/artifacts)" >&2
    exit 1
fi
