name: Prepare the container
description: Installs what `cargo xtask` does not install by itself.

runs:
  using: composite
  steps:
    - run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rustup component add clippy rustfmt
      shell: bash
    # Helm, Vault, the newer PostgreSQL and the toolchains of the client libraries come from conda-forge.
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
