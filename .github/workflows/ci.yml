name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        step: [lints, tests, checks, sweeps, campaigns, integrations, smoke, api, packages]
    uses: ./.github/workflows/step.yml
    with:
      step: ${{ matrix.step }}
