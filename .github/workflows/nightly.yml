name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        step: [all, textbook, classics, regression, new-seeds, coverage, slurm]
    uses: ./.github/workflows/step.yml
    with:
      step: ${{ matrix.step }}
