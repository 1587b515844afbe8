// Package servecmd has the commands of dfsctl serve, which give a directory of the drive to other devices. They run a
// WebDAV server (package webdav), manage its logins and links, and set up shares of Samba. They use the mount like any
// program.
package servecmd

import (
	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
)

// commands is the state that the subcommands share.
type commands struct {
	listMounts func() ([]mounttab.Mount, error)
}

// Command returns dfsctl serve. listMounts returns the drives that are mounted on this machine.
func Command(listMounts func() ([]mounttab.Mount, error)) *cobra.Command {
	x := &commands{listMounts: listMounts}
	return cli.Group(&cobra.Command{Use: "serve", Short: "share a directory over WebDAV or Samba"},
		x.webdavCmd(), x.userCmd(), x.linkCmd(), x.sambaCmd())
}
