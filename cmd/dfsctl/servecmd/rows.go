package servecmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/pidlock"
	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

const serverSettingsFile = "server.json"

// savedWebDAVSettings has the settings of a WebDAV server at its last start, for the commands that add logins and
// links.
type savedWebDAVSettings struct {
	Path     admin.Path `json:"path"`
	Listen   string     `json:"listen"`
	NoTLS    bool       `json:"no_tls"`
	ReadOnly bool       `json:"read_only"`

	Certificate    admin.Path `json:"certificate,omitempty"` // its file
	OwnCertificate bool       `json:"own_certificate,omitempty"`
	LinkPasswords  bool       `json:"link_passwords"` // always true; a released field
	BoundLogins    bool       `json:"bound_logins"`   // always true; a released field
}

func (s *webdavServer) savedSettings(port string) savedWebDAVSettings {
	host, _, _ := net.SplitHostPort(s.listenAddr)
	settings := savedWebDAVSettings{
		Path:          admin.Path(s.dir.path),
		Listen:        net.JoinHostPort(host, port),
		NoTLS:         s.noTLS,
		ReadOnly:      s.readOnly,
		LinkPasswords: true,
		BoundLogins:   true,
	}
	if s.certificate != nil {
		settings.Certificate = admin.Path(s.certificate.File)
		settings.OwnCertificate = s.certFile == ""
	}
	return settings
}

func (s *webdavServer) saveSettings(port string) error {
	text, err := json.Marshal(s.savedSettings(port))
	if err != nil {
		return err
	}
	return disk.Replace(s.stateDir, serverSettingsFile, text)
}

// knownWebDAVServer is a WebDAV server that this user has started at least once.
type knownWebDAVServer struct {
	savedWebDAVSettings
	credentials *access.CredentialStore
}

func (d knownWebDAVServer) isRunning() bool {
	return pidlock.Holder(filepath.Join(d.credentials.Dir, "lock")) != 0
}

// withStateFlag gives the commands of a group the flag that knownServers reads.
func withStateFlag(group *cobra.Command) *cobra.Command {
	for _, c := range group.Commands() {
		peerconf.PathFlag(c.Flags(), "state", "", "the server's state directory, if it was started with --state")
	}
	return group
}

// knownServers returns the server of --state, or else all with a default state directory.
func knownServers(c *cobra.Command) ([]knownWebDAVServer, error) {
	return serversIn(c.Flag("state").Value.String())
}

// serversIn returns the server of a state directory, or for "" all servers with a default one.
func serversIn(stateDir string) ([]knownWebDAVServer, error) {
	if runtime.GOOS != "linux" {
		return nil, fault.New("serve", fault.Unsupported, "logins and links need a server on Linux")
	}

	stateDirs := []string{stateDir}
	if stateDir == "" {
		config, err := peerconf.ConfigDir()
		if err != nil {
			return nil, cli.Hint(err, "say where: --state DIR")
		}
		entries, err := os.ReadDir(filepath.Join(config, "webdav"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, oserr.Wrap("state directory", err)
		}
		stateDirs = nil
		for _, e := range entries {
			stateDirs = append(stateDirs, filepath.Join(config, "webdav", e.Name()))
		}
	}

	var servers []knownWebDAVServer
	for _, stateDir := range stateDirs {
		s := knownWebDAVServer{credentials: &access.CredentialStore{Dir: stateDir}}
		file := filepath.Join(stateDir, serverSettingsFile)
		info, err := os.Stat(file)
		if errors.Is(err, fs.ErrNotExist) || oserr.Is(err, syscall.ENOTDIR) {
			continue
		}
		// The server could not read root's credentials.
		if os.IsPermission(err) || (err == nil && !access.IsOwnFile(info)) {
			return nil, cli.Hint(fault.New("serve", fault.Permission, "the server of %s belongs to another user",
				cli.Printable(stateDir)), "the same command as that user")
		}

		text, err := os.ReadFile(file)
		if err = cmp.Or(err, json.Unmarshal(text, &s.savedWebDAVSettings)); err != nil {
			return nil, cli.Hint(fault.WrapKind(cli.Printable(file), fault.Other, err), "restart that server")
		}
		servers = append(servers, s)
	}

	if len(servers) == 0 {
		return nil, errNoServer("")
	}
	return servers, nil
}

func errNoServer(detail string) error {
	next := "start or restart one: dfsctl serve webdav DIR --listen :" + webdavPort
	if os.Geteuid() != 0 {
		next += "; for a server of root, use sudo"
	}
	return cli.Hint(fault.New("serve", fault.NotExist, "this user has no WebDAV server%s", detail), "%s", next)
}

// serverFor returns the server for a new credential: the nearest one above its path, and one that runs if possible.
func serverFor(c *cobra.Command, credential access.Credential) (knownWebDAVServer, error) {
	servers, err := knownServers(c)
	if err != nil {
		return knownWebDAVServer{}, err
	}
	servers = slices.DeleteFunc(servers, func(s knownWebDAVServer) bool {
		_, ok := credential.NameWithin(string(s.Path))
		return !ok
	})
	if len(servers) == 0 {
		return knownWebDAVServer{}, errNoServer(" that includes " + cli.Printable(string(credential.Path)))
	}

	if credential.Kind == access.Writer || credential.Kind == access.Upload {
		if servers = slices.DeleteFunc(servers, func(s knownWebDAVServer) bool {
			return s.ReadOnly
		}); len(servers) == 0 {
			return knownWebDAVServer{},
				cli.Hint(fault.New("serve", fault.Refused, "the server refuses all changes"),
					"start it without --read-only")
		}
	}
	// The longest path belongs to the nearest server above the credential's path.
	slices.SortFunc(servers, func(a, b knownWebDAVServer) int { return len(b.Path) - len(a.Path) })
	runningIndex := slices.IndexFunc(servers, knownWebDAVServer.isRunning)
	if runningIndex < 0 {
		c.PrintErrf("note: the server of %s does not run now\n", cli.Printable(string(servers[0].Path)))
	}
	return servers[max(runningIndex, 0)], nil
}

// checkAsAccount opens the path of a new credential with the rights of its account, and calls check with these rights.
func (d *networkSharedDir) checkAsAccount(name string, check func(*os.File) error) error {
	displayPath := cli.Printable(d.path)
	if filepage.InHistory(path.Clean("./" + d.pathInMount)) {
		return cli.Hint(fault.New("serve", fault.Refused, "%s lies in a snapshot or among rescued files", displayPath),
			"copy it out first")
	}
	if real, err := filepath.EvalSymlinks(d.path); err == nil && real != d.path {
		return cli.Hint(fault.New("serve", fault.Invalid, "the way to %s has a symbolic link in the drive",
			displayPath),
			"give the path that it leads to: %s", cli.Printable(real))
	}

	account, err := access.Lookup(name)
	if errors.Is(err, fault.NotExist) {
		return cli.Hint(err, "say whose rights apply: --account NAME, or --account UID:GID")
	} else if errors.Is(err, fault.Permission) {
		return cli.Hint(err, "leave --account out")
	} else if err != nil {
		return err
	}

	err = account.Do(func() error {
		f, err := os.OpenFile(d.path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		return check(f)
	})
	switch {
	case os.IsPermission(err):
		return cli.Hint(fault.New("serve", fault.Permission, "%s, for the account %s", displayPath,
			cli.Printable(name)),
			"give that account the right with chown or chmod")
	case os.IsNotExist(err):
		return fault.New("serve", fault.NotExist, "%s", displayPath)
	}
	return err
}

// webdavCredentialRow is a login or link as the commands list it.
type webdavCredentialRow struct {
	access.Credential
	Server      admin.Path `json:"server"` // the served directory
	HasPassword bool       `json:"protected,omitempty"`

	server knownWebDAVServer
}

func (d knownWebDAVServer) listEntryOf(r access.Credential) webdavCredentialRow {
	l := webdavCredentialRow{r, d.Path, r.IsProtected(), d}
	l.Hash = ""
	return l
}

// gatherCredentials returns the credentials that get returns for the stores of all servers.
func gatherCredentials(
	c *cobra.Command, get func(*access.CredentialStore) (access.Credentials, error),
) ([]webdavCredentialRow, error) {
	servers, failure := knownServers(c)
	entries := []webdavCredentialRow{}
	for _, s := range servers {
		credentials, err := get(s.credentials)
		failure = cmp.Or(failure, err) // one damaged store must not keep a credential of another server alive
		for _, r := range credentials {
			entries = append(entries, s.listEntryOf(r))
		}
	}
	return entries, failure
}

func listCredentials(c *cobra.Command, wanted func(access.GrantKind) bool) ([]webdavCredentialRow, error) {
	return gatherCredentials(c, func(t *access.CredentialStore) (access.Credentials, error) {
		credentials, err := t.Grants()
		return credentials.Where(func(r access.Credential) bool { return wanted(r.Kind) }), err
	})
}
