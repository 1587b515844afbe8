package servecmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/web/webdav/access"
)

// loginFixture is the state directory of a WebDAV server for the whole drive, with the login bob.
type loginFixture struct {
	t     *testing.T
	drive fakeDrive
	state string
}

func newLoginFixture(t *testing.T) loginFixture {
	f := loginFixture{t: t, drive: newFakeDrive(t), state: t.TempDir()}
	t.Chdir(f.drive.mnt)
	f.saveSettings(savedWebDAVSettings{})
	f.runUser(cli.OK, "hidden", "add bob . --account "+access.CurrentAccount())
	return f
}

func (f loginFixture) saveSettings(settings savedWebDAVSettings) {
	f.t.Helper()
	settings.Path = admin.Path(f.drive.mnt)
	settings.Listen = "nas:1"
	text, err := json.Marshal(settings)
	requireNoErrors(f.t, err, os.WriteFile(filepath.Join(f.state, serverSettingsFile), text, 0o600))
}

func (f loginFixture) runUser(code int, want, line string) {
	f.t.Helper()
	f.drive.expectOutput(f.t, code, want, append(strings.Fields("serve user "+line), "--state", f.state)...)
}

func TestRenewRefusesToHideHistoryFromOwner(t *testing.T) {
	f := newLoginFixture(t)
	owner := access.CurrentAccount()
	store := access.CredentialStore{Dir: f.state}
	_, err := store.AddLogin(access.Credential{
		Kind:    access.Writer,
		Name:    owner,
		Path:    admin.Path(f.drive.mnt),
		Account: owner,
	})
	requireNoErrors(t, err)

	f.runUser(cli.Refused, "owns the folder", "renew --history=false "+owner)
	f.runUser(cli.Refused, "renewed the login bob", "renew --history=false --all")
	f.runUser(cli.OK, "with history", "renew "+owner)
}

func TestRenewRefusesHistoryOnReadOnlyServer(t *testing.T) {
	f := newLoginFixture(t)
	f.saveSettings(savedWebDAVSettings{ReadOnly: true})
	f.runUser(cli.Refused, "without --read-only", "renew bob --history")

	f.saveSettings(savedWebDAVSettings{})
	f.runUser(cli.OK, `"sees_history":false`, "list --json")
}
