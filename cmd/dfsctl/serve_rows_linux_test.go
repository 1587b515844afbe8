package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/web/webdav/access"
)

func TestServeCommandsManageLoginsAndLinks(t *testing.T) {
	p := startFakePeer(t)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("SUDO_USER", "")
	t.Chdir(p.mnt)
	requireNoErrors(t, os.MkdirAll("top/inner/.snapshots", 0o755), os.Symlink("inner", "top/link"),
		os.WriteFile("top/file", nil, 0o644))

	run := func(code int, says, line string) string {
		t.Helper()
		return p.expectOutput(t, code, says, strings.Fields("serve "+line)...)
	}
	run(cli.NotFound, "no WebDAV server", "link add top")

	for dir, port := range map[string]string{"top": "1", "top/inner": "2"} {
		s := &webdavServer{
			dir:        &networkSharedDir{path: filepath.Join(p.mnt, dir)},
			listenAddr: "nas:0",
			readOnly:   port == "2",
		}
		config, err := peerconf.ConfigDir()
		s.stateDir = filepath.Join(config, "webdav", s.id())
		requireNoErrors(t, err, os.MkdirAll(s.stateDir, 0o700), s.saveSettings(port))
	}

	own := " --account " + access.CurrentAccount()
	run(cli.OK, "https://nas:1/", "user add ann top/inner"+own)
	run(cli.OK, "https://nas:2/", "user add guest top/inner --read-only"+own)
	run(cli.Conflict, "user remove Ann", "user add Ann top"+own)
	run(cli.Usage, "a name has", "user add a:b top")
	run(cli.NotFound, "--account NAME", "user add bob top --account no-such-account")
	run(cli.Usage, "UID:GID", "user add bob top --account 4294967295:1")
	run(cli.OK, "guest  read-only", "user list")
	run(cli.OK, "removed the login ann", "user remove ann")
	run(cli.NotFound, "user list", "user remove ann")

	run(cli.NotFound, "that includes", "link add .")
	run(cli.NotFound, "does not exist", "link add top/none")
	run(cli.Usage, "symbolic link", "link add top/link")
	run(cli.Refused, "in a snapshot", "link add top/inner/.snapshots")
	run(cli.Usage, "only a folder", "link add top/file --upload")
	run(cli.Usage, "needs --upload", "link add top --limit 1G")
	run(cli.Usage, "at least", "link add top --upload --limit 10")
	run(cli.Usage, "in the future", "link add top --until 2001-01-01")
	run(cli.Usage, "in the future", "link add top --for 0")
	run(cli.OK, "until 2999-01-31 23:59", "link add top/file --until 2999-01-31")
	run(cli.OK, "for months: --for 6mo", "link add top --for 6m")

	requireNoErrors(t, os.WriteFile("word", []byte("\uFEFFlong enough\r\n"), 0o600))
	run(cli.Usage, "8 to 1024", "link add top --password-file top/file")
	run(cli.Usage, "password-file", "link add top --password-file=")
	run(cli.Usage, "needs a terminal", "link add top --ask-password")
	protected := strings.Fields(run(cli.OK, "need the password", "link add top --password-file word"))[0]
	run(cli.OK, "folder, with password", "link list")
	run(cli.OK, "removed the link", "link remove "+protected)

	address := strings.Fields(run(cli.OK, "collects up to 10", "link add top --upload"))[0]
	if out := run(cli.OK, `"limit_bytes":10737418240`, "link list --json"); strings.Contains(out, "hash") {
		t.Error(out)
	}
	run(cli.NotFound, "link list", "link remove guest")
	run(cli.OK, "removed the link", "link remove "+address)
	run(cli.NotFound, "link list", "link remove "+address)
}
