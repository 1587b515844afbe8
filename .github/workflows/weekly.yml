name: Weekly

on:
  schedule:
    - cron: '43 5 * * 6'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 360 # the limit of hosted runners, so the longest targets run in parts
    strategy:
      fail-fast: false
      matrix:
        target:
          - syncs
          - soak IN='./net/... ./blockstore/... ./cluster/...'
          - soak IN=./fs/...
          - soak IN='./sched/... ./osmodel/... ./cmd/...'
          - soak IN=./integration
          - soak IN=./integration/.../...
          - test-guest KERNEL=6.1 # the guest is emulated, so it needs no KVM
          - test-guest KERNEL=6.12
    # ci.yml explains the container and the steps.
    container:
      image: golang:1.26-bookworm
      options: --privileged --cgroupns=host --init --shm-size 6g --volume /dev:/dev --volume /tmp --volume /var/tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - run: sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ matrix.target }}
