# three-machines.sh ROOT DISKS PACKAGE ORDER...: three machines install a deb as docs/installation.md says, or a tar of
# the files of `make install`. Two of them are each behind a NAT. All are restarted in each order, such as "c b a", and
# the drive is back each time without a further command.
set -eu
root=$1 disks=$2 package=$3 scripts=$(dirname "$0")
shift 3
. "$scripts/machines.sh"

finish() {
  [ $? = 0 ] || for m in a b c; do on $m journalctl --no-pager --lines=60 --unit=dfsd || :; done
  unwire
}

wire
trap finish EXIT
plug a 10.9.0.1
plug_behind_nat b 10.9.0.2
plug_behind_nat c 10.9.0.3
for m in a b c; do
  boot $m
  case $package in
  *.tar) on $m tar -x --no-overwrite-dir -C / <"$package" ;;
  *) on $m sh -c 'cat >/root/dfs.deb && dpkg -i /root/dfs.deb' <"$package" ;;
  esac
done
on a dfsd service install --mount /dfs
token=$(on a dfsctl token create --uses 2 | grep -o 'dfs1[^ ]*' | head -n 1)
on b dfsd service install "$token" --mount /dfs
on c dfsd service install "$token" --mount /dfs

# works: each machine writes a file, and reads all files that were ever written.
round=0
works() {
  round=$((round + 1))
  for m in a b c; do
    await "the service of $m is active" on $m dfsd service status
    on $m dfsctl wait ready --timeout 2m # a service is also active without a majority
    on $m mountpoint -q /dfs
    on $m sh -c 'dd if=/dev/urandom of="$0" bs=100k count=3 conv=fsync status=none && sha256sum "$0"' \
      "/dfs/$m-$round" >>/mnt/sums
  done
  for m in a b c; do
    on $m sha256sum --check --quiet </mnt/sums
    on $m dfsctl wait healthy --timeout 2m
  done
}

works
on b dfsctl peer list | grep 'relayed by a'

# An ordinary user sees the machine's service.
nobody() { on b setpriv --reuid 65534 --regid 65534 --clear-groups env HOME=/nonexistent "$@" 2>&1; }
nobody dfsd service status
nobody dfsd doctor | grep 'ok *peer'
nobody dfsd stop | grep 'next: sudo dfsd stop'

for order in "$@"; do
  for off in shut_down cut_power; do
    echo "$off and boot: $order"
    for m in $order; do $off $m; done
    for m in $order; do
      boot $m
      await "the drive of $m appears" on $m grep -q ' /dfs ' /proc/mounts
    done
    works
  done
done
