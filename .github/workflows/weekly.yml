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
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - run: .ci/prepare
      - uses: ./.github/actions/setup
      - run: ${{ matrix.command }}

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
      - uses: ./.github/actions/setup
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ${{ matrix.command }}
