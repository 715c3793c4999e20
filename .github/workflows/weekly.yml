name: Weekly

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

env:
  CETCD_TEST_PROFILE: test

jobs:
  # `make test-all` is split, because GitHub stops a job after six hours.
  test:
    strategy:
      fail-fast: false
      matrix:
        command:
          - make test-all FORM=short
          - make test-all FORM=agent
          - make test-all FORM=long
          - make test-all AREA=simulation
          - make kubernetes
          - make install-test
          - scripts/lint advisories
    runs-on: ubuntu-24.04
    # ci.yml explains these options.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: .ci/prepare
      - uses: ./.github/actions/setup
      - name: Build the earlier releases that tests upgrade from
        if: startsWith(matrix.command, 'make test-all FORM=')
        run: scripts/release-binary && scripts/release-binary 1114dc76
      - run: ${{ matrix.command }}

  # The log names each seed that fails.
  new-seeds:
    strategy:
      fail-fast: false
      matrix:
        include:
          - command: scripts/sim new 600
            minutes: 180
          - command: make drill SEEDS=new
            minutes: 120
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.minutes }}
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - run: .ci/prepare
      - uses: ./.github/actions/setup
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: drill-transcripts
          path: target/test-logs/drills
          if-no-files-found: ignore

  # These start containers of their own, so they run on the virtual machine.
  containers:
    strategy:
      fail-fast: false
      matrix:
        command:
          - make e2e-kubernetes
          - make install-test ONLY=dockerfile
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade test builds the last release.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ${{ matrix.command }}
