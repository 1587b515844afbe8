#!/usr/bin/env bash
# rounds.sh: the workloads of bench.sh in which dfs and MooseFS are closest, on loopback: a cold sequential read; create,
# rename and unlink from one and from eight threads; rm -rf. The systems alternate, and each round starts them anew.
# Prints the medians.
#
#   [ROUNDS=3 FILES=10000 MIB=1024 CAP=6 TREE=GOROOT/src] rounds.sh BIN DIR [BASE]
#
# BIN and BASE have the programs of two versions. Needs root (drop_caches), go and MooseFS. Works in a new directory in
# DIR and removes that.
set -euo pipefail
[ $# -eq 2 ] || [ $# -eq 3 ] || { sed -n 2,9p "$0" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
declare -A programs=([dfs]=$1 [base]=${3:-})
tmp=$(mktemp -d "$(realpath "$2")/rounds.XXXXXX") dev=
probe=$tmp/fsprobe tree=${TREE:-$(go env GOROOT)/src}

up() { # SYSTEM; sets mnt
  if [ "$1" = moosefs ]; then
    mnt=$tmp/moosefs/mnt
    "$here/moosefs.sh" up "$tmp/moosefs"
    return
  fi
  mnt=$tmp/run/1/mnt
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
workloads() { # prints "name value unit"
  "$probe" seqwrite "$mnt/large" "${MIB:-1024}"
  settle; echo 3 > /proc/sys/vm/drop_caches
  "$probe" seqread "$mnt/large" | sed 's/ /_cold /'
  for size in 0 4096; do
    for threads in 1 8; do
      "$probe" meta "$mnt/m${size}_$threads" "${FILES:-10000}" $threads $size "${CAP:-6}"
      settle
    done
  done
  cp -a "$tree" "$mnt/tree"
  settle
  local names began
  names=$(find "$mnt/tree" | wc -l) began=$(date +%s%N)
  rm -rf "$mnt/tree"
  echo "rm_tree $((names * 1000000000 / ($(date +%s%N) - began))) op/s"
}

(cd "$here" && CGO_ENABLED=0 go build -o "$tmp/" ./fsprobe)
order="moosefs ${3:+base} dfs"
for round in $(seq "${ROUNDS:-3}"); do
  for system in $order; do
    SECONDS=0
    up "$system"
    workloads | sed "s/\$/ $system/" >> "$tmp/figures"
    down
    echo "round $round: $system took $SECONDS s" >&2
  done
  order=$(printf '%s\n' $order | tac)
done

LC_ALL=C sort -k1,1 -k2,2n "$tmp/figures" | awk '
  $3 !~ /\/s$/ { next }
  !($1 in unit) { order[++n] = $1; unit[$1] = $3 }
  { value[$1, $4, ++count[$1, $4]] = $2 }
  function median(f, s,   c) { c = count[f, s]; return (value[f, s, int((c + 1) / 2)] + value[f, s, int(c / 2) + 1]) / 2 }
  function cell(f, s) {
    return count[f, s] ? sprintf("%d (%d-%d)", median(f, s), value[f, s, 1], value[f, s, count[f, s]]) : "-"
  }
  function ratio(f, a, b) { return count[f, a] && count[f, b] ? sprintf("%.2f", median(f, a) / median(f, b)) : "-" }
  END {
    line = "%-18s %-6s %23s %23s %23s %13s %12s %9s\n"
    printf line, "figure", "unit", "moosefs", "base", "dfs", "base:moosefs", "dfs:moosefs", "dfs:base"
    for (i = 1; i <= n; i++) {
      f = order[i]
      printf line, f, unit[f], cell(f, "moosefs"), cell(f, "base"), cell(f, "dfs"), ratio(f, "base", "moosefs"),
        ratio(f, "dfs", "moosefs"), ratio(f, "dfs", "base")
    }
  }'
! grep _errors "$tmp/figures"
