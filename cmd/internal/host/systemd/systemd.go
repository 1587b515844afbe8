// Package systemd talks to the service manager of Linux, and writes words for its units.
package systemd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// MachineUnits is the directory of the administrator's units. It is a variable for tests.
var MachineUnits = "/etc/systemd/system"

// Service is a unit of the machine's manager, or of this user's.
type Service struct {
	Unit       string
	User       bool
	Program    string // the word with which the service's errors begin
	Foreground string // the command that does the same without a service
}

// Systemctl runs systemctl and returns its output.
func (s Service) Systemctl(ctx context.Context, args ...string) (string, error) {
	verb := args[0]
	if s.User {
		args = append([]string{"--user"}, args...)
	}

	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()

	if errors.Is(err, exec.ErrNotFound) {
		return "", s.MissingError("there is no systemctl")
	}
	if err != nil && verb == "show" { // systemctl accepts every unit name if there is a manager
		why, _, _ := strings.Cut(strings.TrimSpace(stderr.String()), "\n")
		if s.User { // as after su, which starts no manager for the user
			return "", cli.Hint(fault.New("service", fault.Unsupported, "this user has no systemd: %s", why),
				"the same command with sudo, for a service of the machine; or %s, which stays in the foreground",
				s.Foreground)
		}
		return "", s.MissingError(strings.TrimSuffix(why, "."))
	}
	if err != nil {
		return strings.TrimSpace(string(out)), fault.New("systemctl "+strings.Join(args, " "), fault.Other, "%s",
			strings.TrimSpace(stderr.String()+" "+err.Error()))
	}
	return strings.TrimSpace(string(out)), nil
}

// MissingError returns the error for a machine without systemd.
func (s Service) MissingError(why string) error {
	return cli.Hint(fault.New("service", fault.Unsupported, "%s: services need systemd", why),
		"%s, which stays in the foreground", s.Foreground)
}

// UnitDir returns the directory for units of the administrator or the user.
func (s Service) UnitDir() (string, error) {
	if !s.User {
		return MachineUnits, nil
	}
	config, err := peerconf.ConfigDir()
	return filepath.Join(filepath.Dir(config), "systemd", "user"), err
}

// Lingers reports whether the service's manager also runs without a login.
func (s Service) Lingers() bool {
	me, err := user.Current()
	if err == nil {
		_, err = os.Stat(filepath.Join("/var/lib/systemd/linger", me.Username))
	}
	return !s.User || err == nil
}

// LogCommand returns the command that shows the service's output.
func (s Service) LogCommand() string {
	name := strings.TrimSuffix(s.Unit, ".service")
	if s.User {
		return "journalctl --user -u " + name
	}
	return "journalctl -u " + name
}

// Reason returns the last error that the service has printed since then, with its next step, or nil.
func (s Service) Reason(ctx context.Context, since time.Time) error {
	args := []string{"--unit", s.Unit}
	if s.User {
		args = []string{"--user-unit", s.Unit}
	}
	args = append(args, "--output=cat", "--no-pager", "--lines=100", fmt.Sprintf("--since=@%d", since.Unix()))
	out, err := exec.CommandContext(ctx, "journalctl", args...).Output()
	if err != nil {
		return nil // not everybody may read the journal
	}
	return peerconf.LastError(s.Program, string(out))
}

// Properties returns what systemd knows of the service.
func (s Service) Properties(ctx context.Context) (map[string]string, error) {
	out, err := s.Systemctl(ctx, "show", s.Unit, "--property=LoadState,ActiveState,UnitFileState,MainPID,FragmentPath")
	props := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		props[name] = value
	}
	return props, err
}

// Install writes and enables a unit, and returns when its service is ready.
func (s Service) Install(ctx context.Context, file, text string) error {
	err := os.MkdirAll(filepath.Dir(file), 0o755)
	if err == nil {
		err = os.WriteFile(file, []byte(text), 0o644)
	}
	err = oserr.Wrap("service", err)
	for _, args := range [][]string{{"daemon-reload"}, {"enable", s.Unit}, {"restart", s.Unit}} {
		if err == nil {
			_, err = s.Systemctl(ctx, args...)
		}
	}
	return err
}

// Remove undoes Install.
func (s Service) Remove(ctx context.Context, file string) error {
	if _, err := s.Systemctl(ctx, "disable", "--now", s.Unit); err != nil {
		return cli.Hint(err, "%s", s.LogCommand())
	}
	if err := os.Remove(file); err != nil {
		return oserr.Wrap("service", err)
	}
	_, err := s.Systemctl(ctx, "daemon-reload")
	return err
}

// Notify sends a state to the manager's socket, the value of NOTIFY_SOCKET (sd_notify(3)); "": there is none. If the
// manager cannot be reached, it finds out by itself what happens to this process.
func Notify(socket, state string) {
	if socket == "" {
		return
	}
	if c, err := net.Dial("unixgram", socket); err == nil {
		c.Write([]byte(state))
		c.Close()
	}
}

// QuotePath writes a path in a list of paths. Unlike in a command line, a dollar sign has no meaning there.
func QuotePath(name string) string {
	if name = EscapeSpecifiers(name); !strings.ContainsAny(name, " \t\"'\\") {
		return name
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
}

// QuoteWord writes one word of a command line in a unit. It may have any bytes.
func QuoteWord(word string) string {
	word = EscapeSpecifiers(word)
	printable := cli.Printable(word) == word
	if printable && word != "" && !strings.ContainsAny(word, " \"'\\$;") {
		return word
	}
	var b strings.Builder
	for _, c := range []byte(strings.NewReplacer(`\`, `\\`, `"`, `\"`, `$`, `$$`).Replace(word)) {
		if !printable && (c < ' ' || c > '~') {
			fmt.Fprintf(&b, `\x%02x`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return `"` + b.String() + `"`
}

// EscapeSpecifiers doubles percent signs, which begin specifiers.
func EscapeSpecifiers(text string) string { return strings.ReplaceAll(text, "%", "%%") }
