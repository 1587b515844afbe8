#!/usr/bin/env bash
# scale.sh: measures what grows with the number of peers and with the number of files.
#
#   [PEERS="3 8 16"] [FILES="100000 1000000"] scale.sh BIN DIR
#
#   PEERS   for each size of a cluster: the packets and the processor time while nobody uses it, and the time of a
#           create in a directory that three mounts share, while the other mounts are unused
#   FILES   for each number of files of 100 bytes on three peers: rates, memory, bytes on disk, a restart and a join
#
# "none" leaves a table out. Needs root, ip, jq, go and /dev/fuse. Works in DIR/scale.$$ and removes that at the end.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C
[ $# -eq 2 ] || { sed -n 2,10p "$0" >&2; exit 2; }
if [ -z "${SCALE_ALONE:-}" ]; then # in a network of its own, all packets are those of the cluster
  SCALE_ALONE=1 exec unshare --net --mount "$0" "$@"
fi
PATH=$PATH:/usr/sbin:/sbin ip link set lo up
here=$(cd "$(dirname "$0")" && pwd)
bin=$1 w=$2/scale.$$ peers=${PEERS:-3 8 16} files=${FILES:-100000 1000000} dev= joined=
export DFS_REST_AFTER=3s # instead of minutes

stop() {
  for pid in $joined $dev; do kill -INT "$pid" && wait "$pid" || true; done
  dev= joined=
}
trap 'stop; for m in "$w"/run/*/mnt "$w/new/mnt"; do ! mountpoint -q "$m" || umount -l "$m"; done; rm -rf "$w"' EXIT
await() { # PID DIR: until the peer in DIR serves
  until mountpoint -q "$2/mnt"; do
    kill -0 "$1" 2>/dev/null || { cat "$w/log" >&2; exit 1; }
    sleep 0.05
  done
  "$bin/dfsctl" wait ready --data "$2/data" --timeout 10m >/dev/null
}
ctl() { "$bin/dfsctl" --data "$w/run/1/data" "$@"; }
start() { # PEERS
  "$bin/dfsd" dev --peers "$1" --dir "$w/run" >>"$w/log" 2>&1 &
  dev=$!
  for i in $(seq "$1"); do await "$dev" "$w/run/$i"; done
}
family() { echo "$1"; for child in $(cat /proc/"$1"/task/*/children); do family "$child"; done; }
processes() { family "$(awk '/^PPid/ {print $2}' "/proc/$(cat "$w/run/$1/data/serve.lock")/status")"; } # of a peer
nanoseconds() { # of processor time, of a peer
  for pid in $(processes "$1"); do cat /proc/"$pid"/task/*/schedstat; done | awk '{s += $1} END {printf "%.0f", s}'
}
packets() { awk '$1 == "lo:" {print $11}' /proc/net/dev; }
since() { awk "BEGIN {print $EPOCHREALTIME - $1}"; }
figure() { "$w/fsprobe" "${@:2}" | awk -v name="$1" '$1 == name {print $2}'; } # NAME ARGUMENT...
settle() { # waits up to a minute until the first peer has cleaned up
  local before
  for _ in $(seq 60); do
    before=$(nanoseconds 1); sleep 1
    [ $(($(nanoseconds 1) - before)) -gt 100000000 ] || break
  done
}
row() { local format=$1; shift; awk "BEGIN {printf \"$format\\n\", $(IFS=,; echo "$*")}"; }

by_peers() { # PEERS
  local n=$1 span=20 sent first last
  start "$n"
  ctl wait healthy --timeout 2m >/dev/null
  mkdir "$w/run/1/mnt/shared"
  sleep 15
  sent=$(packets) first=$(nanoseconds 1) last=$(nanoseconds "$n")
  sleep "$span"
  sent=$(($(packets) - sent)) first=$(($(nanoseconds 1) - first)) last=$(($(nanoseconds "$n") - last))
  row '%5d %10.0f %10.0f %12.2f %12.2f %10.1f' "$n" "$sent / $span" "$sent / $span / $n" "$first / $span / 1e7" \
    "$last / $span / 1e7" "$(figure create_shared turns 300 4096 "$w"/run/{1,2,3}/mnt/shared)"
  stop
  rm -rf "$w/run"
}

by_files() { # FILES: adds files until there are so many
  local created stat began listed du memory disk restart join
  created=$(figure fill fill "$w/run/1/mnt/$1" $(($1 - made)) 100)
  made=$1
  settle
  memory=$(awk '/^RssAnon/ {print $2}' "/proc/$(cat "$w/run/2/data/serve.lock")/status")
  began=$EPOCHREALTIME; stat=$(find "$w/run/2/mnt/$1"/d00[0-4]? -type f -size +0 | wc -l); listed=$(since "$began")
  began=$EPOCHREALTIME; ctl du "$w/run/1/mnt" >/dev/null; du=$(since "$began")
  stop
  disk=$(du -s -B1 "$w/run/2/data" | cut -f1)
  began=$EPOCHREALTIME; start 3; restart=$(since "$began")
  ctl token create --json | jq -r .token > "$w/token"
  began=$EPOCHREALTIME
  "$bin/dfsd" join - --data "$w/new/data" --mount "$w/new/mnt" --name "new-$1" --no-store --listen 127.0.0.1:0 \
    --http off --plane off <"$w/token" >>"$w/log" 2>&1 &
  joined=$!
  await "$joined" "$w/new"
  [ -s "$w/new/mnt/$1/d0000/f000" ]
  join=$(since "$began")
  ctl peer remove "new-$1" --yes >/dev/null
  wait "$joined" || true
  joined=
  rm -rf "$w/new"
  row '%9d %10.0f %10.0f %8.1f %10.0f %10.0f %10.1f %8.1f' "$1" "$created" "$stat / $listed" "$du" "$memory / 1024" \
    "$disk / 1048576" "$restart" "$join"
}

mkdir -p "$w"
(cd "$here" && CGO_ENABLED=0 go build -o "$w/" ./fsprobe)
if [ "$peers" != none ]; then
  printf '%5s %10s %10s %12s %12s %10s\n' peers packets/s "of a peer" "first, % CPU" "last, % CPU" "create, ms"
  for n in $peers; do by_peers "$n"; done
fi
if [ "$files" != none ]; then
  printf '%9s %10s %10s %8s %10s %10s %10s %8s\n' files creates/s stats/s "du, s" "heap, MiB" "disk, MiB" \
    "restart, s" "join, s"
  made=0
  start 3
  for n in $files; do by_files "$n"; done
fi
