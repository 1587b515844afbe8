#!/usr/bin/env bash
# saves.sh: compares the speed of saves that truncate a file with that of another version. Each has two peers on
# loopback, and the second peer saves. They take turns, and the table has the medians.
#
#   [ROUNDS=5] [CAP=2] [FSPROBE=PROGRAM] saves.sh BIN DIR BASE
#
# BIN and BASE are directories with programs. Works in DIR/saves.$$ and removes that at the end.
set -euo pipefail
if [ $# -ne 3 ] || [ -z "$3" ]; then
  sed -n 2,7p "$0" >&2
  exit 2
fi
here=$(cd "$(dirname "$0")" && pwd)
w=$2/saves.$$
probe=${FSPROBE:-$w/fsprobe}
sizes="100 100000 3000000"
clusters=()

finish() {
  for pid in "${clusters[@]}"; do
    kill -INT "$pid" || true
  done
  wait
  rm -rf --one-file-system "$w"
}
trap finish EXIT

start() { # KIND BIN
  "$2/dfsd" dev --peers 2 --dir "$w/$1" >"$w/$1.log" 2>&1 &
  clusters+=($!)
  for _ in $(seq 300); do
    ! mountpoint -q "$w/$1/2/mnt" || break
    sleep 0.2
  done
  "$2/dfsctl" wait healthy --data "$w/$1/2/data" --timeout 60s >/dev/null
}

measure() { # KIND FOLDER SIZE ROUND: a folder is new only on the peer that has made it
  local maker=1
  [ "$2" = old ] || maker=2
  mkdir "$w/$1/$maker/mnt/$2.$3.$4"
  "$probe" saves "$w/$1/2/mnt/$2.$3.$4" 20 "$3" "${CAP:-2}" | awk '$1 == "save" {print $2}' >>"$w/$1.$2.$3"
}

median() { sort -n "$1" | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}'; }

mkdir -p "$w"
[ -x "$probe" ] || (cd "$here" && CGO_ENABLED=0 go build -o "$probe" ./fsprobe)
start base "$3"
start now "$1"
order="base now"
printf '%-8s %10s %14s %14s %6s\n' folder bytes "base, saves/s" "now, saves/s" ratio
for size in $sizes; do
  for folder in old new; do
    for round in $(seq "${ROUNDS:-5}"); do
      for kind in $order; do
        measure "$kind" "$folder" "$size" "$round"
      done
      order="${order#* } ${order% *}"
    done
    echo "$folder $size $(median "$w/base.$folder.$size") $(median "$w/now.$folder.$size")" |
      awk '{printf "%-8s %10d %14.0f %14.0f %6.2f\n", $1, $2, $3, $4, $4 / $3}'
  done
done
