name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests install Debian's packages, and need FUSE, namespaces and loop devices.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --shm-size 6g --volume /dev:/dev --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of updates build each release
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - run: .ci/run

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - run: make vulncheck
