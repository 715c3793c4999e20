# Builds a release, pushes its images and chart, and drafts its page. See CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  dist:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    container:
      image: rust:1.100-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v5
      - run: .ci/prepare
      - run: make image
        env:
          CETCD_DIST_MAINTAINER: ${{ vars.CETCD_DIST_MAINTAINER }}
      # The file's name also checks that the tag matches the version in Cargo.toml.
      - run: scripts/install-test --only tarball --tarball "target/dist/cetcd-${GITHUB_REF_NAME#v}-linux-$(uname -m).tar.gz"
      - uses: actions/upload-artifact@v6
        with:
          name: cetcd-${{ matrix.architecture }}
          path: target/dist
          if-no-files-found: error

  publish:
    needs: dist
    # This runner has skopeo, Helm and gh.
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v6
        with:
          path: target/builds
      - run: |
          printenv GH_TOKEN | skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          printenv GH_TOKEN | helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
      - run: scripts/publish --version "${GITHUB_REF_NAME#v}" --registry "ghcr.io/$GITHUB_REPOSITORY" --to target/files target/builds/*
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes target/files/*
