#!/usr/bin/env bash
# verbose.sh: compares the speed of `cp -rv` and `rm -rv` with that of another version, while both append to an existing
# log on the drive. Each version has three peers on loopback. They take turns, and the table has the medians.
#
#   [ROUNDS=5] [DIRS=100] [FILES=50] verbose.sh BIN DIR BASE
#
# BIN and BASE are directories with programs. The tree has DIRS directories of FILES files. Works in DIR/verbose.$$ and
# removes that at the end. Exits with code 1 if a rate is below 0.8 of the base's.
set -euo pipefail
if [ $# -ne 3 ]; then
  sed -n 2,8p "$0" >&2
  exit 2
fi
w=$2/verbose.$$
dirs=${DIRS:-100}
files=${FILES:-50}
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
  "$2/dfsd" dev --peers 3 --dir "$w/$1" >"$w/$1.log" 2>&1 &
  clusters+=($!)
  for _ in $(seq 300); do
    ! mountpoint -q "$w/$1/3/mnt" || break
    sleep 0.2
  done
  "$2/dfsctl" wait healthy --data "$w/$1/1/data" --timeout 60s >/dev/null
  echo begin >"$w/$1/2/mnt/log" # another peer creates it, so that it is not delegated to the writer
}

timed() { # KIND FIGURE COMMAND...: stdbuf makes the command write each line at once, which is the worst case
  sleep 2                          # the last command's flushes end
  local began=$EPOCHREALTIME
  stdbuf -oL "${@:3}" >>"$w/$1/1/mnt/log"
  echo "$EPOCHREALTIME $began" | tr , . | awk -v n=$((dirs * files)) '{print int(n / ($1 - $2))}' >>"$w/$1.$2"
}

measure() { # KIND ROUND
  local tree=$w/$1/1/mnt/tree$2
  timed "$1" copy cp -rv "$w/source" "$tree"
  timed "$1" remove-new rm -rv "$tree"

  cp -r "$w/source" "$w/$1/2/mnt/tree$2"
  find "$w/$1/3/mnt/tree$2" -ls >/dev/null # ends the delegations
  timed "$1" remove-old rm -rv "$tree"
}

median() { sort -n "$w/$1" | awk '{v[NR] = $1} END {print v[int((NR + 1) / 2)]}'; }

row() { printf '%-12s %14s %14s %6s\n' "$@"; }

for dir in $(seq "$dirs"); do
  mkdir -p "$w/source/$dir"
  head -c $((files * 4096)) /dev/urandom | split -b 4096 -a 4 - "$w/source/$dir/"
done
start base "$3"
start now "$1"
order="base now"
for round in $(seq "${ROUNDS:-5}"); do
  for kind in $order; do
    measure "$kind" "$round"
  done
  order="${order#* } ${order% *}"
done

missed=
row command "base, files/s" "now, files/s" ratio
for figure in copy remove-new remove-old; do
  base=$(median "base.$figure")
  now=$(median "now.$figure")
  row "$figure" "$base" "$now" "$(echo "$now $base" | awk '{printf "%.2f", $1 / $2}')"
  [ $((now * 10)) -ge $((base * 8)) ] || missed=yes
done
[ -z "$missed" ]
