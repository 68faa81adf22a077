name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yml
  advisories:
    uses: ./.github/workflows/advisories.yml
  rustdoc:
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - run: cargo xtask rustdoc
  build:
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: cargo xtask release --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: x86_64-linux
          path: target/publish
  # If this job or the next fails, the release goes ahead without that platform.
  arm:
    continue-on-error: true
    runs-on: ubuntu-24.04-arm
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: cargo xtask package deb tarball image client
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: aarch64-linux
          path: target/package/hyperion-vault*
  # xtask needs GNU tools, so these runners only compile.
  clients:
    continue-on-error: true
    strategy:
      fail-fast: false
      matrix:
        include:
          - {runner: macos-15, target: aarch64-apple-darwin}
          - {runner: macos-15, target: x86_64-apple-darwin}
          - {runner: windows-2025, target: x86_64-pc-windows-msvc}
    runs-on: ${{ matrix.runner }}
    env:
      AWS_LC_SYS_PREBUILT_NASM: 1
      CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_RUSTFLAGS: -C target-feature=+crt-static
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - run: rustup default 1.95 && rustup target add ${{ matrix.target }}
      - run: cargo install --locked --path crates/cli --no-default-features --profile dist --target ${{ matrix.target }} --root target/clients/${{ matrix.target }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ matrix.target }}
          path: target/clients
  # A job of its own, so that the build scripts of the vault's dependencies never run beside the key.
  draft:
    needs: [test, advisories, rustdoc, build, arm, clients]
    environment: release
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          path: target/built
          merge-multiple: true
      - run: rustup default 1.95
      - run: |
          trap 'rm -f "$RUNNER_TEMP/publisher.key"' EXIT
          (umask 077 && printenv RELEASE_SIGNING_KEY > "$RUNNER_TEMP/publisher.key")
          unset RELEASE_SIGNING_KEY
          cargo xtask release --tag "$GITHUB_REF_NAME" --built target/built --key "$RUNNER_TEMP/publisher.key"
        env:
          RELEASE_SIGNING_KEY: ${{ secrets.RELEASE_SIGNING_KEY }}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file target/publish/RELEASE-NOTES.md target/publish/*
        env:
          GH_TOKEN: ${{ github.token }}
