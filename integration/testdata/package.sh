# The package is installed, used and removed while its peer runs. The peer's data stays.
dpkg -i /given/dist/*.deb
test "$(readlink /var/lib/dfs/dfsd.toml)" = /etc/dfs/dfsd.toml
. /given/testdata/two-peers.sh
mountpoint /dfs
dpkg -r dfs
refused mountpoint -q /dfs
refused test -e /usr/bin/dfsd
refused test -e /usr/sbin/mount.dfs
test -d /var/lib/dfs/blocks
refused test -L /var/lib/dfs/dfsd.toml

# Settings in the data directory survive an installation, an update and a purge.
echo 'cache = "50M"' >/var/lib/dfs/dfsd.toml
dpkg -i /given/dist/*.deb
dpkg -i /given/dist/*.deb
dpkg --purge dfs
grep 50M /var/lib/dfs/dfsd.toml
refused test -e /var/lib/dfs/dfsd.toml.saved
