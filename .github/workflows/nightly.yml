name: Nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  nightly:
    # GitHub's standard runners lack the time and the disk.
    if: vars.NIGHTLY_RUNNER != ''
    runs-on: ${{ vars.NIGHTLY_RUNNER }}
    timeout-minutes: 1200
    container:
      image: rust:1.95-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/toolchain
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/nightly
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: nightly-reports
          path: target/nightly
