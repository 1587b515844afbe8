name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *' # every night, with all tests

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 240 || 90 }}
    # The tests install Debian's packages, and need FUSE, namespaces and loop devices.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --shm-size 6g --volume /dev:/dev --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of updates build each release
          persist-credentials: false
      # The night uses the newest Go, which must give the same formats as the oldest.
      - if: github.event_name == 'schedule'
        uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - run: git config --system --add safe.directory '*'
      # Ubuntu denies ordinary users the namespaces that tasks need. A privileged container may change that.
      - run: sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ github.event_name == 'schedule' && 'test-all' || 'test-core' }}

  windows:
    runs-on: windows-2025
    timeout-minutes: 30
    env:
      CGO_ENABLED: '0'
    defaults:
      run:
        shell: pwsh
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ github.event_name == 'schedule' && 'stable' || '1.26' }}
      - run: choco install winfsp --yes --no-progress
      - run: go build -o "$env:ProgramFiles/dfs/" ./cmd/dfsd ./cmd/dfsplane ./cmd/dfsctl
      - name: Check the drive of two peers
        run: |
          $PSNativeCommandUseErrorActionPreference = $true
          $programs, $second = "$env:ProgramFiles\dfs", "$env:RUNNER_TEMP\second"
          $env:PATH = "$programs;$env:PATH"
          dfsd service install --name first --mount X: --listen 127.0.0.1:9001 --no-beacon
          dfsctl wait ready
          $token = dfsctl token create --uses 1
          Start-Process "$programs\dfsd.exe" -RedirectStandardError "$second.log" -ArgumentList (
            "join $token --data $second --name second --mount Y: --listen 127.0.0.1:9002 " +
            '--no-beacon --http off --plane off')
          dfsctl wait ready --data $second
          New-Item -ItemType Directory X:\shared, X:\ann
          dfsctl shared add X:\shared --group 2000
          $check = '-ExecutionPolicy', 'Bypass', '-File', '.package\check-windows.ps1', '-Programs', $programs
          powershell @check -Drive X: -Shared X:\shared
          Set-Content X:\hello.txt hello
          $deadline = (Get-Date).AddSeconds(30) # before WinFsp 2.2, a close does not wait for its flush
          while ("$(Get-Content Y:\hello.txt)" -ne 'hello') {
            if ((Get-Date) -gt $deadline) { throw 'the second peer does not show the bytes' }
            Start-Sleep -Milliseconds 100
          }

          # The same as one person. Windows cannot give her a folder, so her own group gets one.
          dfsctl shared add X:\ann --group 1000
          dfsd service install --name first --mount X: --listen 127.0.0.1:9001 --no-beacon --mount-as '1000:1000,2000'
          dfsctl wait ready
          if (New-Item -ItemType Directory X:\forbidden -ErrorAction SilentlyContinue) {
            throw 'the person may write at the top of the drive'
          }
          powershell @check -Drive X: -Folder X:\ann -Shared X:\shared
      - name: Show the logs
        if: failure()
        run: Get-Content "$env:ProgramData\dfs\service.log", "$env:RUNNER_TEMP\second.log" -ErrorAction Continue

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
