#!/bin/bash
# Ann's own peer follows a server that root runs. It runs in private namespaces, in the directory of the programs.
set -eux
export PATH=$PWD:$PATH HOME=/nonexistent DFS_NO_BEACON=true DFS_HTTP=off DFS_PLANE=off DFS_LISTEN=127.0.0.1:0
mknod -m 666 fuse c 10 229
mount --bind fuse /dev/fuse
install -m 111 "$(command -v inotifywait)" hidden-watcher # /proc hides a program that its user may not read
install -d -o 1000 home
cd home

ann() { setpriv --reuid 1000 --regid 1000 --clear-groups env "$@"; } # setpriv itself may read all programs
await() { # LOG TEXT
  local -
  set +x
  until grep -qs -e "$2" "$1.log"; do sleep 0.05; done
}

dfsd up --name server --data server --mount there >server.log 2>&1 &
await server 'dfsd join'
ann dfsd join "$(awk '$2 == "join" {print $3}' server.log)" --name laptop --data laptop --mount here >laptop.log 2>&1 &
ann dfsctl --data laptop wait ready --timeout 1m
ann dfsd config set inotify watched --data laptop
install -d -o 1000 there/ann there/hidden
install -d -o 1001 there/bob
ann inotifywait -m here/ann here/bob >events.log 2>&1 &
ann hidden-watcher -m here/hidden >hidden.log 2>&1 &
await events established
await hidden established

ann mkdir there/hidden/early
ann sh -c 'echo text >there/ann/letter'
await events 'CREATE letter'
await events 'CLOSE_WRITE,CLOSE letter'
ann mv there/ann/letter there/ann/sent
await events 'MOVED_TO sent'
ann rm there/ann/sent
await events 'DELETE sent'
echo text >there/bob/note
await events 'ATTRIB note'
if grep early hidden.log; then exit 1; fi

ann dfsd config set inotify all --data laptop
await hidden ATTRIB
ann mkdir there/hidden/late
await hidden 'CREATE,ISDIR late'
