#!/usr/bin/env bash
# stripes.sh: measures the costs of erasure coding with 4+2 on six peers of its own: the space that a tree of small
# files takes on their disks, the rate of reading a large file from stripes and from two copies, and the speed of
# encoding compared with the library alone. Lists the floors that are missed.
#
#   stripes.sh BIN DIR
#
# BIN has dfsd and dfsctl. Needs root (drop_caches), go and jq. Works in a new directory in DIR and removes that.
set -eu
[ $# -eq 2 ] || { sed -n 2,8p "$0" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
bin=$1 tmp=$(mktemp -d "$2/stripes.XXXXXX") dev=
finish() {
  [ -z "$dev" ] || { kill -INT "$dev" && wait "$dev"; } 2>/dev/null || true
  for m in "$tmp"/run/*/mnt; do ! mountpoint -q "$m" || umount -l "$m"; done
  rm -rf "$tmp"
}
trap finish EXIT
(cd "$here" && CGO_ENABLED=0 go build -o "$tmp/" ./fsprobe)
"$bin/dfsd" dev --peers 6 --dir "$tmp/run" >"$tmp/dev.log" 2>&1 &
dev=$!
ctl() { "$bin/dfsctl" "$@"; }
{ ctl wait ready --data "$tmp/run/6/data" --timeout 3m && ctl wait healthy --data "$tmp/run/1/data"; } >/dev/null ||
  { cat "$tmp/dev.log" >&2; exit 1; }
w=$tmp/run/1/mnt r=$tmp/run/2/mnt
mkdir "$w/replicas" "$w/stripes"
ctl layout set "$w/stripes" ec=4+2 >/dev/null

missed=
figure() { # NAME A B FLOOR RULE: A divided by B is at least the floor, or at most
  local ratio; ratio=$(awk -v a="$2" -v b="$3" 'BEGIN {printf "%.2f", a/b}')
  printf '%-52s %8s%s\n' "$1" "$ratio" "${4:+  at $5 $4}"
  [ -z "${4:-}" ] || awk -v v="$ratio" -v f="$4" -v rule="$5" 'BEGIN {exit !(rule == "most" ? v <= f : v >= f)}' ||
    missed="$missed $1;"
}
on_disks() { sync; du -c -B1 "$tmp"/run/*/data/blocks/*.seg | tail -1 | cut -f1; }
stored() { ctl status --json --data "$tmp/run/1/data" | jq '[.peers[].stored_bytes] | add'; }
settled() { # COMMAND: its number, once that has not changed for 15 seconds; peers delete in the background
  local last= now same=0
  for _ in $(seq 60); do
    now=$("$@")
    [ "$now" = "$last" ] && same=$((same + 1)) || same=0
    [ $same -lt 5 ] || break
    last=$now
    sleep 3
  done
  echo "$now"
}
read_cold() { # FILE: MB/s, the best of three
  for _ in 1 2 3; do
    sync; echo 3 > /proc/sys/vm/drop_caches
    "$tmp/fsprobe" seqread "$1" | awk '{print $2}'
  done | sort -n | tail -1
}

cp -r "$(go env GOROOT)/src" "$w/stripes/tree"
ctl layout convert --wait "$w/stripes" >/dev/null
logical=$(find "$w/stripes/tree" -type f -printf '%s\n' | awk '{s+=$1} END {print s}')
figure "bytes stored for each byte of small files, 4+2" "$(settled stored)" "$logical" 1.6 most
sleep 130 # block stores compact most when they have rested for a minute
figure "the same in the files of the block stores" "$(settled on_disks)" "$logical" 1.6 most

for kind in replicas stripes; do "$tmp/fsprobe" seqwrite "$w/$kind/large" 256 >/dev/null; done
ctl layout convert --wait "$w/stripes" >/dev/null
settled on_disks >/dev/null
figure "sequential reads, 4+2 to two copies" "$(read_cold "$r/stripes/large")" "$(read_cold "$r/replicas/large")" \
  0.8 least

cd "$here/../.." && go test ./blockstore/erasure -run '^$' -bench 'Erasure' -cpu 1 -benchtime 200ms -count 3 > "$tmp/code"
rate() { awk -v name="/$1/4\\\\+2" '$1 ~ name {print $5}' "$tmp/code" | sort -n | tail -1; } # the best of three
for what in encode rebuild; do
  figure "$what, 4+2, to the library's own rate" "$(rate $what)" "$(rate $what-library)" 0.6 least
done
[ -z "$missed" ] && echo "No floor of stripes is missed." || echo "Missed floors of stripes:$missed"
