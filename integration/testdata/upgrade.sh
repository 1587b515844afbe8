# The package is installed over a peer of a release, and takes over its drive without further steps.
says() { until grep -q "$1" "$2"; do kill -0 $!; sleep 0.1; done; }
mkdir /var/lib/dfs
/given/release-*/dfsd up --data /var/lib/dfs --mount /dfs >/old.log 2>&1 &
says "join from" /old.log
cp -a /usr/share /dfs/
mkdir /dfs/dir
echo kept >/dfs/dir/file
ln /dfs/dir/file /dfs/link
(cd /dfs && find . -type f -exec sha256sum {} +) | sort >/before
kill $!
wait $!
if [ -d /given/dist ]; then dpkg -i /given/dist/*.deb; else cp -a /given/made/usr/. /usr/; fi
mount -t dfs dfs /dfs
(cd /dfs && find . -type f -exec sha256sum {} +) | sort | cmp - /before
test "$(stat -c %h /dfs/link)" = 2
dfsctl status | grep "mounted at /dfs"
dfsd stop
