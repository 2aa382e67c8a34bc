name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  check:
    name: ${{ matrix.script }}
    strategy:
      fail-fast: false
      matrix:
        script: [run, dependencies, semver]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The scripts install Debian's packages, and the sessions create network namespaces.
    container:
      image: rust:1.95-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/toolchain
      - run: .ci/${{ matrix.script }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: reports-${{ matrix.script }}
          if-no-files-found: ignore
          path: |
            target/sim-reports
            target/jepsen-reports
