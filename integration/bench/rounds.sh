#!/usr/bin/env bash
# rounds.sh: compares dfs with MooseFS and with another version, on loopback. The systems alternate, and each round
# starts them anew. Prints the medians. ROWS lists the workloads:
#
#   new       those of bench.sh in which dfs and MooseFS are closest: a cold sequential read; create, rename and unlink
#             from one and from eight threads; create with commit=close; rm -rf
#   old       nine workloads in folders that another machine has made; each takes CAP seconds, or OLD_FILES files
#   daily     cp -r, tar x, git checkout, rsync -a, overwrites, sed -i, appends and chmod -R g+w, each of FILES files
#             (default 1,000) in folders that another machine has made
#   writeback the same with commit=writeback
#   removal   unlink and rmdir of FILES names in a new folder, with the processor time of a follower
#   blocks    a write and a cold read on another peer: of BLOCKS_MIB with unit=512, and of LARGE_MIB with unit=64K and
#             with the default layout; with the processor time of the daemons for each MiB
#   folder    rm -r of 12,000 files in one old folder, and the time of another machine's ls during a removal
#
#   [ROWS=new ROUNDS=3 FILES=10000 OLD_FILES=400 MIB=1024 BLOCKS_MIB=32 LARGE_MIB=256 CAP=SECONDS TREE=GOROOT/src] \
#     rounds.sh BIN DIR [BASE]
#
# BIN and BASE have the programs of two versions. Needs root (drop_caches) and go; new, old, daily and writeback
# need MooseFS, old sqlite3, daily and writeback git and rsync, and removal jq. Works in a new directory in DIR and
# removes that.
set -euo pipefail
[ $# -eq 2 ] || [ $# -eq 3 ] || { sed -n 2,21p "$0" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
rows=${ROWS:-new}
for row in ${rows//,/ }; do
  case $row in
    new|blocks|folder) tool=go;;
    old) tool=sqlite3;;
    daily|writeback) tool=rsync;;
    removal) tool=jq;;
    *) echo "bench: ROWS can list new, old, daily, writeback, removal, blocks and folder, but not $row" >&2; exit 2;;
  esac
  command -v $tool >/dev/null || { echo "bench: $tool is missing" >&2; exit 1; }
done
declare -A programs=([dfs]=$1 [base]=${3:-})
tmp=$(mktemp -d "$(realpath "$2")/rounds.XXXXXX") dev=
probe=$tmp/fsprobe tree=${TREE:-$(go env GOROOT)/src}

up() { # SYSTEM; sets mnt, and other to the mount of another machine
  if [ "$1" = moosefs ]; then
    mnt=$tmp/moosefs/mnt other=$tmp/moosefs/other
    "$here/moosefs.sh" up "$tmp/moosefs"
    "$here/moosefs.sh" other "$tmp/moosefs"
    return
  fi
  mnt=$tmp/run/1/mnt other=$tmp/run/2/mnt
  local ctl=${programs[$1]}/dfsctl
  DFS_NO_BEACON=true "${programs[$1]}/dfsd" dev --peers 3 --dir "$tmp/run" >"$tmp/dev.log" 2>&1 &
  dev=$!
  { "$ctl" wait ready --data "$tmp/run/3/data" && "$ctl" wait healthy --data "$tmp/run/1/data"; } >/dev/null ||
    { cat "$tmp/dev.log" >&2; exit 1; }
}
down() {
  [ ! -e "$tmp/moosefs" ] || "$here/moosefs.sh" down "$tmp/moosefs"
  [ -z "$dev" ] || { kill -INT "$dev" && wait "$dev"; } 2>/dev/null || true
  dev=
  for m in "$tmp"/run/*/mnt; do ! mountpoint -q "$m" || umount -l "$m"; done
  rm -rf "$tmp/run" "$tmp/moosefs"
}
trap 'down; rm -rf "$tmp"' EXIT

settle() { sleep 1; sync -f "$tmp"; }
servers() { if [ -n "$dev" ]; then echo "$dev"; else "$here/moosefs.sh" pids "$tmp/moosefs"; fi; }
follower() { # SYSTEM; prints the daemon of a peer that neither leads nor is called
  for peer in 3 2; do
    "${programs[$1]}/dfsctl" status --json --data "$tmp/run/$peer/data" > "$tmp/status"
    if jq -e '.cluster.leader != "" and .cluster.leader != .self.id' "$tmp/status" >/dev/null; then
      cat "$tmp/run/$peer/data/serve.lock"
      return
    fi
  done
  echo "bench: no follower was found" >&2
  return 1
}
daemon_ticks() {
  for lock in "$tmp"/run/*/data/serve.lock; do cat "/proc/$(cat "$lock")/stat"; done |
    awk '{n += $14 + $15} END {print n}'
}
transfer() { # NAME MIB FSPROBE-ARGUMENTS...; the processor time includes what the daemons do in the next second
  local ticks
  ticks=$(daemon_ticks)
  "$probe" "${@:3}" | awk -v name="$1" '$3 == "MiB/s" {printf "%s %d KiB/s\n", name, $2 * 1024}'
  settle
  echo "$1_cpu $((($(daemon_ticks) - ticks) * 1000000 / $(getconf CLK_TCK) / $2)) us"
}

# These take the system, and print "name value unit".
rows_old() { PIDS=$(servers) "$probe" old "$mnt/old" "$other/old" "${OLD_FILES:-400}" "${CAP:-2}"; }
daily_work() { PIDS=$(servers) "$probe" daily "$mnt/$1" "$other/$1" "${FILES:-1000}" | sed "s/^/$1_/"; } # FOLDER
rows_daily() { daily_work daily; }
rows_writeback() {
  mkdir "$other/writeback"
  [ "$1" = moosefs ] || "${programs[$1]}/dfsctl" layout set "$other/writeback" commit=writeback >/dev/null ||
    { [ "$1" = base ]; return; } # an earlier version may lack the setting
  daily_work writeback
}
rows_removal() {
  [ "$1" != moosefs ] || return 0 # it has no followers, and the rows "new" compare its rates
  local pid
  pid=$(follower "$1")
  PIDS=$(servers) FOLLOWER=$pid "$probe" removals "$mnt/removal" "${FILES:-10000}"
}
rows_blocks() {
  [ "$1" != moosefs ] || return 0 # it has no such layouts
  local unit mib
  for unit in 4M 64K 512; do
    mib=${LARGE_MIB:-256}
    [ $unit != 512 ] || mib=${BLOCKS_MIB:-32}
    mkdir "$mnt/$unit"
    "${programs[$1]}/dfsctl" layout set "$mnt/$unit" unit=$unit >/dev/null
    ls "$other/$unit" # ends the delegation of the new folder
    transfer "unit${unit}_write" "$mib" seqwrite "$mnt/$unit/file" "$mib"
    echo 3 > /proc/sys/vm/drop_caches
    transfer "unit${unit}_read_cold" "$mib" seqread "$other/$unit/file"
  done
}
rows_folder() { PIDS=$(servers) "$probe" large "$mnt/folder" "$other/folder" "${FILES:-12000}"; }
rows_new() {
  "$probe" seqwrite "$mnt/large" "${MIB:-1024}"
  settle; echo 3 > /proc/sys/vm/drop_caches
  "$probe" seqread "$mnt/large" | sed 's/ /_cold /'
  for size in 0 4096; do
    for threads in 1 8; do
      "$probe" meta "$mnt/m${size}_$threads" "${FILES:-10000}" $threads $size "${CAP:-6}"
      settle
    done
  done
  if [ "$1" != moosefs ]; then
    mkdir "$mnt/close"
    "${programs[$1]}/dfsctl" layout set "$mnt/close" commit=close >/dev/null
    "$probe" meta "$mnt/close/m" "${FILES:-10000}" 1 0 "${CAP:-6}" | sed -n '/^create/s/ /_commit_close /p'
    settle
  fi
  cp -a "$tree" "$mnt/tree"
  settle
  local names began
  names=$(find "$mnt/tree" | wc -l) began=$(date +%s%N)
  rm -rf "$mnt/tree"
  echo "rm_tree $((names * 1000000000 / ($(date +%s%N) - began))) op/s"
}

(cd "$here" && CGO_ENABLED=0 go build -o "$tmp/" ./fsprobe)
order="moosefs ${3:+base} dfs"
[[ ,$rows, =~ ,(new|old|daily|writeback), ]] || order=${order#moosefs }
for round in $(seq "${ROUNDS:-3}"); do
  for system in $order; do
    SECONDS=0
    up "$system"
    for row in ${rows//,/ }; do
      "rows_$row" "$system" | sed "s/\$/ $system/" >> "$tmp/figures"
    done
    down
    echo "round $round: $system took $SECONDS s" >&2
  done
  order=$(printf '%s\n' $order | tac)
done

LC_ALL=C sort -k1,1 -k2,2n "$tmp/figures" | awk '
  $3 !~ /\/s$/ && $3 != "us" { next }
  !($1 in unit) { order[++n] = $1; unit[$1] = $3 }
  { value[$1, $4, ++count[$1, $4]] = $2 }
  function median(f, s,   c) { c = count[f, s]; return (value[f, s, int((c + 1) / 2)] + value[f, s, int(c / 2) + 1]) / 2 }
  function cell(f, s) {
    return count[f, s] ? sprintf("%d (%d-%d)", median(f, s), value[f, s, 1], value[f, s, count[f, s]]) : "-"
  }
  function ratio(f, a, b) { return count[f, a] && median(f, b) ? sprintf("%.2f", median(f, a) / median(f, b)) : "-" }
  END {
    line = "%-24s %-6s %23s %23s %23s %13s %12s %9s\n"
    printf line, "figure", "unit", "moosefs", "base", "dfs", "base:moosefs", "dfs:moosefs", "dfs:base"
    for (i = 1; i <= n; i++) {
      f = order[i]
      printf line, f, unit[f], cell(f, "moosefs"), cell(f, "base"), cell(f, "dfs"), ratio(f, "base", "moosefs"),
        ratio(f, "dfs", "moosefs"), ratio(f, "dfs", "base")
    }
    print "Ratios are quotients. Higher rates are better, and fewer us: processor time for each call or MiB."
  }'
! grep _errors "$tmp/figures"
