name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      # Binaries that are built on Debian 12 also run on Debian 13.
      image: rust:1.100-bookworm
      options: --privileged --init
    env:
      # The container's own file system cannot hold another overlay.
      STORAGE_DRIVER: vfs
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: cargo xtask package
      - name: Check that the tag names this release
        run: ls target/packages/shanraq-"${GITHUB_REF_NAME#v}"-linux-*.tar.gz
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: |
            target/packages/shanraq*
            target/packages/SHA256SUMS

  draft:
    needs: package
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - run: gh release create "$GITHUB_REF_NAME" ./* --draft --verify-tag --repo "$GITHUB_REPOSITORY" --notes "See CHANGELOG.md."
        env:
          GH_TOKEN: ${{ github.token }}
