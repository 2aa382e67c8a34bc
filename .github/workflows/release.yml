name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/toolchain
      - name: The tag names the version in Cargo.toml
        run: test "v$(cargo pkgid -p detcd-daemon | sed 's/.*@//')" = "$GITHUB_REF_NAME"
      - run: store/packaging/build
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: |
            target/dist/*.tar.gz
            target/dist/*.deb
            target/dist/*.whl
            target/dist/SHA256SUMS
  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
