name: detcd-faults
description: Installs detcd-faults on a Linux runner, and tests a program against an etcd cluster with faults.
inputs:
  arguments:
    description: >-
      The arguments of `detcd-faults run`, such as `--service -- ./server`. Quotes group words, and nothing is expanded.
      Without arguments, the action only adds the program to PATH.
  archive:
    description: >-
      The path or the HTTPS URL of a release archive. Without it, Cargo builds the program from the action's commit.
  sha256:
    description: The checksum of the archive. A URL requires it.
  working-directory:
    description: The folder in which the test runs and writes `detcd-faults-report`.
    default: .
runs:
  using: composite
  steps:
    - shell: bash
      run: '"$GITHUB_ACTION_PATH/install"'
      env:
        DETCD_ARCHIVE: ${{ inputs.archive }}
        DETCD_SHA256: ${{ inputs.sha256 }}
    - if: inputs.arguments != ''
      shell: bash
      run: '"$GITHUB_ACTION_PATH/run"'
      working-directory: ${{ inputs.working-directory }}
      env:
        DETCD_ARGUMENTS: ${{ inputs.arguments }}
