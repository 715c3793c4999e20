name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests need Debian's etcd packages, and root with mounts and network namespaces. An unexpected skip fails the run.
    # `--init` reaps the members that outlive their `serve`.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - run: .ci/prepare
      - uses: ./.github/actions/setup
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - uses: actions/cache@v4
        with:
          path: ~/.cache/cetcd
          key: tools-${{ runner.arch }}-${{ hashFiles('scripts/test-env', 'tests/etcd-versions.txt', 'deploy/helm/cetcd/etcd-lines.txt', 'tests/**/go.sum', '**/*requirements.txt', '**/package-lock.json') }}
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs
          path: |
            target/test-logs
            target/pictures
