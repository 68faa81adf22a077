#!/usr/bin/env bash
# The step of action.yml. Tokens travel through pipes and private files, never as arguments.
set -euo pipefail

fail() {
  echo "::error::$1"
  exit 1
}

sources=()
if [[ -n ${INPUT_PROJECT-}${INPUT_ENVIRONMENT-} ]]; then
  [[ -n ${INPUT_PROJECT-} && -n ${INPUT_ENVIRONMENT-} ]] || fail "set the inputs project and environment together"
  sources+=("--in=$INPUT_PROJECT" "--environment=$INPUT_ENVIRONMENT")
fi
while read -r layer; do
  [[ -z $layer ]] || sources+=("--layer=$layer")
done <<<"${INPUT_SECRETS//$'\r'/}"
# The runner does not enforce required inputs.
[[ -n $INPUT_ADDRESS && -n $INPUT_ROLE && ${#sources[@]} -gt 0 ]] ||
  fail "the inputs address, role and either environment or secrets are required"
[[ -n ${ACTIONS_ID_TOKEN_REQUEST_URL-} ]] || fail "the job has no identity; add 'id-token: write' to its permissions"

client=hyperion-vault
if [[ -n $INPUT_RELEASE ]]; then
  bin=$RUNNER_TEMP/hyperion-vault
  sh "$GITHUB_ACTION_PATH/../install.sh" --from "$INPUT_RELEASE" --to "$bin" \
    ${INPUT_KEY_FILE:+--key "$INPUT_KEY_FILE"} ${INPUT_SHA256:+--sha256 "$INPUT_SHA256"}
  echo "$bin" >>"$GITHUB_PATH"
  client=$bin/hyperion-vault
elif [[ -n ${INPUT_KEY_FILE-} ]]; then
  fail "key-file verifies only a client that this step installs; set the input release"
fi
command -v "$client" >/dev/null || fail "the runner has no hyperion-vault; set the input release"

address=${INPUT_ADDRESS%/}
id_token=$(printf 'Authorization: Bearer %s' "$ACTIONS_ID_TOKEN_REQUEST_TOKEN" |
  curl --fail --silent --show-error --retry 3 --header @- --get --data-urlencode "audience=${INPUT_AUDIENCE:-$address}" \
    "$ACTIONS_ID_TOKEN_REQUEST_URL" | jq -er .value) || fail "cannot get the job's ID token"

XDG_CONFIG_HOME=$(mktemp -d "$RUNNER_TEMP/login.XXXXXX")
# Git Bash would turn a full path such as /payroll/prod into a Windows path.
export XDG_CONFIG_HOME MSYS2_ARG_CONV_EXCL='*'
trap 'rm -rf "$XDG_CONFIG_HOME"' EXIT
# A named login takes precedence over any token in the job's environment.
printf %s "$id_token" |
  "$client" login --as job --address="$address" --method jwt --mount="$INPUT_MOUNT" --role="$INPUT_ROLE" --from -
end_login() {
  "$client" logout --vault job || echo "::warning::the vault token was not revoked, and stays valid until it expires"
  rm -rf "$XDG_CONFIG_HOME"
}
trap end_login EXIT
"$client" secret export --vault job --format github-env "${sources[@]}"
