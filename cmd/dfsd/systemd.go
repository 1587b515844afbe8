package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"dfs/cluster/fault"
	"dfs/cmd/internal/cli"
)

// systemd is the manager of the machine or of this user.
type systemd struct{ user bool }

func here() systemd { return systemd{user: os.Geteuid() != 0} }

// ask runs systemctl and returns its output.
func (s systemd) ask(ctx context.Context, args ...string) (string, error) {
	verb := args[0]
	if s.user {
		args = append([]string{"--user"}, args...)
	}
	var said strings.Builder
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	cmd.Stderr = &said
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return "", noSystemd("there is no systemctl")
	}
	if err != nil && verb == "show" { // systemctl accepts every unit name if there is a manager
		why, _, _ := strings.Cut(strings.TrimSpace(said.String()), "\n")
		if s.user { // as after su, which starts no manager for the user
			return "", cli.Hint(fault.New("service", fault.Unsupported, "this user has no systemd: %s", why),
				"the same command with sudo, for a service of the machine; or dfsd up, which stays in the foreground")
		}
		return "", noSystemd(strings.TrimSuffix(why, "."))
	}
	if err != nil {
		return strings.TrimSpace(string(out)), fault.New("systemctl "+strings.Join(args, " "), fault.Other, "%s",
			strings.TrimSpace(said.String()+" "+err.Error()))
	}
	return strings.TrimSpace(string(out)), nil
}

func noSystemd(why string) error {
	return cli.Hint(fault.New("service", fault.Unsupported, "%s: services need systemd", why),
		"dfsd up, which stays in the foreground")
}

// systemUnits is the directory of the administrator's units. It is a variable for tests.
var systemUnits = "/etc/systemd/system"

// dir returns the directory for units of the administrator or the user.
func (s systemd) dir() (string, error) {
	if !s.user {
		return systemUnits, nil
	}
	config, err := cli.ConfigDir()
	return filepath.Join(filepath.Dir(config), "systemd", "user"), err
}

// log returns the command that shows the service's output.
func (s systemd) log() string {
	if s.user {
		return "journalctl --user -u dfsd"
	}
	return "journalctl -u dfsd"
}

// reason returns the last error that the service has printed since then, with its next step, or nil.
func (s systemd) reason(ctx context.Context, since time.Time) error {
	args := []string{"--unit", unitName}
	if s.user {
		args = []string{"--user-unit", unitName}
	}
	args = append(args, "--output=cat", "--no-pager", "--lines=100", fmt.Sprintf("--since=@%d", since.Unix()))
	out, err := exec.CommandContext(ctx, "journalctl", args...).Output()
	if err != nil {
		return nil // not everybody may read the journal
	}
	why, next := "", ""
	for line := range strings.Lines(string(out)) {
		if said, ok := strings.CutPrefix(line, "dfsd: "); ok {
			why, next = strings.TrimSpace(said), ""
		} else if said, ok := strings.CutPrefix(line, "next: "); ok {
			next = strings.TrimSpace(said)
		}
	}
	if why == "" || next == "" {
		return nil
	}
	return cli.Hint(fault.Because("service", fault.Other, errors.New(why)), "%s", next)
}

// properties returns what systemd knows of the service.
func (s systemd) properties(ctx context.Context) (map[string]string, error) {
	out, err := s.ask(ctx, "show", unitName, "--property=LoadState,ActiveState,UnitFileState,MainPID,FragmentPath")
	known := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		known[name] = value
	}
	return known, err
}
