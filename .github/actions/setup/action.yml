name: Set up the tests' toolchains
description: Installs Go, Node, Python, Java and micromamba, with which the scripts install etcd versions and test clients.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-node@v6
      with:
        node-version: "26"
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # The container's own Python and Java are older.
    - shell: bash
      run: |
        micromamba create --quiet --yes --prefix /opt/languages --channel conda-forge "python=$(cat .python-version)" openjdk=25 maven
        echo /opt/languages/bin >>"$GITHUB_PATH"
