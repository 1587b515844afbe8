#!/usr/bin/env bash
# inputs.sh: measures the processor time for each input of `dfsctl run --each` and of GNU parallel, with and without
# -n 50, and what `dfsctl task wait --batch` adds to a batch. The command is true. dfs's time includes all processes of
# all peers, their tasks, and dfsctl. It uses the programs of `make build`, or those in BIN.
#
#   [PEERS=3 INPUTS=1000 BATCH=10000 BIN=DIR] inputs.sh      0 for INPUTS or BATCH leaves out those rows
set -euo pipefail
bin=${BIN:-$(cd "$(dirname "$0")/../.." && pwd)/bin}
peers=${PEERS:-3} inputs=${INPUTS:-1000} batch=${BATCH:-10000}
command -v parallel >/dev/null || { echo "GNU parallel is missing: apt install parallel" >&2; exit 1; }

work=$(mktemp -d)
dev=
trap '[ -z "$dev" ] || { kill "$dev" && wait "$dev"; } || true; rm -rf --one-file-system "$work"' EXIT
cd "$work"
export PARALLEL_HOME=$work
touch will-cite
DFS_NO_BEACON=true "$bin/dfsd" dev --peers "$peers" --dir "$work/run" >log 2>&1 &
dev=$!
until "$bin/dfsctl" task list --data "$work/run/$peers/data" >/dev/null 2>&1; do
  kill -0 "$dev" || { cat log >&2; exit 1; }
  sleep 0.2
done
dfsctl() { "$bin/dfsctl" --data "$work/run/1/data" "$@"; }
dfsctl wait healthy --timeout 60s >/dev/null

# ticks PID prints the processor time of a process and of each descendant, with that of their ended children.
ticks() {
  local child children
  sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | awk '{print $12 + $13 + $14 + $15}' || true
  children=$(cat /proc/"$1"/task/*/children 2>/dev/null || true)
  for child in $children; do ticks "$child"; done
}
peers_ms() { ticks "$dev" | awk -v hz="$(getconf CLK_TCK)" '{s += $1} END {printf "%.0f", 1000 * s / hz}'; }

# measure LABEL N COMMAND... gives N inputs to the command, and prints the processor time for each.
measure() {
  local label=$1 n=$2 before after user system TIMEFORMAT='%U %S' LC_ALL=C
  shift 2
  seq "$n" >list
  before=$(peers_ms)
  { time "$@" <list >out 2>&1; } 2>spent || { cat out >&2; exit 1; }
  after=$(peers_ms)
  [ "$1" != parallel ] || after=$before
  read -r user system <spent
  awk "BEGIN {printf \"%-48s %6d inputs %7.2f ms each\n\", \"$label\", $n, \
    (1000 * ($user + $system) + $after - $before) / $n}"
}

# The last task starts last, and waiting for one task costs nearly nothing.
unwatched() { dfsctl task wait "$(dfsctl run --each --detach -- true | tail -n 1)"; }
watched() { dfsctl task wait --batch "$(dfsctl run --each --detach -- true | tail -n 1)"; }

seq 20 | dfsctl run --each -- true 2>/dev/null # starts the sandboxes' helpers
if [ "$inputs" -gt 0 ]; then
  measure "dfsctl run --each" "$inputs" dfsctl run --each -- true
  measure "dfsctl run --each -n 50" $((10 * inputs)) dfsctl run --each -n 50 -- true
  measure "parallel" "$inputs" parallel true
  measure "parallel -n 50" $((10 * inputs)) parallel -n 50 true
fi
if [ "$batch" -gt 0 ]; then
  measure "dfsctl run --each --detach" "$batch" unwatched
  measure "the same with dfsctl task wait --batch" "$batch" watched
fi
