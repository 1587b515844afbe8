#!/usr/bin/env bash
# block_upkeep.sh: measures the background work for a file of single blocks (unit=512) on three peers. If another
# version is given, the two take turns. The table has the medians, but the longest of all renames.
#
#   [ROWS=repair,rename] [REPAIR_MIB=64] [MIB=640] [ROUNDS=1] block_upkeep.sh BIN DIR [BASE]
#
#   repair   fsck of REPAIR_MIB, and the repair after the removal of a peer, with the flushes of the peers' disk
#   rename   the longest rename on the other peers while MIB are written, and while they are freed
#
# BIN and BASE are directories with programs. Needs root, jq and mkfs.ext4. Works in DIR/block_upkeep.$$ and removes
# that at the end.
set -euo pipefail
if [ $# -lt 2 ]; then
  sed -n 2,11p "$0" >&2
  exit 2
fi
w=$2/block_upkeep.$$
run=$w/run
repair_mib=${REPAIR_MIB:-64}
mib=${MIB:-640}
declare -A programs=([now]=$1 [base]=${3:-})
dev=
renamer=

stop() {
  [ -z "$renamer" ] || stop_renames || true
  if [ -n "$dev" ]; then
    kill -INT "$dev" || true
    wait "$dev" || true
    dev=
  fi
  for m in "$run"/*/mnt "$run"; do
    ! mountpoint -q "$m" || umount -l "$m"
  done
  rm -rf --one-file-system "$run" "$w/disk"
}
trap 'stop; rm -rf --one-file-system "$w"' EXIT

ctl() { "${programs[$kind]}/dfsctl" --data "$run/1/data" "$@"; }
note() { echo "$2" >>"$w/$kind.$1"; } # FIGURE VALUE
now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }

timed() { # FIGURE COMMAND...
  local began
  began=$(now_ms)
  "${@:2}" >/dev/null
  note "$1" $(($(now_ms) - began))
}

start() {
  DFS_NO_BEACON=true "${programs[$kind]}/dfsd" dev --peers 3 --dir "$run" >"$w/dev.log" 2>&1 &
  dev=$!
  for _ in $(seq 600); do
    ! mountpoint -q "$run/3/mnt" || break
    sleep 0.2
  done
  ctl wait healthy >/dev/null
  mkdir "$run/1/mnt/blocks"
  ctl layout set "$run/1/mnt/blocks" unit=512 >/dev/null
}

write_file() { dd if=/dev/urandom of="$run/1/mnt/blocks/file" bs=1M count="$1" conv=fsync status=none; }
stored_bytes() { ctl status --json | jq '[.peers[].stored_bytes] | add'; }

await() { # COMMAND...: tries it every second, for up to an hour
  for _ in $(seq 3600); do
    ! "$@" || return 0
    sleep 1
  done
  return 1
}

flushes() { awk '{print $16}' "/sys/block/$(basename "$(findmnt -no SOURCE "$run")")/stat"; }

# The peers get a disk of their own, so that the flushes of other programs do not count.
measure_repair() {
  local before sum
  truncate -s "$((8192 + 20 * repair_mib))M" "$w/disk"
  mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 "$w/disk"
  mkdir "$run"
  mount -o loop "$w/disk" "$run"
  start
  write_file "$repair_mib"
  sum=$(cksum <"$run/1/mnt/blocks/file")
  timed fsck ctl fsck "$run/1/mnt/blocks" 2>/dev/null

  "${programs[$kind]}/dfsd" stop --data "$run/3/data" >/dev/null
  before=$(flushes)
  await ctl peer remove peer-3 >/dev/null 2>&1 # it refuses as long as the peer seems alive
  timed repair ctl wait healthy --timeout 1h
  note flushes $(($(flushes) - before))
  ctl wait durable "$run/1/mnt/blocks" --timeout 60s >/dev/null
  [ "$(cksum <"$run/2/mnt/blocks/file")" = "$sum" ]
  stop
}

# Two peers take turns in one folder, so that it is delegated to neither.
start_renames() { # FIGURE
  rm -f "$w/enough"
  while [ ! -e "$w/enough" ]; do
    timed "$1" mv "$run/2/mnt/a" "$run/2/mnt/b"
    sleep 0.1
    timed "$1" mv "$run/3/mnt/b" "$run/3/mnt/a"
    sleep 0.1
  done &
  renamer=$!
}

stop_renames() {
  local pid=$renamer
  renamer=
  touch "$w/enough"
  wait "$pid"
}

is_freed() { [ "$(stored_bytes)" -lt 65536 ]; }

measure_rename() {
  start
  ctl trash keep "$run/1/mnt" off >/dev/null
  touch "$run/1/mnt/a"

  start_renames rename_write
  timed write write_file "$mib"
  stop_renames

  start_renames rename_free
  rm "$run/1/mnt/blocks/file"
  timed free await is_freed
  stop_renames
  note warnings "$(cat "$run"/*/log | grep -c 'orphans are not reaped' || true)"
  stop
}

median() { sort -n "$1" | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}'; }
largest() { sort -n "$1" | tail -1; }

row() { # TEXT FIGURE STATISTIC [GOAL]
  local base=-
  [ -e "$w/now.$2" ] || return 0
  [ ! -e "$w/base.$2" ] || base=$("$3" "$w/base.$2")
  printf '%-58s %8s %8s %8s\n' "$1" "$base" "$("$3" "$w/now.$2")" "${4:-}"
}

mkdir -p "$w"
rows=${ROWS:-repair,rename}
order="${3:+base }now"
for _ in $(seq "${ROUNDS:-1}"); do
  for name in ${rows//,/ }; do
    for kind in $order; do
      "measure_$name"
    done
  done
  [ -z "${3:-}" ] || order="${order#* } ${order% *}"
done

printf '%-58s %8s %8s %8s\n' "single blocks, three peers" base now "at most"
row "fsck of $repair_mib MiB, ms" fsck median
row "repair of $repair_mib MiB, ms" repair median
row "repair of $repair_mib MiB, disk flushes" flushes median $((1500 * repair_mib / 64))
row "write of $mib MiB, ms" write median
row "write of $mib MiB, longest rename on another peer, ms" rename_write largest 1000
row "freeing of $mib MiB, ms" free median
row "freeing of $mib MiB, longest rename on another peer, ms" rename_free largest 1000
row "freeing of $mib MiB, warnings about orphans" warnings largest 0
