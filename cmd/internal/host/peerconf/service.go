package peerconf

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// ExistingData is ResolveData for commands that need an existing peer. If the user has named none and has none, it
// returns the data directory of the user's service or the machine's, if there is one.
func ExistingData(f *pflag.FlagSet, env EnvLookup) (string, error) {
	data, err := ResolveData(f, env)
	named, _ := env(envName("data"))
	if service := cmp.Or(userServiceData(), MachineServiceData()); service != "" && named == "" && !f.Changed("data") &&
		(err != nil || hasOnlyFailedStart(data)) {
		return service, nil
	}
	return data, err
}

// serviceStartCommand returns the command that starts the service of the peer in data, or "" if the peer has none.
func serviceStartCommand(data string) string {
	if data == MachineServiceData() {
		return startMachineService
	}
	if data == userServiceData() {
		return "systemctl --user start dfsd"
	}
	return ""
}

// userServiceData returns the data directory of this user's enabled service, or "".
func userServiceData() string {
	config, err := ConfigDir()
	if err != nil {
		return ""
	}
	return dataOfUnit(filepath.Join(config, "../systemd/user/default.target.wants/dfsd.service"))
}

// dataOfUnit returns the data directory that the enabled unit of dfsd names, or "". The link that enables it may still
// lead to a package's unit, which an installed one overrides.
func dataOfUnit(link string) string {
	if _, err := os.Lstat(link); err != nil {
		return ""
	}
	text, err := os.ReadFile(filepath.Join(link, "../..", filepath.Base(link)))
	if err != nil {
		text, _ = os.ReadFile(link) // a broken link names nothing
	}
	for line := range strings.Lines(string(text)) {
		if data, ok := strings.CutPrefix(strings.TrimSpace(line), "RequiresMountsFor="); ok {
			if inner, quoted := strings.CutPrefix(data, `"`); quoted {
				data = strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(strings.TrimSuffix(inner, `"`))
			}
			home, _ := os.UserHomeDir()
			return strings.NewReplacer("%%", "%", "%h", home).Replace(data)
		}
	}
	return ""
}

// LastError returns the last error that PrintError has written for program into the log of a service, or nil.
func LastError(program, log string) error {
	why := ""
	next := ""
	inAdvice := false // indented lines continue it
	for line := range strings.Lines(log) {
		if text, ok := strings.CutPrefix(line, program+": "); ok {
			why = strings.TrimSpace(text)
			next = ""
		} else if text, ok := strings.CutPrefix(line, "next: "); ok {
			next = strings.TrimSpace(text)
		} else if inAdvice && strings.HasPrefix(line, "  ") {
			next += "\n" + strings.TrimRight(line, "\r\n")
			continue
		}
		inAdvice = strings.HasPrefix(line, "next: ")
	}
	if why == "" || next == "" {
		return nil
	}
	return cli.Hint(fault.WrapKind("service", fault.Other, errors.New(why)), "%s", next)
}
