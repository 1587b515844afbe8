#!/bin/sh
# container.sh PROGRAMS COMMAND...: runs a peer as a container engine would, and gives its drive to other containers.
#
# It runs in namespaces of its own, as the host. The current directory has the image in root/. COMMAND is for
# env(1), and enters that root. Each line of output is an observation.
set -eu
programs=$1
shift
ip link set lo up
mkdir data srv view root/dev root/proc root/srv
mount --bind srv srv
mount --make-shared srv

# start runs the image, with the data and the parent of the mount point as volumes. Engines supply /dev and /proc.
start() {
  unshare --mount --propagation unchanged --pid --fork --kill-child sh -ec '
    mount --bind root root
    mount -t proc proc root/proc
    mount -t tmpfs none root/dev
    mknod -m 666 root/dev/null c 1 3
    mknod -m 666 root/dev/fuse c 10 229
    mount --bind data root/var/lib/dfs
    mount --rbind srv root/srv
    exec env -i "$@"' sh "$@" >>log 2>&1 &
  container=$!
  ready
}

ready() { "$programs/dfsctl" wait ready --data data --timeout 2m >/dev/null; }

# give SOURCE PROPAGATION starts a container that has SOURCE as a volume, and nothing else of the drive.
give() {
  name=$(basename "$1")-$2
  mkfifo "$name.started"
  unshare --mount --propagation slave sh -ec '
    mount --rbind "$1" view
    mount "--make-$2" view
    umount -l srv
    echo $$ >"$3.started"
    exec sleep infinity' sh "$1" "$2" "$name" &
  cat "$name.started" >"$name.pid"
}

# readers prints the containers that can read the file.
readers() {
  printf %s: "$1"
  for name in srv-rslave srv-rprivate drive-rslave drive-rprivate; do
    file=$PWD/view/drive/file
    case $name in drive-*) file=$PWD/view/file ;; esac
    if [ "$(nsenter --mount --target "$(cat $name.pid)" cat "$file" 2>/dev/null)" = kept ]; then
      printf ' %s' $name
    fi
  done
  echo
}

start "$@"
echo kept >srv/drive/file
sync srv/drive/file
for source in srv srv/drive; do
  give $source rslave
  give $source rprivate
done
readers "at first"

up=$(cut -d' ' -f1 /proc/$container/task/$container/children)
daemon=$(cat data/serve.lock)
nsenter --pid --target "$up" sh -c "kill -KILL $daemon"
while [ "$(cat data/serve.lock)" = "$daemon" ]; do sleep 0.05; done
ready
readers "after a crash"

"$programs/dfsd" config set zone attic --data data | grep reloaded >&2
readers "after a new setting"

"$programs/dfsd" stop --data data >/dev/null
wait $container
echo "stopped: $(grep -c " $PWD/srv/drive " /proc/mounts || true) mounts"
start "$@"
readers "after a stop"

kill -KILL "$(cut -d' ' -f1 /proc/$container/task/$container/children)"
wait $container 2>/dev/null || true
start "$@"
readers "after the container was killed"
