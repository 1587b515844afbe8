#!/bin/sh
# Installed by dfs, for NetworkManager-dispatcher(8).
#
# Before a suspension, NetworkManager ends the network while the peers of dfs still save files and hand their vote
# over. Each peer holds a lock of logind until it is ready. This script keeps the network up until then, for about
# five seconds at most.

logind() {
  busctl --timeout=2 "$1" org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager "$2"
}

for _ in $(seq 50); do
  [ "$(logind get-property PreparingForSleep)" = 'b true' ] || break
  logind call ListInhibitors | grep -q '"sleep" "dfs" ' || break
  sleep 0.1
done
