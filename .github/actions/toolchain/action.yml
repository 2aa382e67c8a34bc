name: toolchain
description: Adds what the scripts in .ci need to the image of Rust.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version-file: jepsen-like/clients/go/go.mod
        cache: false
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - shell: bash
      run: |
        # The checkout belongs to the runner's user, and the container runs as root.
        git config --global --add safe.directory '*'
        rustup component add clippy rustfmt llvm-tools
        apt-get update -qq
        apt-get install -y -qq python3-pip
