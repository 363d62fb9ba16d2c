name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
  - cron: "17 5 * * 1"
permissions:
  contents: read
jobs:
  gate:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The gate installs Debian packages as root, and its guests create namespaces.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: actions/setup-node@v5
      with:
        node-version: 22
    - name: Prepare the runner
      run: |
        git config --global --add safe.directory "$PWD"
        echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
    - run: .ci/run
  portable:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: actions/setup-go@v6
      with:
        go-version: "1.26"
    - name: Run the portable unit tests
      shell: bash
      run: grep '^\./' hack/portable-packages.txt | xargs go test
  audit:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    container: golang:1.26-bookworm
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: git config --global --add safe.directory "$PWD"
    - run: make audit VULNDB_VERSION=latest
