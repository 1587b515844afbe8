#!/usr/bin/env bash
# user.sh: compares cold sequential reads of 32 KiB on root's mount and on an ordinary user's. Only root can raise the
# kernel's read-ahead above 128 KiB. Each runs a cluster of three peers. They take turns, and the medians are compared.
# The file is read on the peer that wrote it, and on another. Lists the floors that are missed.
#
#   [ROUNDS=7] [MIB=256] user.sh BIN DIR
#
# Needs root, curl, go, jq, fusermount3 and /dev/fuse. Works in DIR/user.$$, which the user nobody must be able to reach,
# and removes that at the end.
set -euo pipefail
[ $# -eq 2 ] || { sed -n 2,9p "$0" >&2; exit 2; }
[ -n "${OWN_MOUNTS:-}" ] || OWN_MOUNTS=1 exec unshare --mount --propagation private "$0" "$@"
here=$(cd "$(dirname "$0")" && pwd)
w=$2/user.$$ rounds=${ROUNDS:-7} mib=${MIB:-256}
declare -A dev uid=([root]=0 [user]=65534)
finish() {
  for pid in "${dev[@]}"; do { kill -INT "$pid" && wait "$pid"; } 2>/dev/null || true; done
  for m in "$w"/*/*/mnt; do umount -l "$m" 2>/dev/null || true; done
  umount /dev/fuse 2>/dev/null || true
  rm -rf "$w"
}
trap finish EXIT
as() { setpriv --reuid "${uid[$1]}" --regid "${uid[$1]}" --clear-groups "${@:2}"; } # KIND COMMAND...
start() { # KIND
  install -d -o "${uid[$1]}" "$w/$1"
  HOME=$w/$1 setpriv --reuid "${uid[$1]}" --regid "${uid[$1]}" --clear-groups \
    "$w/dfsd" dev --peers 3 --dir "$w/$1" >"$w/$1.log" 2>&1 &
  dev[$1]=$!
  for _ in $(seq 600); do
    ! grep -qF " $w/$1/3/mnt " /proc/mounts || break
    kill -0 "${dev[$1]}" 2>/dev/null || break
    sleep 0.2
  done
  as "$1" "$w/dfsctl" wait healthy --data "$w/$1/1/data" --timeout 60s >/dev/null || { cat "$w/$1.log" >&2; exit 1; }
}
ticks() { # KIND: the processor time of its daemons
  for lock in "$w/$1"/*/data/serve.lock; do cat "/proc/$(cat "$lock")/stat"; done |
    awk '{sub(/^.*\) /, ""); s += $12 + $13} END {print s}'
}
requests() { # KIND PEER: the READ requests that its mount has got
  local page; page=$(as "$1" "$w/dfsctl" status --json --data "$w/$1/$2/data" | jq -r .self.http)
  curl -sf --noproxy '*' "http://$page/metrics" |
    awk '/^dfs_mount_request_seconds_count.*"read"/ {n = $2} END {print n + 0}'
}
measure() { # KIND PEER: adds the rate, the time of reader and daemons, and the requests to the file KIND.PEER
  local file=$w/$1/$2/mnt/large before asked TIMEFORMAT='%U %S'
  as "$1" dd if="$file" iflag=nocache count=0 status=none
  find "$w/$1"/*/data/blocks -type f -size +1M -exec dd if={} iflag=nocache count=0 status=none \;
  before=$(ticks "$1") asked=$(requests "$1" "$2")
  { time as "$1" "$w/fsprobe" seqread "$file" 32768 > "$w/rate" 2>&3; } 3>&2 2> "$w/time"
  echo "$(cat "$w/rate" "$w/time") $(($(ticks "$1") - before)) $(($(requests "$1" "$2") - asked))" | xargs |
    awk -v hz="$(getconf CLK_TCK)" '{print $2, $4 + $5 + $6 / hz, $7}' >> "$w/$1.$2"
}
median() { cut -d' ' -f"$2" "$1" | sort -n | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}'; } # FILE COLUMN

install -d -m 755 "$w"
install -m 755 "$1"/{dfsd,dfsctl,dfsplane} "$w"
(cd "$here" && CGO_ENABLED=0 go build -o "$w/" ./fsprobe)
mknod -m 666 "$w/fuse" c 10 229 # as in distributions, but only in this mount namespace
mount --bind "$w/fuse" /dev/fuse
for kind in root user; do
  start $kind
  as $kind "$w/fsprobe" seqwrite "$w/$kind/1/mnt/large" "$mib" >/dev/null
done

order="root user"
for _ in $(seq "$rounds"); do
  for peer in 1 3; do
    for kind in $order; do measure "$kind" $peer; done
  done
  order="${order#* } ${order% *}"
done

missed=
printf '%-22s %11s %11s %6s %21s %24s\n' "a user's mount" "root MiB/s" "user MiB/s" ratio "processor time, ratio" \
  "requests of root; user"
for row in "1 the writer" "3 another peer"; do
  for column in 1 2 3; do for kind in root user; do median "$w/$kind.${row%% *}" $column; done; done | xargs |
    awk -v name="read on ${row#* }" '{
      printf "%-22s %11.0f %11.0f %6.2f %21.2f %24s  at least 0.8\n", name, $1, $2, $2 / $1, $4 / $3, $5 "; " $6
      exit $2 / $1 < 0.8}' || missed="$missed ${row#* };"
done
[ -z "$missed" ] && echo "No floor of a user's mount is missed." || echo "Missed floors of a user's mount:$missed"
