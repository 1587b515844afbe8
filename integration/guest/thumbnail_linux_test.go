package guest

// thumbnailScript returns lines that ask the WebDAV services of root and of the user for the tile of a HEIC. Only
// a guest has systemd with control groups of version 2, in which the decoder's sandbox must find a place.
func thumbnailScript() string {
	const serve = "/given/programs/dfsctl serve webdav /srv/drive "
	checkOnPort := func(port string) string {
		return "echo " + password + " >~/password\n" +
			serve + "--install --no-tls --password-file ~/password --listen 127.0.0.1:" + port + `
			curl -sS -u any:` + password + ` -o /dev/null -w '%{http_code} %{content_type}\n' \
				http://127.0.0.1:` + port + `/.dfs-page/thumb/grey.heic | grep -x '200 image/jpeg'
			` + serve + "--uninstall\n"
	}
	return `set -e
		trap 'journalctl --no-pager _COMM=dfsctl; systemctl stop test-drive user@1000' EXIT
		systemd-run --unit test-drive /given/programs/dfsd up --data /srv/data --mount /srv/drive
		systemctl start user@1000
		until mountpoint -q /srv/drive; do sleep 1; done
		cp testdata/grey.heic /srv/drive
		` + checkOnPort("7422") + asUser(checkOnPort("7423"))
}
