# Functions for machines that boot a clean root with systemd. Each has its own disk, network and control group.
# The caller is the first process of private mount, network and process namespaces, and sets two variables:
# root is the clean root, and disks is a directory for the changes to it.

cgroup=/mnt/cgroup/dfs-test-$(cat /proc/sys/kernel/random/uuid)

# wire creates the switch, 10.9.0.0/24.
wire() {
  mount -t tmpfs none /run
  mount -t tmpfs none /mnt
  mkdir /mnt/cgroup
  mount -t cgroup2 none /mnt/cgroup
  mkdir "$cgroup"
  ip link add switch type bridge
  ip link set switch up
}

# unwire turns all machines off, and removes their control groups, which do not end with a namespace.
unwire() {
  for up in /mnt/*.pid; do
    [ ! -e "$up" ] || cut_power "$(basename "$up" .pid)"
  done
  find "$cgroup" -depth -type d -delete
}

# space NAME creates a network namespace.
space() {
  ip netns add "$1"
  ip -n "$1" link set lo up
}

# plug NAME ADDRESS connects a machine to the switch.
plug() {
  space "$1"
  ip link add "to-$1" type veth peer name eth0 netns "$1"
  ip link set "to-$1" master switch up
  ip -n "$1" addr add "$2/24" dev eth0
  ip -n "$1" link set eth0 up
}

# plug_behind_nat NAME ADDRESS connects a machine through a router with that address. All of them have 192.168.7.2.
plug_behind_nat() {
  plug "$1-nat" "$2"
  space "$1"
  ip -n "$1-nat" link add home type veth peer name eth0 netns "$1"
  ip -n "$1-nat" addr add 192.168.7.1/24 dev home
  ip -n "$1-nat" link set home up
  ip netns exec "$1-nat" sysctl -qw net.ipv4.ip_forward=1
  ip netns exec "$1-nat" nft 'add table ip router
    add chain ip router out { type nat hook postrouting priority 100; }
    add rule ip router out oifname eth0 masquerade'
  ip -n "$1" addr add 192.168.7.2/24 dev eth0
  ip -n "$1" link set eth0 up
  ip -n "$1" route add default via 192.168.7.1
}

# boot NAME returns when systemd runs on the machine.
boot() {
  mkdir -p "$disks/$1/changes" "$disks/$1/work" "/mnt/$1" "$cgroup/$1"
  sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$cgroup/$1" nsenter --net="/run/netns/$1" \
    unshare --mount --pid --uts --ipc --cgroup --kill-child sh "$scripts/boot.sh" "$1" "$root" "$disks/$1" \
    </dev/null >>"$disks/$1/console" 2>&1 &
  echo $! >"/mnt/$1.pid"
  await "$1 boots" on "$1" test -S /run/dbus/system_bus_socket
}

# first NAME prints the id of the machine's first process.
first() {
  parent=$(cat "/mnt/$1.pid") && tr -d ' ' <"/proc/$parent/task/$parent/children" | grep .
}

# on NAME COMMAND... runs a command as root of a machine.
on() {
  process=$(first "$1") && shift && [ "$(cat "/proc/$process/comm")" = systemd ] &&
    nsenter --target "$process" --all env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin "$@"
}

# shut_down NAME and cut_power NAME return when all processes of the machine have ended.
shut_down() { turn_off "$1" RTMIN+4; }
cut_power() { turn_off "$1" KILL; }

turn_off() {
  ! process=$(first "$1") || kill -s "$2" "$process"
  await "$1 is off" grep -qx 'populated 0' "$cgroup/$1/cgroup.events"
  find "$cgroup/$1" -depth -type d -delete
  rm "/mnt/$1.pid"
}

# await WHAT COMMAND... repeats a command until it succeeds, for two minutes at most.
await() {
  local what=$1 end=$((SECONDS + 120))
  shift
  until "$@" >/dev/null 2>&1; do
    if [ $SECONDS -gt $end ]; then
      echo "timed out waiting until $what" >&2
      return 1
    fi
    sleep 0.1
  done
}
