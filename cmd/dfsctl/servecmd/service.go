package servecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/pidlock"
	"dfs/cmd/internal/host/systemd"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// webdavUnitTemplate does not depend on the peer's service: the server outlives the daemon's restarts.
const webdavUnitTemplate = `# Written by dfsctl serve webdav --install.
[Unit]
Description=WebDAV server for a directory of dfs (%s)
Documentation=man:dfsctl(1)
After=dfsd.service
# The drive and the address may come late.
StartLimitIntervalSec=0

[Service]
Type=notify
ExecStart=%s
Restart=on-failure
RestartSec=5
NoNewPrivileges=yes

[Install]
WantedBy=%s
`

func (s *webdavServer) service() systemd.Service {
	return systemd.Service{
		Unit:       "dfs-webdav-" + s.id() + ".service",
		User:       os.Geteuid() != 0,
		Program:    "dfsctl",
		Foreground: "the same command without --install",
	}
}

// renderUnit returns the text of a unit that runs program with these settings.
func (s *webdavServer) renderUnit(program string, user bool) string {
	words := []string{program, "serve", "webdav", s.dir.path}
	if !s.generatedPassword {
		words = append(words, "--password-file", s.passwordFile)
	}
	for _, flag := range [][2]string{
		{"--listen", s.listenAddr},
		{"--state", s.stateDir},
		{"--cert", s.certFile},
		{"--key", s.keyFile},
	} {
		if flag[1] != "" {
			words = append(words, flag[:]...)
		}
	}
	if s.noTLS {
		words = append(words, "--no-tls")
	}
	if s.readOnly {
		words = append(words, "--read-only")
	}

	for i := range words {
		words[i] = systemd.QuoteWord(words[i])
	}

	target := "multi-user.target"
	if user {
		target = "default.target"
	}
	return fmt.Sprintf(webdavUnitTemplate, s.id(), strings.Join(words, " "), target)
}

// install starts the service. If that fails, the earlier service comes back, or none stays.
func (s *webdavServer) install(c *cobra.Command) error {
	ctx := c.Context()
	service := s.service()
	_, port, _ := net.SplitHostPort(s.listenAddr)
	if port == "0" {
		return fault.New("serve", fault.Invalid, "a service needs a fixed port")
	}

	properties, err := service.Properties(ctx)
	if err != nil {
		return err
	}

	// The service's own process may hold the lock, because the installation replaces it.
	if pid := pidlock.Holder(s.lockFile()); pid != 0 && strconv.Itoa(pid) != properties["MainPID"] {
		return s.errAlreadyServed()
	}
	if err := s.loadSecrets(); err != nil {
		return err
	}

	program, err := os.Executable()
	if err != nil {
		return fault.WrapKind("service", fault.Other, err)
	}
	dir, err := service.UnitDir()
	if err != nil {
		return err
	}

	file := filepath.Join(dir, service.Unit)
	oldUnit, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return oserr.Wrap("service", err)
	}

	began := time.Now()
	if err := service.Install(ctx, file, s.renderUnit(program, service.User)); err != nil {
		cause := cmp.Or(service.Reason(ctx, began), cli.Hint(err, "%s", service.LogCommand()))
		if oldUnit != nil { // the first error says more
			_ = service.Install(ctx, file, string(oldUnit))
		} else {
			_ = service.Remove(ctx, file)
		}
		return cause
	}
	return s.printConnectionInfo(c, port, service.Unit)
}

func (s *webdavServer) uninstall(c *cobra.Command) error {
	service := s.service()
	dir, err := service.UnitDir()
	if err != nil {
		return err
	}
	file := filepath.Join(dir, service.Unit)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return cli.Hint(fault.New("service", fault.NotExist, "this user has none for %s", cli.Printable(s.dir.path)),
			"grep ExecStart %s", filepath.Join(dir, "dfs-webdav-*"))
	}

	if err := service.Remove(c.Context(), file); err != nil {
		return err
	}
	return cli.PrintResult(c, map[string]any{"schema": 1, "path": s.dir.path, "service": service.Unit},
		func(w io.Writer) {
			fmt.Fprintf(w, "%s is no longer served; the password and the certificate stay\n", cli.Printable(s.dir.path))
		})
}
