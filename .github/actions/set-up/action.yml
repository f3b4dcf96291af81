name: set-up
description: Installs the toolchains in the container of Rust, and restores the builds of an earlier run.

inputs:
  cache:
    description: The name of the cache. The first job of a commit with this name saves it, and later jobs reuse its builds.
    required: true

runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rustup component add clippy rustfmt
        apt-get update -qq && apt-get install -y -qq --no-install-recommends zstd
    - uses: actions/setup-go@v6
      with:
        go-version: "1.26"
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - uses: actions/cache@v4
      with:
        key: ${{ inputs.cache }}-${{ runner.arch }}-${{ github.sha }}
        restore-keys: ${{ inputs.cache }}-${{ runner.arch }}-
        path: |
          ~/.cache/flotilla
          /usr/local/cargo/registry
          target
    # Cargo compares modification times, and a checkout gives all files the present one. The files get an old one if the restored
    # builds are of this very commit.
    - shell: bash
      run: |
        if [ "$(cat target/commit 2>/dev/null)" = "$GITHUB_SHA" ]; then
          git ls-files -z | xargs -0 touch --no-dereference --date=2000-01-01
        else
          rm -rf target/*/.fingerprint/flotilla* target/*/*/.fingerprint/flotilla*
        fi
        mkdir -p target && echo "$GITHUB_SHA" >target/commit
