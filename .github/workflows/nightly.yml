name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container: rust:1.95-bookworm
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/set-up
        with:
          cache: nightly
      - run: make nightly PARTS="$(python3 -B -m tests.tiers parts | grep '^build' | xargs)"
      - id: list
        shell: bash
        run: |
          parts=$(python3 -B -m tests.tiers parts | grep -v '^build' | sed 's/.*/"&"/' | paste -sd ,)
          echo "parts=[$parts]" >>"$GITHUB_OUTPUT"

  part:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.build.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: rust:1.95-bookworm
      # The checks mount disk images, make network namespaces and start a container engine.
      options: --privileged --init
      volumes: [/var/lib/docker]
    env:
      JSON_SCHEMA_SUITE: /tmp/json-schema-suite
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/set-up
        with:
          cache: nightly
      - if: matrix.part == 'tests'
        run: |
          git clone --quiet https://github.com/json-schema-org/JSON-Schema-Test-Suite "$JSON_SCHEMA_SUITE"
          git -C "$JSON_SCHEMA_SUITE" checkout --quiet 44401e0c046704b476ec9d2e2fccdaee618f259d
      - if: matrix.part == 'fuzzing'
        run: rustup toolchain install nightly --profile minimal
      - run: make nightly PARTS=${{ matrix.part }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: chaos-${{ matrix.part }}
          path: ~/.cache/flotilla/chaos
          if-no-files-found: ignore
          include-hidden-files: true
