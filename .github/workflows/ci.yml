name: CI

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      resolved:
        description: The artifact with the Package.resolved to build with
        type: string
        required: true

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: swift:6.3-bookworm
      options: --init
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          conda: "false"
      - if: inputs.resolved
        uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: ${{ inputs.resolved }}
          path: .run/pins
      - if: inputs.resolved
        run: cp .run/pins/Package.resolved .
      - if: ${{ !inputs.resolved }}
        run: scripts/release resolve
      - run: swift --version >.run/toolchain 2>&1
      # SwiftPM compares modification times. The Swift packages keep theirs inside .build, so they are not compiled again.
      # Chard's own files are newer after each checkout, so they always are.
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: .build
          key: build-${{ runner.arch }}-${{ hashFiles('.run/toolchain', 'Package.resolved', 'Package.swift', 'scripts/lib.sh', 'scripts/debug-swiftc') }}
      - run: .ci/run build
      - if: inputs.resolved
        run: scripts/release pinned .run/pins/Package.resolved
      # An artifact by itself loses symbolic links and permissions. The tests need no objects and no git history of packages.
      - run: tar -c -f build.tar --exclude '*.o' --exclude .git --exclude .build/repositories .build Package.resolved
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: build
          path: build.tar
          if-no-files-found: error
          compression-level: 1
          retention-days: 3

  test:
    name: ${{ matrix.part }}
    needs: build
    strategy:
      fail-fast: false
      matrix:
        part: [unit, lanes 1/2, lanes 2/2, serial, conformance]
    runs-on: ubuntu-24.04
    timeout-minutes: 70
    container:
      image: swift:6.3-bookworm
      # The tests run Debian 13's servers in their own namespaces.
      options: --privileged --init --shm-size 1g
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0 # the same clone as for a bare .ci/run
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: build
      - run: tar -x -f build.tar && rm build.tar
      - run: .ci/run ${{ matrix.part }}
        timeout-minutes: 60 # less than the job's, so that a part that hangs still uploads its logs
      - if: failure()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: test-results-${{ strategy.job-index }}-${{ github.run_attempt }} # a name cannot contain a slash
          path: |
            .run/*-results
            .run/*.log
            .run/*/*.log
          include-hidden-files: true
          retention-days: 14

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: swift:6.3-bookworm
      options: --init
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0 # make lint compares with the first release
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          conda: "false"
      - run: .ci/run lint

  # The one check to require for a branch. It must always run, because GitHub counts a skipped check as passed.
  passed:
    if: always()
    needs: [build, test, lint]
    runs-on: ubuntu-24.04
    steps:
      - run: jq --exit-status 'all(.[]; .result == "success")' <<<"$JOBS"
        env:
          JOBS: ${{ toJSON(needs) }}
