#!/usr/bin/env bash
# cache.sh: compares cold reads of pinned files with those of local copies. A server stores all data, and a laptop has
# pinned it. They take turns, first while they are connected, then each after a start without the other. The medians
# are compared. Lists the floors that are missed.
#
#   [ROUNDS=5] [MIB=256] [FILES=2000] cache.sh BIN DIR
#
# Needs root (drop_caches, namespaces), fio, go, jq and /dev/fuse. Works in a new directory in DIR and removes that.
set -euo pipefail
[ $# -eq 2 ] || { sed -n 2,8p "$0" >&2; exit 2; }
[ -n "${OWN_NETWORK:-}" ] || OWN_NETWORK=1 exec unshare --mount --net --propagation private "$0" "$@"
here=$(cd "$(dirname "$0")" && pwd)
bin=$1 w=$(mktemp -d "$2/cache.XXXXXX") rounds=${ROUNDS:-5} mib=${MIB:-256} files=${FILES:-2000}
declare -A pid port=([server]=9001 [laptop]=9002 [third]=9003)
stop() { for peer in "$@"; do { kill -INT "${pid[$peer]}" && wait "${pid[$peer]}"; } 2>/dev/null || true; done; }
finish() {
  stop "${!pid[@]}"
  for m in "$w"/*/mnt; do umount -l "$m" 2>/dev/null || true; done
  rm -rf "$w"
}
trap finish EXIT
ctl() { "$bin/dfsctl" --data "$w/$1/data" "${@:2}"; } # PEER ARGUMENT...
start() { # PEER VERB FLAG...
  "$bin/dfsd" "${@:2}" --data "$w/$1/data" --mount "$w/$1/mnt" --name "$1" --listen "127.0.0.1:${port[$1]}" --http off \
    --plane off --no-beacon --rebalance-after 24h --when-cut-off read --cut-off-after 2s >>"$w/$1.log" 2>&1 &
  pid[$1]=$!
}
ready() { ctl "$1" wait ready >/dev/null || { cat "$w/$1.log" >&2; exit 1; }; }
cold() { sync; echo 3 > /proc/sys/vm/drop_caches; }
measure() { # PEER WHEN: adds a line with three rates to the file PEER.WHEN
  local top=$w/$1/mnt/top large random began
  cold; large=$("$w/fsprobe" seqread "$top/large" | awk '{print $2}')
  cold; random=$(fio --name=j --readonly --filename="$top/large" --rw=randread --bs=4k --runtime=2 --output-format=json |
    jq '.jobs[0].read.iops')
  cold; began=$EPOCHREALTIME; cat "$top"/small/* >/dev/null
  echo "$large $random $(awk "BEGIN {print $files / ($EPOCHREALTIME - $began)}")" >> "$w/$1.$2"
}
median() { cut -d' ' -f"$2" "$1" | sort -n | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}'; } # FILE COLUMN

ip link set lo up
(cd "$here" && CGO_ENABLED=0 go build -o "$w/" ./fsprobe)
start server up --copies 1
ready server
mkdir -p "$w/server/mnt/top/small"
"$w/fsprobe" seqwrite "$w/server/mnt/top/large" "$mib" >/dev/null
head -c $((files * 20000)) /dev/urandom | split -a 4 -b 20000 - "$w/server/mnt/top/small/"
ctl server wait durable "$w/server/mnt/top" >/dev/null
token=$(ctl server token create --uses 2 --json | jq -r .token)
start laptop join "$token" --cache $((2 * mib + files / 20))M
ready laptop
start third join "$token" # with three voters, the server is cut off when it is alone
ready third
ctl server wait healthy >/dev/null
ctl laptop pin add "$w/laptop/mnt/top" >/dev/null

order="server laptop"
for _ in $(seq "$rounds"); do
  for peer in $order; do measure "$peer" connected; done
  order="${order#* } ${order% *}"
done
stop third laptop server
for _ in $(seq "$rounds"); do
  for peer in $order; do
    start "$peer" up
    for _ in $(seq 300); do ! ls "$w/$peer/mnt/top" >/dev/null 2>&1 || break; sleep 0.2; done
    ctl "$peer" pin list --wait >/dev/null
    measure "$peer" alone
    stop "$peer"
  done
  order="${order#* } ${order% *}"
done

missed=
printf '%-48s %12s %12s %6s\n' "pinned files" "local copy" cache ratio
for when in connected alone; do
  for row in "1 sequential reads, MiB/s" "2 random reads of 4 KiB a second" "3 files of 20 kB a second"; do
    for peer in server laptop; do median "$w/$peer.$when" "${row%% *}"; done | xargs |
      awk -v name="$when: ${row#* }" '{
        printf "%-48s %12.0f %12.0f %6.2f  at least 0.9\n", name, $1, $2, $2 / $1
        exit $2 / $1 < 0.9}' || missed="$missed $when: ${row#* };"
  done
done
[ -z "$missed" ] && echo "No floor of the cache is missed." || echo "Missed floors of the cache:$missed"
