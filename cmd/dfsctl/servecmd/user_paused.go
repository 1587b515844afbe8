package servecmd

import (
	"fmt"
	"io"
	"path/filepath"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/web/webdav/access"
)

// NotePausedLogins names this user's WebDAV logins that are paused after a restore to an absolute path. A restore
// creates new directories at that path and below it, and also the missing ones above it. The logins are not renewed,
// because only the server's owner can tell whether they may open these directories.
func NotePausedLogins(w io.Writer, listMounts func() ([]mounttab.Mount, error), restoredPath string) {
	x := &commands{listMounts: listMounts}
	restored, err := x.locateSharedDir(restoredPath)
	if err != nil { // it lies outside the drive
		return
	}
	isConcerned := func(login access.Credential) bool {
		_, isBelow := login.NameWithin(restored.path)
		way, err := filepath.Rel(string(login.Path), restored.path)
		return login.Kind.IsLogin() && (isBelow || (err == nil && filepath.IsLocal(way)))
	}

	servers, _ := serversIn("") // most users have none, and the restore is done in any case
	for _, server := range servers {
		credentials, _ := server.credentials.Grants()
		for _, login := range credentials.Where(isConcerned) {
			switch status := x.statusOfLogin(server.listEntryOf(login)); status.State {
			case loginOtherFolder:
				fmt.Fprintf(w, "note: the WebDAV login %s is paused, because %s is a new folder; "+
					"to let it open that one: dfsctl serve user renew %[1]s\n", login.Name,
					cli.Printable(string(login.Path)))
			case loginUnavailable:
				fmt.Fprintf(w, "note: the WebDAV login %s is paused: %s\n", login.Name, status.Problem)
			}
		}
	}
}
