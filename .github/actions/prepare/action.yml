name: Prepare
description: Install what `cargo xtask` needs to install the other prerequisites, in the Rust image.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - uses: taiki-e/install-action@v2
      with:
        tool: cargo-nextest
    - shell: bash
      run: |
        rustup component add clippy rustfmt
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
