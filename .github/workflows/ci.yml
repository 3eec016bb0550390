name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        stages: # each job compiles the program for as few targets as possible
          - build lint generated bench manifests packages
          - build test test-rest
          - build demo browser chaos tensorboard onnx keras ptxas torch-oldest
          - race
          - amd64 arm64 cross
          - wine
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # scripts/version.sh counts commits
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
      - uses: actions/setup-python@v6 # as .python-version says
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - name: Allow user namespaces, for the chaos test and Chromium's sandbox
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - if: matrix.stages != 'build test test-rest'
        run: bash .ci/run ${{ matrix.stages }}
      - if: matrix.stages == 'build test test-rest'
        name: Run the tests as root, since many need network namespaces, cgroups or mounts
        run: |
          sudo env "PATH=$PATH" "GOCACHE=$(go env GOCACHE)" "GOMODCACHE=$(go env GOMODCACHE)" \
            bash .ci/run ${{ matrix.stages }}
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs of ${{ matrix.stages }}
          path: bin/ci/

  unix: # as an ordinary user
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
      - run: make demo
      - run: make test

  windows:
    runs-on: windows-2025
    timeout-minutes: 30
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
      - run: scripts/system-tests.sh
      - run: go run ./cmd/dlnode demo

  dist:
    if: github.ref_type == 'tag'
    needs: [check, unix, windows]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false # a release is compiled from source
      - run: make dist
      - uses: actions/upload-artifact@v6
        with:
          name: dlnode-${{ github.ref_name }}
          path: dist/
          if-no-files-found: error
