#!/usr/bin/env bash
# yesterday.sh: measures trash, quotas, snapshots, folder sizes and backups, and lists the goals that are missed. Where
# version 0.2.0 can do the same work, it has a cluster of its own. The two take turns, and the medians are compared.
#
#   [FILES=1000000] [ROUNDS=5] [MIB=512] yesterday.sh BIN DIR SECTIONS
#
#   trash      creates, a build and rm -rf, with trash and a quota
#   restore    restoring FILES/10 files from the trash
#   backup     the second backup of FILES/10 unchanged files (needs restic)
#   history    writes, reads, rm -rf and first overwrites, with 100 snapshots
#   du         the sizes of FILES files
#   snapshot   a snapshot of FILES files, idle and under load
#
# Needs root (drop_caches), fio, git, go, jq and /dev/fuse. Works in DIR/yesterday.$$ and removes that at the end.
set -euo pipefail
shopt -s inherit_errexit
[ $# -eq 3 ] || { sed -n 2,14p "$0" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
bin=$1 w=$2/yesterday.$$ only=$3 files=${FILES:-1000000} rounds=${ROUNDS:-5} mib=${MIB:-512} released=a364db3
tree=$((files / 50 + 1)) # files in the trees of each round
declare -A dev
load= missed= order="old new"

want() { case ",$only," in *",$1,"*) return 0;; esac; return 1; }
end_load() { touch "$w/enough"; [ -z "$load" ] || wait $load; load=; }
stop() { # KIND
  kill -INT "${dev[$1]}" && wait "${dev[$1]}" || true
  unset "dev[$1]"
  for m in "$w/$1"/*/mnt; do ! mountpoint -q "$m" || umount -l "$m"; done
  rm -rf "${w:?}/$1"
}
stop_all() { for kind in "${!dev[@]}"; do stop "$kind"; done; }
trap 'end_load || true; stop_all; rm -rf "$w"' EXIT
start() { # KIND BIN
  "$2/dfsd" dev --peers 3 --dir "$w/$1" >"$w/$1.log" 2>&1 &
  dev[$1]=$!
  for _ in $(seq 600); do
    ! mountpoint -q "$w/$1/3/mnt" || break
    kill -0 "${dev[$1]}" 2>/dev/null || break
    sleep 0.2
  done
  "$2/dfsctl" wait healthy --data "$w/$1/1/data" --timeout 60s >/dev/null || { cat "$w/$1.log" >&2; exit 1; }
  mkdir "$w/$1/1/mnt/work"
}
start_both() {
  if [ ! -e "$w/released" ]; then
    mkdir "$w/source"
    git -C "$here/../.." archive "$released" | tar -x -C "$w/source"
    (cd "$w/source" && CGO_ENABLED=0 go build -trimpath -o "$w/released/" ./cmd/dfsd ./cmd/dfsplane ./cmd/dfsctl)
  fi
  start old "$w/released"
  start new "$bin"
}
work=$w/new/1/mnt/work
ctl() { "$bin/dfsctl" --data "$w/new/1/data" "$@"; }
cold() { sync; echo 3 > /proc/sys/vm/drop_caches; }
ticks() { cat "$w"/*/*/data/serve.lock | while read -r pid; do cat "/proc/$pid/stat"; done |
  awk '{sub(/^.*\) /, ""); s += $12 + $13} END {print s}'; }
settle() { # waits up to 30 s until the daemons have cleaned up, so that this work does not slow the next measurement
  local before
  for _ in $(seq 30); do
    before=$(ticks); sleep 1
    [ $(($(ticks) - before)) -gt 30 ] || break
  done
}
timed() { # FIGURE COMMAND...: adds the command's seconds to the figure
  local began=$EPOCHREALTIME
  "${@:2}" >/dev/null
  echo "$EPOCHREALTIME $began" | tr , . | awk '{printf "%.4f\n", $1 - $2}' >> "$w/$1.figure"
}
median() { sort -n "$w/$1.figure" | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}'; }
row() { # NAME OLD NEW RESULT CONDITION: the condition is an awk expression about the result, such as ">= 0.9"
  printf '%-58s %10s %10s %10s  %s\n' "$@"
  awk "BEGIN {exit !($4 $5)}" || missed="$missed $1;"
}
compare() { # NAME FIGURE FLOOR
  local old new; old=$(median "old.$2") new=$(median "new.$2")
  row "$1" "$old s" "$new s" "$(awk "BEGIN {printf \"%.2f\", $old / $new}")" ">= $3"
}
in_turns() { # FUNCTION: calls it with the kind of each cluster and its directory, round after round
  for round in $(seq "$rounds"); do
    for kind in $order; do "$1" "$kind" "$w/$kind/1/mnt/work"; done
    order="${order#* } ${order% *}"
  done
}

build() { # DIR: a module of 30 small packages, with its build cache
  mkdir -p "$1"; printf 'module m\n\ngo 1.21\n' > "$1/go.mod"
  for i in $(seq 30); do
    mkdir "$1/p$i"
    printf 'package p\n\nimport "strconv"\n\nfunc F() string { return strconv.Itoa(%d) }\n' "$i" > "$1/p$i/f.go"
  done
  (cd "$1" && GOFLAGS=-buildvcs=false GOTOOLCHAIN=local GOWORK=off CGO_ENABLED=0 GOCACHE=$1/cache go build ./...)
}
trash_round() {
  settle; timed "$1.create" "$w/fsprobe" fill "$2/tree" "$tree" 4096
  settle; timed "$1.remove" rm -rf "$2/tree"
  settle; timed "$1.build" build "$2/module"
  rm -rf "$2/module"
}
history_round() {
  "$w/fsprobe" fill "$2/tree" "$tree" 4096 >/dev/null
  settle; timed "$1.write" "$w/fsprobe" seqwrite "$2/large" "$mib"
  [ "$1" = old ] || ctl snapshot create "$2" "s$(((round - 1) % 100 + 1))" --replace >/dev/null
  settle; cold; timed "$1.read" "$w/fsprobe" seqread "$2/large"
  timed "$1.overwrite" fio --name=j --ioengine=psync --fallocate=none --filename="$2/large" --rw=randwrite --bs=4k \
    --size="${mib}M" --io_size="$((mib * 128))K" --end_fsync=1
  settle; timed "$1.forget" rm -rf "$2/tree"
  rm "$2/large"
}
snapshots() { # FIGURE
  for round in $(seq "$rounds"); do timed "$1" ctl snapshot create "$work" "$1$round"; sleep 1; done
}
begin_load() { # large writes on one mount and creates on another, below the directory of the snapshots
  rm -f "$w/enough"
  while [ ! -e "$w/enough" ]; do "$w/fsprobe" seqwrite "$w/new/2/mnt/work/large" 16; done >/dev/null &
  load=$!
  (i=0; while [ ! -e "$w/enough" ]; do "$w/fsprobe" fill "$w/new/3/mnt/work/load$((i++))" 500 4096; done >/dev/null) &
  load="$load $!"
  sleep 2
}

mkdir -p "$w"
(cd "$here" && CGO_ENABLED=0 go build -o "$w/" ./fsprobe)
printf '%-58s %10s %10s %10s  %s\n' "trash, snapshots, quotas and backups" 0.2.0 now result goal

if want trash; then
  start_both
  ctl layout set "$work" trash=7d >/dev/null
  ctl quota set "$work" bytes=1T,files=100m >/dev/null
  in_turns trash_round
  compare "with trash and a quota: creating $tree files" create 0.95
  compare "with trash and a quota: rm -rf" remove 0.95
  compare "with trash and a quota: a build" build 0.95
  stop_all
fi

if want restore; then
  start new "$bin"
  n=$((files / 10))
  "$w/fsprobe" fill "$work/tree" "$n" 100 >/dev/null
  settle; rm -rf "$work/tree"; settle
  timed restore ctl trash restore "$work/tree"
  [ "$(find "$work/tree" -type f -size +0 | wc -l)" = "$n" ] || { echo "yesterday: files are not restored" >&2; exit 1; }
  row "restoring $n files from the trash, files a second" - "$(median restore) s" \
    "$(awk "BEGIN {printf \"%d\", $n / $(median restore)}")" ">= 10000"
  stop_all
fi

if want backup && ! command -v restic >/dev/null; then
  missed="$missed backup, because restic is missing;"
elif want backup; then
  start new "$bin"
  n=$((files / 10))
  "$w/fsprobe" fill "$work/tree" "$n" 4096 >/dev/null
  (umask 077; echo "only for this measurement" > "$w/password")
  backup() { ctl backup run "$work" --to "$w/repository" --password-file "$w/password" 2>"$w/backup.log" ||
    { cat "$w/backup.log" >&2; return 1; }; }
  bytes_read() { { ctl status --json || true; } | jq -e .self.read_bytes; }
  settle; cold; timed first backup
  before=$(bytes_read)
  [ "$before" -ge $((n * 4096)) ] || { echo "yesterday: the first backup has read only $before bytes" >&2; exit 1; }
  cold; timed second backup
  row "second backup of $n unchanged files, bytes read" - "$(median second) s" $(($(bytes_read) - before)) "== 0"
  stop_all
fi

if want history; then
  start_both
  for i in $(seq 100); do
    for kind in $order; do "$w/fsprobe" seqwrite "$w/$kind/1/mnt/work/changing" 1 >/dev/null; done
    ctl snapshot create "$work" "s$i" >/dev/null
  done
  in_turns history_round
  compare "with 100 snapshots: writing $mib MiB" write 0.9
  compare "with 100 snapshots: reading them" read 0.9
  compare "with 100 snapshots: rm -rf of $tree files" forget 0.8
  compare "with 100 snapshots: first random overwrites" overwrite 0.7
  stop_all
fi

if want du || want snapshot; then
  start new "$bin"
  "$w/fsprobe" fill "$work/tree" "$files" 100 >/dev/null
  settle
fi
if want du; then
  for _ in $(seq "$rounds"); do timed du ctl du "$work"; done
  row "du of $files files, seconds" - - "$(median du)" "<= 10"
fi
if want snapshot; then
  snapshots idle
  row "snapshot of $files files, idle, seconds" - - "$(median idle)" "<= 0.1"
  begin_load; snapshots busy; end_load
  row "snapshot of $files files, under load, seconds" - - "$(median busy)" "<= 1"
fi
[ -z "$missed" ] && echo "None of these goals is missed." || echo "Missed goals:$missed"
