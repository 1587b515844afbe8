#!/usr/bin/env bash
# rates.sh: measures how many functions a second three peers run with python3, and how many as Starlark. It takes less
# than a minute, and uses the programs of `make build`.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
dev=
trap '[ -z "$dev" ] || { kill "$dev" && wait "$dev"; } || true; rm -rf --one-file-system "$work"' EXIT
(cd "$top" && CGO_ENABLED=0 go build -trimpath -o "$work/" ./integration/bench/taskprobe)
DFS_NO_BEACON=true "$top/bin/dfsd" dev --peers 3 --dir "$work/run" >"$work/log" 2>&1 &
dev=$!
until "$top/bin/dfsctl" task list --data "$work/run/3/data" >/dev/null 2>&1; do
  kill -0 "$dev" || { cat "$work/log" >&2; exit 1; }
  sleep 0.2
done
"$top/bin/dfsctl" wait healthy --data "$work/run/1/data" --timeout 60s >/dev/null
"$work/taskprobe" -rates "$work/run/1/data"
