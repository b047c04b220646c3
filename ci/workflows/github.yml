# Runs a suite on every push, on two machines. Copy this file to .github/workflows/trial.yml, and your suite to trial.toml.
name: trial
on: [push]
permissions:
  contents: read
jobs:
  trial:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2]
    steps:
      - uses: actions/checkout@v6
      # Name the repository that you have Tribunal from. The action installs this release of it.
      - uses: &tribunal OWNER_OF_TRIBUNAL/tribunal@v0.7.0
        with:
          command: suite trial.toml --shard ${{ matrix.shard }}/2
  # Joins the results of both, on the page of the workflow.
  merge:
    needs: trial
    if: always()
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: tribunal-trial-*
          path: runs
      - uses: *tribunal
        with:
          command: merge runs
