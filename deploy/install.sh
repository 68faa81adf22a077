#!/bin/sh
# Installs the hyperion-vault client. Needs no privileges. On Windows, run it in Git Bash.
set -eu

usage() {
  cat <<'END'
Usage: sh install.sh --from RELEASE [--to DIR] [--key FILE] [--sha256 HASH]

  --from RELEASE  URL or directory with the files of a release
  --to DIR        where to put the program (default: ~/.local/bin)
  --key FILE      the publisher's public key; install only a release that it has signed
  --sha256 HASH   expected SHA-256 of the release's SHA256SUMS

With http://, --key or --sha256 is required.
END
}

fail() {
  printf 'install.sh: %s\n' "$*" >&2
  exit 1
}

platform() {
  machine=$(uname -m)
  [ "$machine" != arm64 ] || machine=aarch64
  case $(uname -s) in
    Linux) echo "$machine-linux" ;;
    Darwin) echo "$machine-macos" ;;
    MINGW* | MSYS* | CYGWIN*) echo "$machine-windows" ;;
    *) fail "there is no client for $(uname -s)" ;;
  esac
}

# Errors omit the URL, which may contain a password.
fetch() {
  case $from in
    *://*) curl --fail --silent --show-error --location --proto-redir "=$redirects" --retry 3 --output "$work/$1" --url "$from/$1" ;;
    *) cp -- "$from/$1" "$work/$1" ;;
  esac || fail "cannot get $1 from the release; ${2:-check --from}"
}

verify() {
  if command -v sha256sum >/dev/null; then
    found=$(sha256sum <"$work/$1")
  else
    found=$(shasum -a 256 <"$work/$1") || fail "install sha256sum or shasum"
  fi
  [ "${found%% *}" = "$2" ] || fail "$1 has the checksum ${found%% *} instead of $2; nothing was installed"
}

verify_signature() {
  command -v openssl >/dev/null || fail "--key needs openssl; install it"
  openssl pkey -pubin -in "$key" -noout 2>/dev/null || fail "--key must name a file with a public key in PEM format"
  fetch SHA256SUMS.sig "--key needs a signed release, so nothing was installed"
  openssl dgst -sha256 -verify "$key" -signature "$work/SHA256SUMS.sig" "$work/SHA256SUMS" >/dev/null 2>&1 ||
    fail "SHA256SUMS was changed, or is not signed with this key; nothing was installed"
}

parse() {
  from='' to='' key='' pinned=''
  while [ $# -gt 0 ]; do
    case $1 in
      --from) from=${2-} ;;
      --to) to=${2-} ;;
      --key) key=${2-} ;;
      --sha256) pinned=$(printf %s "${2-}" | tr A-F a-f) ;;
      -h | --help) usage && exit ;;
      *) fail "unknown argument; see --help" ;;
    esac
    [ -n "${2-}" ] || fail "$1 needs a value"
    shift 2
  done
  case $from in
    '') fail "--from is required; see --help" ;;
    https://* | file://*) ;;
    *://*) [ -n "$pinned$key" ] || fail "without https://, the checksums could be replaced too; pass --sha256 or --key" ;;
  esac
  # A download that starts with HTTPS must stay on it. One that starts with HTTP is verified by the key or the pin.
  case $from in http://*) redirects=http,https ;; *) redirects=https ;; esac
  from=${from%/}
  to=${to:-$HOME/.local/bin}
}

main() {
  parse "$@"
  platform=$(platform)
  program=hyperion-vault
  case $platform in *-windows) program=$program.exe ;; esac
  # Working beside the target makes the final rename atomic.
  { mkdir -p -- "$to" && to=$(CDPATH='' cd -- "$to" && pwd) && work=$(mktemp -d "$to/.hyperion-vault.XXXXXX"); } ||
    fail "cannot write to $to; choose another directory with --to"
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM

  fetch SHA256SUMS
  [ -z "$pinned" ] || verify SHA256SUMS "$pinned"
  [ -z "$key" ] || verify_signature
  pattern="^[0-9a-f]{64}  hyperion-vault-client-[0-9A-Za-z.+-]+-$platform\.tar\.gz$"
  entry=$(grep -E "$pattern" "$work/SHA256SUMS") || fail "the release has no client for $platform"
  [ "$(grep -Ec "$pattern" "$work/SHA256SUMS")" = 1 ] || fail "SHA256SUMS lists several versions of the client"
  archive=${entry##* }
  fetch "$archive"
  verify "$archive" "${entry%% *}"

  tar -xzOf "$work/$archive" "${archive%.tar.gz}/$program" >"$work/$program"
  chmod 755 "$work/$program"
  version=$("$work/$program" --version) || fail "the client does not run here; on Linux it needs glibc 2.31 or later"
  mv -f "$work/$program" "$to/"
  printf 'installed %s in %s\n' "$version" "$to"
  [ -z "$key" ] || echo "the publisher's signature is valid"
  case :$PATH: in *:"$to":*) ;; *) printf 'add %s to your PATH\n' "$to" ;; esac
}

# A truncated download of this script does nothing.
main "$@"
