#!/usr/bin/env bash
# webdav.sh: compares `dfsctl serve webdav` with `rclone serve webdav` on the same mount of three peers, both with TLS
# and a password. The client is curl with HTTP/1.1. The servers take turns, and the medians are compared. Lists the
# floors that are missed.
#
#   [ROUNDS=5] [MIB=256] [FILES=200] webdav.sh BIN DIR
#
# Only dfsctl answers an upload when it is on disk. So rclone's uploads appear twice: as answered, and followed by the
# fsync of the files. Needs curl, jq, rclone and /dev/fuse. Works in DIR/webdav.$$, and removes that at the end.
set -euo pipefail
[ $# -eq 2 ] || { sed -n 2,9p "$0" >&2; exit 2; }
command -v rclone >/dev/null || { echo "webdav: not measured; apt-get install rclone"; exit; }
bin=$1 w=$2/webdav.$$ rounds=${ROUNDS:-5} mib=${MIB:-256} files=${FILES:-200}
dev= servers=()
declare -A url
finish() {
  for pid in "${servers[@]}" $dev; do { kill -TERM "$pid" && wait "$pid"; } 2>/dev/null || true; done
  for m in "$w"/run/*/mnt; do umount -l "$m" 2>/dev/null || true; done
  rm -rf "$w"
}
trap finish EXIT
await() { # TEXT FILE
  for _ in $(seq 600); do ! grep -qF "$1" "$2" || return 0; sleep 0.1; done
  cat "$w"/*.log >&2
  exit 1
}
ask() { curl -sS --fail-early -f --http1.1 --noproxy '*' --cacert "$w/state/certificate.crt" -K "$w/login" "$@"; }
timed() { # FILE AMOUNT COMMAND...: adds the amount per second to FILE
  local began=$EPOCHREALTIME
  "${@:3}" >/dev/null
  awk -v n="$2" -v a="$began" -v b="$EPOCHREALTIME" 'BEGIN {print n / (b - a)}' >> "$w/rates/$1"
}
upload() { # SERVER NAME FILES [sync]
  ask -T "$w/in/$3" "${url[$1]}$2/"
  [ -z "${4:-}" ] || sync "$mnt/$1/$2"/* "$mnt/$1/$2"
}
measure() { # SERVER ROUND
  local kind name amount sources
  for kind in "large $mib large" "photo $((files / 5)) photo[1-$((files / 5))]" "small $files small[1-$files]"; do
    read -r name amount sources <<<"$kind"
    ask -X MKCOL "${url[$1]}$name$2/" "${url[$1]}synced-$name$2/" >/dev/null
    timed "$1.put-$name" "$amount" upload "$1" "$name$2" "$sources"
    sync "$mnt/$1/$name$2"/* # or it would slow the next figure
    [ "$1" = dfsctl ] || timed "synced.put-$name" "$amount" upload "$1" "synced-$name$2" "$sources" sync
    for f in "$mnt/$1/$name$2"/*; do dd if="$f" iflag=nocache count=0 status=none; done
    timed "$1.get-$name" "$amount" ask "${url[$1]}$name$2/$sources"
  done
  cmp "$w/in/large" "$mnt/$1/large$2/large"
  timed "$1.list" $((10 * files)) ask -X PROPFIND -H 'Depth: 1' "${url[$1]}small$2/?[1-10]"
  ask -X DELETE "${url[$1]}"{,synced-}{large,photo,small}"$2/" >/dev/null
}
median() { [ -e "$1" ] && sort -g "$1" | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}' || echo 0; }

mkdir -p "$w"/{in,rates}
head -c "${mib}M" /dev/urandom > "$w/in/large"
for i in $(seq "$files"); do head -c 4K /dev/urandom > "$w/in/small$i"; done
for i in $(seq $((files / 5))); do head -c 3M /dev/urandom > "$w/in/photo$i"; done
"$bin/dfsd" dev --peers 3 --dir "$w/run" >"$w/dev.log" 2>&1 &
dev=$! mnt=$w/run/1/mnt
await " $w/run/3/mnt " /proc/mounts
"$bin/dfsctl" wait healthy --data "$w/run/1/data" --timeout 60s >/dev/null
mkdir "$mnt"/{dfsctl,rclone}
: >"$w/dfsctl.log" >"$w/rclone.log"
"$bin/dfsctl" serve webdav "$mnt/dfsctl" --listen 127.0.0.1:0 --state "$w/state" --json >"$w/dfsctl.log" &
servers+=($!)
await https:// "$w/dfsctl.log"
echo "user = bench:$(cat "$w/state/password")" > "$w/login"
RCLONE_USER=bench RCLONE_PASS=$(cat "$w/state/password") rclone serve webdav "$mnt/rclone" --config /dev/null \
  --addr 127.0.0.1:0 --cert "$w/state/certificate.crt" --key "$w/state/private.pem" 2>"$w/rclone.log" &
servers+=($!)
await https:// "$w/rclone.log"
for server in dfsctl rclone; do url[$server]=$(grep -om1 'https://[0-9.:]*/' "$w/$server.log"); done

order="dfsctl rclone"
for round in $(seq "$rounds"); do
  for server in $order; do measure "$server" "$round"; done
  order="${order#* } ${order% *}"
done

missed=
printf '%-32s %9s %9s %6s %18s %6s\n' WebDAV dfsctl rclone ratio "rclone and fsync" ratio
for row in "put-large upload, MiB/s" "get-large download, MiB/s" "put-photo upload of 3 MiB, files/s" \
  "get-photo download of 3 MiB, files/s" "put-small upload of 4 KiB, files/s" "get-small download of 4 KiB, files/s" \
  "list listing, names/s"; do
  for server in dfsctl rclone synced; do median "$w/rates/$server.${row%% *}"; done | xargs |
    awk -v name="${row#* }" '{
      printf "%-32s %9.0f %9.0f %6.2f %18s %6s  at least 1\n", name, $1, $2, $1 / $2,
        $3 ? sprintf("%.0f", $3) : "-", $3 ? sprintf("%.2f", $1 / $3) : "-"
      exit $1 < $2}' || missed="$missed ${row#* };"
done
[ -z "$missed" ] && echo "No floor of WebDAV is missed." || echo "Missed floors of WebDAV:$missed"
