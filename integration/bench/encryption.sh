#!/usr/bin/env bash
# encryption.sh: measures what encryption costs in sequential throughput. The same programs run two clusters of three
# peers, and only one of them encrypts. They take turns, and the medians are compared. Lists the floors that are missed.
#
#   [ROUNDS=7] [MIB=512] encryption.sh BIN DIR
#
# New clusters always encrypt. So the first release creates the other one, which needs its commit in the git history.
# Needs root (drop_caches), git, go, jq and /dev/fuse. Works in DIR/encryption.$$ and removes that at the end.
set -euo pipefail
[ $# -eq 2 ] || { sed -n 2,8p "$0" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
bin=$1 w=$2/encryption.$$ rounds=${ROUNDS:-7} mib=${MIB:-512} released=eaff0cf
declare -A dev
stop() { kill -INT "${dev[$1]}" && wait "${dev[$1]}"; unset "dev[$1]"; }
finish() {
  for kind in "${!dev[@]}"; do stop "$kind" 2>/dev/null || true; done
  for m in "$w"/*/*/mnt; do ! mountpoint -q "$m" || umount -l "$m"; done
  rm -rf "$w"
}
trap finish EXIT
start() { # KIND BIN
  "$2/dfsd" dev --peers 3 --dir "$w/$1" >"$w/$1.log" 2>&1 &
  dev[$1]=$!
  for _ in $(seq 600); do
    ! mountpoint -q "$w/$1/3/mnt" || break
    kill -0 "${dev[$1]}" 2>/dev/null || break
    sleep 0.2
  done
  "$bin/dfsctl" wait healthy --data "$w/$1/1/data" --timeout 60s >/dev/null || { cat "$w/$1.log" >&2; exit 1; }
}
key() { "$bin/dfsctl" status --json --data "$w/$1/1/data" | jq .encryption.data_key; }
ticks() { # KIND: the processor time of its daemons
  for lock in "$w/$1"/*/data/serve.lock; do cat "/proc/$(cat "$lock")/stat"; done |
    awk '{sub(/^.*\) /, ""); s += $12 + $13} END {print s}'
}
measure() { # KIND PROBE...: adds the rate to the file KIND.PROBE, and the daemons' time to KIND.PROBE.ticks
  local before; before=$(ticks "$1")
  "$w/fsprobe" "${@:2}" | awk 'NR == 1 {print $2}' >> "$w/$1.$2"
  echo $(($(ticks "$1") - before)) >> "$w/$1.$2.ticks"
}
median() { sort -n "$1" | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}'; }

mkdir -p "$w/source"
git -C "$here/../.." archive "$released" | tar -x -C "$w/source"
(cd "$w/source" && CGO_ENABLED=0 go build -trimpath -o "$w/released/" ./cmd/dfsd ./cmd/dfsplane)
(cd "$here" && CGO_ENABLED=0 go build -o "$w/" ./fsprobe)
start plain "$w/released"
stop plain
start plain "$bin"
start encrypted "$bin"
[ "$(key plain) $(key encrypted)" = "0 1" ] || { echo "encryption: the clusters do not differ in it" >&2; exit 1; }

order="plain encrypted"
for _ in $(seq "$rounds"); do
  for kind in $order; do
    file=$w/$kind/1/mnt/large
    sync
    measure "$kind" seqwrite "$file" "$mib"
    sync; echo 3 > /proc/sys/vm/drop_caches
    measure "$kind" seqread "$file"
    rm "$file"
  done
  order="${order#* } ${order% *}"
done

missed=
printf '%-26s %12s %16s %6s %22s\n' "cost of encryption" "plain MiB/s" "encrypted MiB/s" ratio "daemons' time, ratio"
for probe in seqwrite seqread; do
  for figure in {plain,encrypted}.$probe{,.ticks}; do median "$w/$figure"; done | xargs |
    awk -v name="$probe" '{printf "%-26s %12.0f %16.0f %6.2f %22.2f  at least 0.9\n", name, $1, $3, $3 / $1, $4 / $2
      exit $3 / $1 < 0.9}' || missed="$missed $probe;"
done
if ! grep -qw aes /proc/cpuinfo; then
  echo "This processor has no instructions for AES, so the floors of encryption do not apply."
else
  [ -z "$missed" ] && echo "No floor of encryption is missed." || echo "Missed floors of encryption:$missed"
fi
