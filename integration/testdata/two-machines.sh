# Sourced: sets up a desktop and a laptop with their own accounts. The array runner has the UID that runs each peer.
# shellcheck shell=bash disable=SC2154
set -eEu
trap 'echo "line $LINENO failed"' ERR
export PATH=$PWD:$PATH HOME=/nonexistent DFS_NO_BEACON=true DFS_HTTP=off DFS_PLANE=off
mknod -m 666 fuse c 10 229
mount --bind fuse /dev/fuse
declare -A space peer

account() { # MACHINE NAME NUMBER
  echo "$2:x:$3:$3::/nonexistent:/bin/sh" >>"$1/passwd"
  echo "$2:x:$3:" >>"$1/group"
}
as() { # MACHINE NUMBER COMMAND...
  nsenter -t "${space[$1]}" -m env -C "$PWD/$1" DFS_DATA="$PWD/$1/data" \
    setpriv --reuid "$2" --regid "$2" --clear-groups "${@:3}"
}
on() { as "$1" "${runner[$1]}" "${@:2}"; }
start() { # MACHINE LAST-WORDS ARGUMENT...
  : >"$1/out"
  on "$1" dfsd "${@:3}" >>"$1/out" 2>>"$1/log" &
  peer[$1]=$!
  until grep -q -e "$2" "$1/out"; do kill -0 $!; sleep 0.05; done
}
stop() { on "$1" dfsd stop >/dev/null; wait "${peer[$1]}"; }
fails() { if "$@"; then return 1; fi; }

for m in desktop laptop; do
  install -d -o "${runner[$m]}" $m $m/dfs
  account $m root 0
  unshare -m sh -ec "mount --bind $m/passwd /etc/passwd; mount --bind $m/group /etc/group; : >$m/on; exec sleep 1000" &
  space[$m]=$!
  until [ -e $m/on ]; do kill -0 $!; sleep 0.05; done
done
