package servecmd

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
	p := newFakeDrive(t)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("SUDO_USER", "")
	t.Chdir(p.mnt)
	requireNoErrors(t, os.MkdirAll("top/inner/.snapshots", 0o755), os.Symlink("inner", "top/link"),
		os.WriteFile("top/file", nil, 0o644))

	runServe := func(code int, want, line string) string {
		t.Helper()
		return p.expectOutput(t, code, want, strings.Fields("serve "+line)...)
	}
	runServe(cli.NotFound, "no WebDAV server", "link add top")

	for dir, port := range map[string]string{"top": "1", "top/inner": "2"} {
		server := &webdavServer{
			dir:        &networkSharedDir{path: filepath.Join(p.mnt, dir)},
			listenAddr: "nas:0",
			readOnly:   port == "2",
		}
		config, err := peerconf.ConfigDir()
		server.stateDir = filepath.Join(config, "webdav", server.id())
		requireNoErrors(t, err, os.MkdirAll(server.stateDir, 0o700), server.saveSettings(port))
	}

	accountFlag := " --account " + access.CurrentAccount()
	runServe(cli.OK, "https://nas:1/", "user add ann top/inner"+accountFlag)
	runServe(cli.OK, "https://nas:2/", "user add guest top/inner --read-only"+accountFlag)
	runServe(cli.Conflict, "user remove Ann", "user add Ann top"+accountFlag)
	runServe(cli.Usage, "a name has", "user add a:b top")
	runServe(cli.NotFound, "--account NAME", "user add bob top --account no-such-account")
	runServe(cli.Usage, "UID:GID", "user add bob top --account 4294967295:1")
	runServe(cli.OK, "guest  read-only", "user list")
	runServe(cli.Usage, "cannot have --history", "user add bob top --read-only --history")
	runServe(cli.Usage, "cannot have --history", "user renew guest --history")
	runServe(cli.Usage, "either", "user renew")
	runServe(cli.Usage, "either", "user renew ann --all")
	runServe(cli.NotFound, "user list", "user renew bob")
	runServe(cli.OK, "inner, with history", "user renew --all --history")
	runServe(cli.OK, "inner, without history", "user renew guest")
	runServe(cli.OK, "inner, with history", "user renew ANN")
	runServe(cli.OK, "inner, without history", "user renew ann --history=false")
	runServe(cli.OK, "removed the login ann", "user remove ann")
	runServe(cli.NotFound, "user list", "user remove ann")

	runServe(cli.NotFound, "that includes", "link add .")
	runServe(cli.NotFound, "does not exist", "link add top/none")
	runServe(cli.Usage, "symbolic link", "link add top/link")
	runServe(cli.Refused, "in a snapshot", "link add top/inner/.snapshots")
	runServe(cli.Usage, "only a folder", "link add top/file --upload")
	runServe(cli.Usage, "needs --upload", "link add top --limit 1G")
	runServe(cli.Usage, "at least", "link add top --upload --limit 10")
	runServe(cli.Usage, "in the future", "link add top --until 2001-01-01")
	runServe(cli.Usage, "in the future", "link add top --for 0")
	runServe(cli.OK, "until 2999-01-31 23:59", "link add top/file --until 2999-01-31")
	runServe(cli.OK, "for months: --for 6mo", "link add top --for 6m")

	requireNoErrors(t, os.WriteFile("word", []byte("\uFEFFlong enough\r\n"), 0o600))
	runServe(cli.Usage, "8 to 1024", "link add top --password-file top/file")
	runServe(cli.Usage, "password-file", "link add top --password-file=")
	runServe(cli.Usage, "needs a terminal", "link add top --ask-password")
	protectedLink := strings.Fields(runServe(cli.OK, "need the password", "link add top --password-file word"))[0]
	runServe(cli.OK, "folder, with password", "link list")
	runServe(cli.OK, "removed the link", "link remove "+protectedLink)

	address := strings.Fields(runServe(cli.OK, "collects up to 10", "link add top --upload"))[0]
	if out := runServe(cli.OK, `"limit_bytes":10737418240`, "link list --json"); strings.Contains(out, "hash") {
		t.Error(out)
	}
	runServe(cli.NotFound, "link list", "link remove guest")
	runServe(cli.OK, "removed the link", "link remove "+address)
	runServe(cli.NotFound, "link list", "link remove "+address)
}
