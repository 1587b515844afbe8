# Two peers start on a machine without systemd. Then /etc/fstab mounts the drive.
for program in dfsd dfsplane dfsctl; do "$program" --version; done
mkdir -p /var/lib/dfs
dfsd up --mount /dfs --name first >/first.log 2>&1 &
refused() { if "$@"; then echo "this should have failed: $*"; exit 1; fi; }
says() { until grep -q "$1" "$2"; do kill -0 $!; sleep 0.1; done; }
says "join from" /first.log
dfsctl token create | grep -o 'dfs1[^ ]*' | head -n 1 |
  dfsd join - --data /second --mount /drive --name second --listen 127.0.0.1:0 --http off --plane off >/second.log 2>&1 &
dfsctl wait healthy --timeout 60s
says ^mounted /second.log
echo "from the first" >/dfs/file
grep "from the first" /drive/file

# Another user can read the status and nothing else.
setpriv --reuid 65534 --regid 65534 --clear-groups env HOME=/nonexistent dfsctl status --data /var/lib/dfs | grep second
refused setpriv --reuid 65534 --regid 65534 --clear-groups env HOME=/nonexistent dfsctl token create --data /var/lib/dfs

# The machine restarts.
dfsd stop
refused mountpoint -q /dfs
echo "dfs /dfs dfs _netdev,nofail 0 0" >>/etc/fstab
mount -a -O _netdev
grep "from the first" /dfs/file
umount /dfs
mount /dfs
grep "from the first" /dfs/file
refused mount -t dfs -o ro dfs /dfs # it is mounted already, and writable
dfsd stop --data /second
dfsctl status || [ $? = 6 ]
