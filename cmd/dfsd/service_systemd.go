//go:build !windows

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// runAsService does nothing: systemd runs "dfsd up" like anybody else.
func runAsService(context.Context) (code int, isService bool) { return 0, false }

// makeDataDir creates a missing data directory, closed to other users.
func makeDataDir(dataDir string) error { return os.MkdirAll(dataDir, 0o700) }

// checkOwners does nothing: ordinary users cannot create the usual data directory of a service.
func checkOwners(string) error { return nil }

// makePrivate closes the data directory to other users. It may have existed before, with another mode.
func makePrivate(dataDir string) error { return os.Chmod(dataDir, 0o700) }

func installService(c *cobra.Command, token string) error {
	if runtime.GOOS != "linux" {
		return ownUnit().MissingError("this is " + runtime.GOOS)
	}

	manager := ownUnit()
	props, err := manager.Properties(c.Context())
	if err != nil {
		return err
	}

	dataDir, err := unitDataDir(c, manager)
	if err != nil {
		return err
	}
	undo, err := prepareService(c, dataDir, token, props["MainPID"])
	if err != nil {
		return err
	}
	if err := manager.installUnits(dataDir); err != nil {
		return err
	}

	began := time.Now()
	verb := "restart"

	// A reload keeps the mount, so it is tried before a restart.
	if keepsMount(props, dataDir) {
		tasks := waitOnTerminal(c, "the same command on a terminal, where it lets them finish")
		if err := upsocket.Reload(c.Context(), io.Discard, dataDir, tasks); err == nil {
			verb = "start"
		} else if !errors.Is(err, fault.Refused) {
			undo()
			return err
		}
	}

	status, err := manager.startAndWait(c.Context(), verb, dataDir, c.ErrOrStderr())
	if err != nil {
		reason := manager.Reason(c.Context(), began)
		switch current, _ := manager.Properties(c.Context()); {
		case current["ActiveState"] == "activating":
			fmt.Fprintln(c.ErrOrStderr(), "the service is installed and tries again until dfsd service remove")
		case current["ActiveState"] != "failed":
		case undo(): // systemd has given up, so the flags are wrong, or the token
			_, _ = manager.Systemctl(c.Context(), "restart", unitName) // the peer ran before
		case !isUnitEnabled(props) && !peerdir.HasIdentity(dataDir):
			_ = manager.remove(c.Context()) // the first error says more
		}
		if reason != nil {
			return reason
		}
		return cli.Hint(err, "%s", manager.LogCommand())
	}

	fmt.Fprintf(c.OutOrStdout(), "%s runs as a service of cluster %s, with its data in %s\n",
		status.Self.Name, status.Cluster.Name, dataDir)
	if status.Self.Mount != "" {
		fmt.Fprintf(c.OutOrStdout(), "mounted  %s\n", status.Self.Mount)
	}
	if status.Self.Ready {
		fmt.Fprint(c.OutOrStdout(), loginsWarning(c.Context(), dataDir))
	}
	if !manager.Lingers() {
		fmt.Fprintln(c.OutOrStdout(), "It ends when you log out. To keep it running, type once: loginctl enable-linger")
	}
	return nil
}

// keepsMount reports whether a unit with these properties has a mount that a reload would keep, and already runs the
// command that install gives it.
func keepsMount(properties map[string]string, dataDir string) bool {
	self, _ := os.Executable()
	command, _ := os.ReadFile("/proc/" + properties["MainPID"] + "/cmdline")
	return properties["ActiveState"] == "active" && mountPointOf(dataDir) != "" &&
		strings.HasPrefix(string(command), self+"\x00up\x00--data\x00"+dataDir+"\x00")
}

// startAndWait enables and starts the service, and returns when its peer serves or its process has ended. systemd's
// start may be complete before that; then it prints to out what the peer waits for.
func (s peerSystemdUnit) startAndWait(ctx context.Context, verb, dataDir string, out io.Writer) (admin.Status, error) {
	for _, args := range [][]string{{"daemon-reload"}, {"enable", unitName}, {verb, unitName}} {
		if _, err := s.Systemctl(ctx, args...); err != nil {
			return admin.Status{}, err
		}
	}

	client := admin.NewClient(dataDir)
	mainPID := ""
	reported := false
	for {
		statusCtx, cancel := context.WithTimeout(ctx, upsocket.RequestTimeout)
		st, err := client.Status(statusCtx)
		cancel()
		if err == nil && st.Self.Ready {
			return st, nil
		}
		if err == nil && !reported {
			reported = true
			fmt.Fprintf(out, "the service runs, and is %s\nwaiting until it serves; Ctrl-C leaves it running\n",
				supervisor.StatusText(st.Self))
		}

		props, err := s.Properties(ctx)
		if err != nil {
			return st, err
		}
		mainPID = cmp.Or(mainPID, props["MainPID"])
		state := props["ActiveState"]

		// Another main process means that the peer has ended and systemd has started it again.
		if state != "deactivating" && (state != "active" || props["MainPID"] != mainPID) {
			return st, fault.New("service", fault.Other, "the peer ended before it served")
		}
		if !clock.Sleep(ctx, 500*time.Millisecond) {
			return st, ctx.Err()
		}
	}
}

// packagedUnitDirs lists the directories for units of packages and of `make install`.
var packagedUnitDirs = []string{"/usr/lib/systemd", "/lib/systemd", "/usr/local/lib/systemd"}

// installUnits writes the units, unless a package has installed the same ones.
func (s peerSystemdUnit) installUnits(dataDir string) error {
	self, err := os.Executable()
	if err != nil {
		return fault.WrapKind("service", fault.Other, err)
	}
	dir, err := s.UnitDir()
	if err != nil {
		return err
	}
	for name, text := range unitFiles(self, dataDir, s.User) {
		if err := s.installUnit(dir, name, text); err != nil {
			return err
		}
	}
	return nil
}

func (s peerSystemdUnit) installUnit(dir, name, text string) error {
	path := filepath.Join(dir, name)
	for _, packagedDir := range packagedUnitDirs {
		if packagedText, err := os.ReadFile(filepath.Join(packagedDir, "system", name)); err == nil && !s.User &&
			string(packagedText) == text {
			return removeOwnUnit(path)
		}
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return oserr.Wrap("service", err)
	}
	err := os.WriteFile(path, []byte(text), 0o644)
	if err == nil && !s.User { // dfsctl of other users finds the data directory in it
		err = os.Chmod(path, 0o644)
	}
	return oserr.Wrap("service", err)
}

// removeOwnUnit deletes a unit that installUnits has written, and no other.
func removeOwnUnit(path string) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	first, _, _ := strings.Cut(unitText, "\n")
	if err == nil && strings.HasPrefix(string(text), first) {
		err = os.Remove(path)
	}
	return oserr.Wrap("service", err)
}

// remove stops the service, and undoes installUnits and "systemctl enable".
func (s peerSystemdUnit) remove(ctx context.Context) error {
	if _, err := s.Systemctl(ctx, "disable", "--now", unitName); err != nil {
		return cli.Hint(err, "%s", s.LogCommand())
	}
	dir, err := s.UnitDir()
	if err == nil {
		err = errors.Join(removeOwnUnit(filepath.Join(dir, unitName)), removeOwnUnit(filepath.Join(dir, readyUnit)))
	}
	if err == nil {
		_, err = s.Systemctl(ctx, "daemon-reload")
	}
	return err
}

func removeService(c *cobra.Command) error {
	if runtime.GOOS != "linux" {
		return ownUnit().MissingError("this is " + runtime.GOOS)
	}
	manager := ownUnit()
	props, err := manager.Properties(c.Context())
	if err != nil {
		return err
	}
	if props["LoadState"] == "not-found" {
		return cli.Hint(fault.New("service", fault.NotExist, "it is not installed"),
			"dfsd service install --mount /dfs")
	}

	if err := manager.remove(c.Context()); err != nil {
		return err
	}
	fmt.Fprintln(c.OutOrStdout(),
		"the service is stopped and does not start again; the peer's data and its membership stay")
	return nil
}

// isUnitEnabled reports whether a unit with these properties starts with its manager.
func isUnitEnabled(properties map[string]string) bool {
	return strings.HasPrefix(properties["UnitFileState"], "enabled")
}

func serviceStatus(c *cobra.Command, asJSON bool) error {
	if runtime.GOOS != "linux" {
		return ownUnit().MissingError("this is " + runtime.GOOS)
	}
	props, err := ownUnit().Properties(c.Context())
	if ownUnit().User && peerconf.MachineServiceData() != "" && !isUnitEnabled(props) &&
		props["ActiveState"] != "active" {
		props, err = newPeerSystemdUnit(false).Properties(c.Context()) // the user has no service of their own
	}
	if err != nil {
		return err
	}

	installed := props["LoadState"] == "loaded"
	activeState := props["ActiveState"]
	startsAtBoot := isUnitEnabled(props)
	if asJSON {
		err = json.NewEncoder(c.OutOrStdout()).Encode(map[string]any{
			"schema":         1,
			"installed":      installed,
			"state":          activeState,
			"starts_at_boot": startsAtBoot,
			"unit":           props["FragmentPath"],
		})
	} else if installed {
		when := "starts with the machine"
		if !startsAtBoot {
			when = "does not start with the machine"
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s; %s (%s)\n", activeState, when, props["FragmentPath"])
	} else {
		_, err = fmt.Fprintln(c.OutOrStdout(), "not installed")
	}

	switch {
	case err != nil:
		return err
	case !installed:
		return cli.SilentExitCode(cli.NotFound)
	case activeState != "active":
		return cli.SilentExitCode(cli.Degraded)
	}
	return nil
}
