#!/usr/bin/env bash
# moosefs.sh: runs MooseFS for a comparison: a master, three chunk servers and two copies of each file, on this machine,
# in a network namespace of its own. Needs Debian's packages moosefs-master, moosefs-chunkserver and moosefs-client.
#
#   moosefs.sh up DIR      starts it and mounts it at DIR/mnt
#   moosefs.sh other DIR   mounts it again at DIR/other, as another machine would
#   moosefs.sh pids DIR    prints the ids of its processes
#   moosefs.sh down DIR    ends it; its data stays
set -eu
[ $# -eq 2 ] || { sed -n 2,8p "$0" >&2; exit 2; }
dir=$2 ip=10.9.1.1
inside() { nsenter --net="/proc/$(cat "$dir/space")/ns/net" "$@"; }
pids() { cat "$dir"/master/.mfsmaster.lock "$dir"/[123]/.mfschunkserver.lock "$dir/clients"; }
mount_at() { # PATH; mfsmount renames its process, so it is known only by this id
  mkdir -p "$1"
  nsenter --net="/proc/$(cat "$dir/space")/ns/net" mfsmount -f "$1" -H $ip >>"$dir/log" 2>&1 &
  echo $! >> "$dir/clients"
  for _ in $(seq 50); do
    ! mountpoint -q "$1" || return 0
    sleep 0.2
  done
  echo "bench: MooseFS was not mounted at $1: $(tail -n 1 "$dir/log")" >&2
  exit 1
}

case $1 in
up)
  for tool in mfsmaster mfschunkserver mfsmount mfssetgoal; do
    command -v $tool >/dev/null || { echo "bench: $tool is missing: apt install moosefs-{master,chunkserver,client}" >&2; exit 1; }
  done
  mkdir -p "$dir/master"
  unshare --net sleep infinity >/dev/null 2>&1 & # the namespace lives as long as this process
  echo $! > "$dir/space"
  until [ "$(readlink "/proc/$!/ns/net")" != "$(readlink /proc/self/ns/net)" ]; do sleep 0.05; done
  inside ip link set lo up
  inside ip addr add $ip/32 dev lo
  printf 'MFSM NEW' > "$dir/master/metadata.mfs"
  echo '* / rw,alldirs,admin,maproot=0:0' > "$dir/exports.cfg"
  : > "$dir/topology.cfg"
  printf '%s\n' WORKING_USER=root WORKING_GROUP=root "DATA_PATH=$dir/master" "EXPORTS_FILENAME=$dir/exports.cfg" \
    "TOPOLOGY_FILENAME=$dir/topology.cfg" "MATOML_LISTEN_HOST=$ip" "MATOCS_LISTEN_HOST=$ip" "MATOCL_LISTEN_HOST=$ip" > "$dir/master.cfg"
  inside mfsmaster -c "$dir/master.cfg" start >"$dir/log" 2>&1
  for i in 1 2 3; do
    mkdir -p "$dir/$i" "$dir/disk$i"
    echo "$dir/disk$i" > "$dir/disk$i.cfg"
    printf '%s\n' WORKING_USER=root WORKING_GROUP=root "DATA_PATH=$dir/$i" "HDD_CONF_FILENAME=$dir/disk$i.cfg" \
      "MASTER_HOST=$ip" "CSSERV_LISTEN_HOST=$ip" "CSSERV_LISTEN_PORT=942$((i + 1))" > "$dir/chunks$i.cfg"
    inside mfschunkserver -c "$dir/chunks$i.cfg" start >>"$dir/log" 2>&1
  done
  mount_at "$dir/mnt"
  inside mfssetgoal -r 2 "$dir/mnt" >>"$dir/log" 2>&1
  for _ in $(seq 50); do # until the master knows its chunk servers
    ! cp "$0" "$dir/mnt/probe" 2>/dev/null || ! sync -f "$dir/mnt/probe" || break
    sleep 0.2
  done
  rm "$dir/mnt/probe";;
other) mount_at "$dir/other";;
pids) pids;;
down)
  umount -l "$dir/mnt" "$dir/other" 2>/dev/null || true
  for i in 1 2 3; do inside mfschunkserver -c "$dir/chunks$i.cfg" stop >>"$dir/log" 2>&1 & done
  wait
  inside mfsmaster -c "$dir/master.cfg" stop >>"$dir/log" 2>&1 || true
  kill $(cat "$dir/clients") 2>/dev/null || true
  kill "$(cat "$dir/space")" 2>/dev/null || true;;
*) sed -n 2,8p "$0" >&2; exit 2;;
esac
