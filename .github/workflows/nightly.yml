name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    name: ${{ matrix.suite }} ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        suite: [test-versions, test-combinations, test-fleet, soak, fuzz, bench-instructions]
        # The part `kubernetes` needs cgroup v1, which GitHub's runners lack.
        include:
          - {suite: test-cluster, part: servers}
          - {suite: test-cluster, part: swarm}
          - {suite: test-cluster, part: packages}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: swift:6.3-bookworm
      # The cluster tests start their own Docker Engine.
      options: --privileged --init --shm-size 1g --cgroupns host
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - if: matrix.part == 'packages'
        run: make package DEBIAN=13 # its tests need it
      - run: make ${{ matrix.suite }} ${{ matrix.part && format('PART={0}', matrix.part) }}
        timeout-minutes: 280 # less than the job's, so that a suite that hangs still uploads its logs
      - if: failure()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: ${{ matrix.suite }}${{ matrix.part && format('-{0}', matrix.part) }}
          path: |
            .run/*-results
            .run/*.log
            .run/*/*.log
            .run/fuzz/findings
            /tmp/chard-soak-*
          include-hidden-files: true
          retention-days: 14
