name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  files:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      # The binary needs the C library of the system that builds it, or a later one.
      image: rust:1.95-bookworm
      # The build of the image starts a container engine.
      options: --privileged --init
      volumes: [/var/lib/docker]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/set-up
        with:
          cache: release
      - run: make release CACHE=/tmp/flotilla
      - name: Check that the tag names the version
        run: test -d "/tmp/flotilla/release/${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: /tmp/flotilla/release/*/flotilla*
          if-no-files-found: error

  draft:
    needs: files
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
      - name: Create a draft with the files of both architectures
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        # Both have the chart and the list of dependencies. Those of x86-64 are kept.
        run: |
          mkdir files
          cp ubuntu-24.04-arm/*/* files
          cp ubuntu-24.04/*/* files
          cd files
          sha256sum flotilla* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Flotilla ${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md." ./*
