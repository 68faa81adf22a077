#!/bin/sh
# Checks that the simulation finds every bug in this directory. Run it from the repository root.
#
# All patches are applied to one copy of the working tree. Each takes effect only if VAULT_SIM_BUG is its name.
set -eu

scratch=$PWD/target/simulation-bugs
mkdir -p "$scratch/tree"

# Going through two temporary indexes rewrites only the files that changed, which keeps the build incremental.
export GIT_INDEX_FILE="$scratch/patched.index"
git read-tree HEAD
git add --all
cat crates/sim/bugs/*.patch | git apply --cached --unidiff-zero
tree=$(git write-tree)
GIT_INDEX_FILE="$scratch/tree.index" git --work-tree="$scratch/tree" read-tree --reset -u "$tree"
unset GIT_INDEX_FILE VAULT_SIM_BUG VAULT_TEST_FAILURES
cd "$scratch/tree"

program=$(cargo test --target-dir target --config crates/sim/optimized.toml --package hyperion-vault-sim --no-run \
    --message-format json-render-diagnostics | sed -n 's/.*"executable":"\([^"]*\)".*/\1/p')
[ -x "$program" ]

status=0
for patch in crates/sim/bugs/*.patch; do
    bug=$(basename "$patch" .patch)
    VAULT_SIM_BUG=$bug "$program" --ignored --exact tests::soak >"$scratch/$bug.log" 2>&1 || true
    seed=$(sed -n 's/^seed \([0-9]*\) failed.*/\1/p' "$scratch/$bug.log")
    if [ -z "$seed" ]; then
        echo "$bug: NOT FOUND"
        status=1
    elif ! VAULT_TEST_SEED=$seed VAULT_TEST_ROUNDS=1 "$program" --ignored --exact tests::soak >/dev/null 2>&1; then
        echo "$bug: seed $seed also fails without the bug"
        status=1
    else
        echo "$bug: $(grep '^seed ' "$scratch/$bug.log")"
    fi
done
exit $status
