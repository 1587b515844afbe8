//go:build linux

package peerconf

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/pflag"
)

// A peer that has a service is started through that service, not in the terminal.
func TestStartCommandUsesEnabledService(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	defer func(old string) { enabledUnit = old }(enabledUnit)
	enabledUnit = filepath.Join(home, "system.service")

	userUnit := filepath.Join(home, ".config/systemd/user/default.target.wants/dfsd.service")
	if err := os.MkdirAll(filepath.Dir(userUnit), 0o700); err != nil {
		t.Fatal(err)
	}
	for unit, data := range map[string]string{enabledUnit: home + "/100%%", userUnit: "%h/own"} {
		if err := os.WriteFile(unit, []byte("[Unit]\nRequiresMountsFor="+data+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for data, want := range map[string]string{
		home + "/100%":  "sudo systemctl start dfsd",
		home + "/own":   "systemctl --user start dfsd",
		home + "/other": "dfsd up --data " + home + "/other",
	} {
		if got := StartCommand(data); got != want {
			t.Errorf("%s: %q, want %q", data, got, want)
		}
	}

	t.Setenv("XDG_DATA_HOME", home)
	defer func(old string) { machineData = old }(machineData)
	machineData = filepath.Join(home, "none")
	got, err := ExistingData(new(pflag.FlagSet), func(string) (string, bool) { return "", false })
	if got != home+"/own" {
		t.Errorf("commands use %q, %v, and not the user's service", got, err)
	}
}

// For a user without a peer, commands use the machine's service, unless the user names a data directory.
func TestExistingDataFallsBackToMachineService(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("XDG_DATA_HOME", home)
	defer func(unit, data string) {
		enabledUnit = unit
		machineData = data
	}(enabledUnit, machineData)
	enabledUnit, machineData = filepath.Join(home, "system.service"), filepath.Join(home, "none")

	check := func(what, named, want string) {
		t.Helper()
		got, err := ExistingData(pflag.NewFlagSet("", pflag.ContinueOnError), func(name string) (string, bool) {
			return named, name == "DFS_DATA" && named != ""
		})
		if got != want || err != nil {
			t.Errorf("%s: %q, %v, want %q", what, got, err, want)
		}
	}

	userData := filepath.Join(home, "dfs")
	check("no service", "", userData)
	if err := os.WriteFile(enabledUnit, []byte("RequiresMountsFor=/srv/dfs\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	check("a service", "", "/srv/dfs")
	check("a named directory", userData, userData)

	writeFile(t, filepath.Join(userData, "identity", "key.pem"), "")
	writeFile(t, filepath.Join(userData, UpLock), "1\n")
	check("after a failed join", "", "/srv/dfs")
	writeFile(t, filepath.Join(userData, "identity", "cluster.json"), "")
	check("an own peer", "", userData)
}

func TestServiceUnitLocatesMovedDataDir(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("XDG_DATA_HOME", home)
	defer func(unit, data string) {
		enabledUnit = unit
		machineData = data
	}(enabledUnit, machineData)
	units := filepath.Join(home, ".config/systemd/user")
	enabledUnit = filepath.Join(units, "default.target.wants/dfsd.service")
	machineData = filepath.Join(home, "none")
	old, moved := filepath.Join(home, "dfs"), filepath.Join(home, "moved")

	check := func(what, want string) {
		t.Helper()
		if got, err := ResolveData(parseFlags(t), fakeEnv()); got != want || err != nil {
			t.Errorf("%s: %q, %v, want %q", what, got, err, want)
		}
	}

	for _, data := range []string{old, moved} {
		writeFile(t, filepath.Join(data, flagsFile), "{}")
		writeFile(t, filepath.Join(data, "identity/key.pem"), "key")
	}

	writeFile(t, filepath.Join(units, "dfsd.service"), "RequiresMountsFor="+moved)
	check("a disabled service", old)
	writeFile(t, enabledUnit, "RequiresMountsFor="+old) // the unit of a package
	check("beside the old copy", moved)
	writeFile(t, filepath.Join(old, "identity/key.pem"), "another key")
	check("beside another peer", old)
}
