# Runs `.ci/run STEP`, for the other workflows.
name: step
on:
  workflow_call:
    inputs:
      step:
        type: string
        required: true
permissions:
  contents: read
jobs:
  run:
    runs-on: ubuntu-24.04
    # `all` takes nearly two hours on two idle cores.
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The step `api` needs the latest release.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - name: Install the Rust version of Cargo.toml
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
          rustup default "$version"
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ inputs.step }}
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # As root, because it installs servers with apt-get.
      - run: sudo --preserve-env env PATH="$PATH" HOME="$HOME" .ci/run "$STEP"
        env:
          STEP: ${{ inputs.step }}
          IMAGE_BASE: debian:trixie-slim
      - name: Give root's files back, for the cache and the upload
        if: always()
        run: sudo chown -R "$USER" . "$HOME/.cargo"
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failed-runs-${{ inputs.step }}
          path: target/failed-runs
          if-no-files-found: ignore
