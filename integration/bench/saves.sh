#!/usr/bin/env bash
# saves.sh: compares the speed of saves that truncate a file with that of another version. Each has two peers on
# loopback, and the second peer saves. They take turns, and the table has the medians.
#
#   [ROUNDS=5] [CAP=2] [PACES="paused once loop"] [FOLDERS="old new"] [SIZES=BYTES...] [FSPROBE=PROGRAM] \
#     saves.sh BIN DIR BASE
#
# BIN and BASE are directories with programs. Works in DIR/saves.$$ and removes that at the end.
set -euo pipefail
if [ $# -ne 3 ] || [ -z "$3" ]; then
  sed -n 2,8p "$0" >&2
  exit 2
fi
here=$(cd "$(dirname "$0")" && pwd)
w=$2/saves.$$
probe=${FSPROBE:-$w/fsprobe}
declare -A clusters=()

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
  clusters[$1]=$!
  for _ in $(seq 300); do
    ! mountpoint -q "$w/$1/2/mnt" || break
    sleep 0.2
  done
  "$2/dfsctl" wait healthy --data "$w/$1/2/data" --timeout 60s >/dev/null
}

measure() { # KIND PACE FOLDER SIZE ROUND: a folder is new only on the peer that has made it
  local maker=1 name=$2.$3.$4.$5
  [ "$3" = old ] || maker=2
  mkdir "$w/$1/$maker/mnt/$name"
  PIDS=${clusters[$1]} "$probe" saves "$w/$1/2/mnt/$name" "$2" "$4" "${CAP:-2}" >>"$w/$1.figures"
}

median() { # KIND FIGURE
  awk -v name="$2" '$1 == name {print $2}' "$w/$1.figures" | sort -n |
    awk '{v[NR] = $1} END {print NR ? v[int((NR + 1) / 2)] : "-"}'
}

row() { printf '%-7s %-7s %8s %14s %14s %6s %13s %13s\n' "$@"; }

compare() { # PACE FOLDER SIZE
  local base now ratio
  rm -f "$w"/*.figures
  for round in $(seq "${ROUNDS:-5}"); do
    for kind in $order; do
      measure "$kind" "$@" "$round"
    done
    order="${order#* } ${order% *}"
  done
  base=$(median base save)
  now=$(median now save)
  ratio=$(echo "$now $base" | awk '{printf "%.2f", $1 / $2}')
  row "$@" "$base" "$now" "$ratio" "$(median base save_cpu)" "$(median now save_cpu)"
}

mkdir -p "$w"
[ -x "$probe" ] || (cd "$here" && CGO_ENABLED=0 go build -o "$probe" ./fsprobe)
start base "$3"
start now "$1"
order="base now"
row pace folder bytes "base, saves/s" "now, saves/s" ratio "base, CPU us" "now, CPU us"
for size in ${SIZES:-100 100000 3000000}; do
  for pace in ${PACES:-paused once loop}; do
    for folder in ${FOLDERS:-old new}; do
      compare "$pace" "$folder" "$size"
    done
  done
done
