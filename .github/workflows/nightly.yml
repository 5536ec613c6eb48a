name: Long suites

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: nightly

jobs:
  nightly:
    # The suites need root on a disposable Debian 12 machine that does nothing else, and more time than a hosted runner allows.
    if: vars.HAS_NIGHTLY_RUNNER == 'true'
    runs-on: self-hosted
    timeout-minutes: 2880
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: cargo xtask nightly
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: results
          path: testing/nightly.toml
