# boot.sh NAME ROOT DISK: becomes systemd in a copy of the clean root. Changes to the root are stored in DISK.
# The settings of the kernel, its clock and its modules are out of the machine's reach.
set -e
hostname "$1"
mount -t overlay -o "lowerdir=$2,upperdir=$3/changes,workdir=$3/work" none "/mnt/$1"
cd "/mnt/$1"
if [ "$(cat etc/hostname)" != "$1" ]; then
  echo "$1" >etc/hostname
  tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
fi
mount -t proc none proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro none sys
mount -t cgroup2 none sys/fs/cgroup
mount -t tmpfs -o mode=755 none dev
for device in "null 1 3" "zero 1 5" "random 1 8" "urandom 1 9" "fuse 10 229"; do
  set -- $device
  mknod -m 666 "dev/$1" c "$2" "$3"
done
cat /proc/sys/kernel/random/uuid >dev/boot_id # the peer tells a restart of the machine by it
mount --bind dev/boot_id proc/sys/kernel/random/boot_id
pivot_root . mnt
umount -l /mnt
exec env -i container=dfs-test setpriv --bounding-set=-sys_module,-sys_time,-sys_rawio,-syslog /lib/systemd/systemd
