name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  all:
    uses: ./.github/workflows/step.yml
    with:
      step: all
  textbook:
    uses: ./.github/workflows/step.yml
    with:
      step: textbook
