name: Tribunal
description: Installs Tribunal, runs one of its commands, reports the verdict and keeps the HTML reports.

inputs:
  command:
    description: >-
      The words after `tribunal`, such as `suite trial.toml`. Quotes group words, and no shell reads them.
      Without a command, the action only installs the program for later steps.
  version:
    description: The release to install, such as 0.7.0. By default, the version of the action itself.
  archive:
    description: The path of a release archive, to install it instead of downloading one.
  artifact:
    description: The name of the artifact. Each use of the action in a workflow needs its own.
    default: tribunal-${{ github.job }}-${{ strategy.job-index }}
  keep:
    description: The paths in the artifact, one on each line. Set it if your command has `--out`. Empty keeps nothing.
    # The disks of nodes can be large, and can have names that an artifact does not allow. Those of
    # `--keep-disks` stay, because `replay` needs them. A later line overrides an earlier one.
    default: |
      tribunal-runs
      merged.html
      merged.xml
      !tribunal-runs/latest
      !tribunal-runs/**/nodes/*/data/**
      !tribunal-runs/**/shared/**
      tribunal-runs/**/disk-*/**

outputs:
  verdict:
    description: valid, invalid or unknown; error if the command gave no verdict.
    value: ${{ steps.tribunal.outputs.verdict }}
  exit-code:
    description: The exit code of the command. The step fails unless it is 0.
    value: ${{ steps.tribunal.outputs.exit-code }}

runs:
  using: composite
  steps:
    - id: tribunal
      shell: bash
      run: '"$GITHUB_ACTION_PATH/ci/action"'
      env:
        INPUT_COMMAND: ${{ inputs.command }}
        INPUT_VERSION: ${{ inputs.version }}
        INPUT_ARCHIVE: ${{ inputs.archive }}
        ACTION_REPOSITORY: ${{ github.action_repository }}
    - if: always() && inputs.command != '' && inputs.keep != ''
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.artifact }}
        path: ${{ inputs.keep }}
        if-no-files-found: ignore
