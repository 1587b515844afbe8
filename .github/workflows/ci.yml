name: CI

on:
  push:
    branches: [main]
    tags: ['v[0-9]*']
  pull_request:
  schedule:
    - cron: '17 2 * * *' # every night, with all tests

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 240 || 90 }}
    # The tests install Debian's packages, and need FUSE, namespaces and loop devices. The sandbox of tasks
    # needs the host's control groups: the top of a private tree has processes, so it cannot hand down controllers.
    # The temporary directories are volumes, because overlayfs has no idmapped mounts.
    container:
      image: golang:1.26-bookworm
      options: --privileged --cgroupns=host --init --shm-size 6g --volume /dev:/dev --volume /tmp --volume /var/tmp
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

  package:
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          ref: ${{ github.ref }} # otherwise the action replaces an annotated tag by a lightweight one
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: '1.26'
          check-latest: true
          cache: false
      - run: make package
      - name: Check that the programs have the tag's version
        run: |
          if [ "v$(bin/dfsd version | cut -d ' ' -f 2)" != "$GITHUB_REF_NAME" ]; then
            echo "$(bin/dfsd version) is not $GITHUB_REF_NAME: make the tag with git tag -a" >&2
            exit 1
          fi
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: dist/
          if-no-files-found: error

  # Only this job may write to the repository, and it runs none of the tree's code.
  publish:
    needs: [test, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      PRERELEASE: ${{ contains(github.ref_name, '-') }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: packages
      - run: sha256sum --check SHA256SUMS
      # GitHub replaces the ~ in the file names of a prerelease by a full stop.
      - run: sed -i 's/~/./g' SHA256SUMS
      - run: |
          gh release create "$GITHUB_REF_NAME" ./* --verify-tag --prerelease="$PRERELEASE" \
            --notes "Before an update, read $GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md"
