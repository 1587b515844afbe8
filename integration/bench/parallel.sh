#!/usr/bin/env bash
# parallel.sh: measures GNU parallel with the command that taskprobe gives to dfs, and prints both side by side.
#
#   parallel.sh FIGURES    the JSON lines of a dfs that was measured in the same run
set -eu
[ $# -eq 1 ] || { sed -n 2,4p "$0" >&2; exit 2; }
figure() { jq -rs --arg name "$1" '[.[] | select(.label == "dfs" and .name == $name) | .value] | last // "-"' "$figures"; }
figures=$1 latency=- rate=- cpu=- jobs=500
if command -v parallel >/dev/null; then
  export PARALLEL_HOME=$(mktemp -d)
  trap 'rm -rf "$PARALLEL_HOME"' EXIT
  touch "$PARALLEL_HOME/will-cite"
  latency=$(for _ in $(seq 11); do
    t=$(date +%s%N); parallel true ::: 1; echo $(($(date +%s%N) - t))
  done | sort -n | awk 'NR == 6 {printf "%.1f", $1 / 1e6}')
  TIMEFORMAT='%R %U %S'
  read -r real user system < <({ time seq $jobs | parallel -j "$(nproc)" true >/dev/null; } 2>&1)
  rate=$(awk "BEGIN {printf \"%.0f\", $jobs / $real}") cpu=$(awk "BEGIN {printf \"%.2f\", 1000 * ($user + $system) / $jobs}")
else
  echo "GNU parallel is missing (apt install parallel): its column is empty."
fi
{
  echo "task|unit|dfs, 3 peers|GNU parallel"
  echo "one command, until its end is known|ms|$(figure task_command_p50)|$latency"
  echo "one function, until its result is known|ms|$(figure task_starlark_p50)|-"
  echo "many commands|a second|$(figure task_command_rate)|$rate"
  echo "many functions with python3|a second|$(figure task_python3_rate)|-"
  echo "many functions as Starlark|a second|$(figure task_rate)|-"
  echo "processor time of a command|ms|$(figure task_command_cpu)|$cpu"
  echo "processor time of a function|ms|$(figure task_cpu)|-"
} | column -t -s '|'
