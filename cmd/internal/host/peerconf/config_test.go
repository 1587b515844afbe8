package peerconf

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"dfs/net/fault"
)

// newDataDir gives the test its own home directory, and returns a data directory in it.
func newDataDir(t *testing.T) string {
	t.Helper()
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", filepath.Join(home, "config"))
	t.Setenv("XDG_DATA_HOME", filepath.Join(home, "data"))
	data := filepath.Join(home, "peer")
	if err := os.MkdirAll(data, 0o700); err != nil {
		t.Fatal(err)
	}
	return data
}

func parseFlags(t *testing.T, args ...string) *pflag.FlagSet {
	t.Helper()
	flags := pflag.NewFlagSet("up", pflag.ContinueOnError)
	AddFlags(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return flags
}

func fakeEnv(pairs ...string) EnvLookup {
	return func(name string) (string, bool) {
		for i := 0; i < len(pairs); i += 2 {
			if pairs[i] == name {
				return pairs[i+1], true
			}
		}
		return "", false
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestUnsetSettingsGetDefaults(t *testing.T) {
	data := newDataDir(t)
	cfg, toRemember, err := Resolve(data, parseFlags(t, "--mount", "/m"), fakeEnv())
	if err != nil {
		t.Fatal(err)
	}
	if cfg.Data != data || cfg.Mount != "/m" || cfg.Listen != ":9001" || cfg.HTTP != "127.0.0.1:7420" ||
		cfg.Plane != "127.0.0.1:9000" ||
		cfg.WhenCutOff != "fail" || cfg.CutOffAfter != 15*time.Second || cfg.Copies != 0 || cfg.Name == "" ||
		cfg.AllowOther != (os.Geteuid() == 0) || len(toRemember) != 1 {
		t.Errorf("%+v, keep %v", cfg, toRemember)
	}
}

func TestSettingSourcesApplyInOrderOfPrecedence(t *testing.T) {
	data := newDataDir(t)
	if err := RememberFlags(data, map[string]string{"zone": "memory", "copies": "1"}); err != nil {
		t.Fatal(err)
	}

	resolveZone := func(args []string, vars ...string) string {
		t.Helper()
		cfg, _, err := Resolve(data, parseFlags(t, args...), fakeEnv(vars...))
		if err != nil {
			t.Fatal(err)
		}
		return cfg.Zone
	}

	if zone := resolveZone(nil); zone != "memory" {
		t.Errorf("remembered: %q", zone)
	}

	userDir, err := ConfigDir()
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(userDir, "dfsd.toml"), `zone = "user"`)
	if zone := resolveZone(nil); zone != "user" {
		t.Errorf("user's file: %q", zone)
	}

	writeFile(t, filepath.Join(data, "dfsd.toml"), "zone = \"file\"\ncopies = 3\nno-mount = true\n")
	if zone := resolveZone(nil); zone != "file" {
		t.Errorf("file: %q", zone)
	}

	if zone := resolveZone(nil, "DFS_ZONE", "variable"); zone != "variable" {
		t.Errorf("variable: %q", zone)
	}
	if zone := resolveZone([]string{"--zone", "flag"}, "DFS_ZONE", "variable"); zone != "flag" {
		t.Errorf("flag: %q", zone)
	}

	cfg, _, err := Resolve(data, parseFlags(t), fakeEnv("DFS_WHEN_CUT_OFF", "wait"))
	if err != nil || cfg.Copies != 3 || !cfg.NoMount || cfg.WhenCutOff != "wait" {
		t.Errorf("%+v, %v", cfg, err)
	}
}

func TestFlagsAreRememberedAndOverruled(t *testing.T) {
	data := newDataDir(t)
	_, toRemember, err := Resolve(data, parseFlags(t, "--mount", "/m", "--listen", "127.0.0.1:0"),
		fakeEnv("DFS_ZONE", "z"))
	if err != nil {
		t.Fatal(err)
	}
	if IsKnownPeer(data) {
		t.Error("known before anything was remembered")
	}

	if err := RememberFlags(data, toRemember); err != nil {
		t.Fatal(err)
	}
	cfg, _, err := Resolve(data, parseFlags(t), fakeEnv())
	if err != nil || cfg.Mount != "/m" || cfg.Listen != "127.0.0.1:0" || cfg.Zone != "z" || !IsKnownPeer(data) {
		t.Errorf("%+v, %v", cfg, err)
	}

	_, toRemember, err = Resolve(data, parseFlags(t, "--no-mount"), fakeEnv())
	if err != nil {
		t.Fatal(err)
	}
	if err := RememberFlags(data, toRemember); err != nil {
		t.Fatal(err)
	}
	if cfg, _, err := Resolve(data, parseFlags(t), fakeEnv()); err != nil || cfg.Mount != "" || !cfg.NoMount {
		t.Errorf("after --no-mount: %+v, %v", cfg, err)
	}

	if cfg, _, err := Resolve(data, parseFlags(t, "--mount", "/n"), fakeEnv()); err != nil ||
		cfg.Mount != "/n" || cfg.NoMount {
		t.Errorf("after --mount: %+v, %v", cfg, err)
	}
}

func TestInotifySettingAcceptsSynonyms(t *testing.T) {
	data := newDataDir(t)
	for typed, want := range map[string]string{
		`"Watched"`: "watched",
		`" ALL "`:   "all",
		`"on"`:      "watched",
		`"yes"`:     "watched",
		"true":      "watched",
		`"Off"`:     "off",
		`"no"`:      "off",
		"false":     "off",
		"0":         "off",
	} {
		writeFile(t, filepath.Join(data, "dfsd.toml"), "inotify = "+typed)
		if cfg, _, err := Resolve(data, parseFlags(t), fakeEnv()); err != nil || cfg.Inotify != want {
			t.Errorf("%s is %q, want %s: %v", typed, cfg.Inotify, want, err)
		}
	}
}

func TestInvalidSettingsAreRefused(t *testing.T) {
	data := newDataDir(t)
	for _, args := range [][]string{
		{"--listen", "nowhere"}, {"--listen", "h:99999"}, {"--listen", "off"}, {"--capacity", "much"},
		{"--copies", "-1"}, {"--inotify", "some"},
		{"--when-cut-off", "cry"}, {"--cut-off-after", "x"}, {"--log-level", "loud"}, {"--name", "a b"},
		{"--http", "h"}, {"--advertise", "a b"}, {"--advertise", "h:0"}, {"--advertise", "0.0.0.0"},
		{"--tracker", "a,"},
		{"--plane-open", "--plane", ":9000"},
	} {
		if _, _, err := Resolve(data, parseFlags(t, args...), fakeEnv()); !errors.Is(err, fault.Invalid) {
			t.Errorf("%v: %v", args, err)
		}
	}

	for _, text := range []string{"zoone = 1", "zone = [1]", "zone ="} {
		writeFile(t, filepath.Join(data, "dfsd.toml"), text)
		if _, _, err := Resolve(data, parseFlags(t), fakeEnv()); !errors.Is(err, fault.Invalid) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestDataDirComesFromFlagEnvOrDefault(t *testing.T) {
	newDataDir(t)
	want, err := DataDir()
	if err != nil {
		t.Fatal(err)
	}

	if got, err := ResolveData(parseFlags(t), fakeEnv()); err != nil || got != want {
		t.Errorf("default %q, %v; want %q", got, err, want)
	}
	if got, err := ResolveData(parseFlags(t), fakeEnv("DFS_DATA", "/v")); err != nil ||
		got != filepath.FromSlash("/v") {
		t.Errorf("variable %q, %v", got, err)
	}
	if got, err := ResolveData(parseFlags(t, "--data", "/f"), fakeEnv("DFS_DATA", "/v")); err != nil ||
		got != filepath.FromSlash("/f") {
		t.Errorf("flag %q, %v", got, err)
	}
}

// A leading ~ is the user's home in every source of a path. A ~ elsewhere is a name.
func TestLeadingTildeExpandsInEverySource(t *testing.T) {
	data := newDataDir(t)
	home := filepath.Dir(data)
	userDir, err := ConfigDir()
	if err != nil {
		t.Fatal(err)
	}

	resolveMount := func(args []string, vars ...string) string {
		t.Helper()
		c, _, err := Resolve(data, parseFlags(t, args...), fakeEnv(vars...))
		if err != nil {
			t.Fatal(err)
		}
		return c.Mount
	}

	want := ResolveMountPoint(filepath.Join(home, "dfs"))
	if got := resolveMount([]string{"--mount=~/dfs"}); got != want {
		t.Errorf("flag: %s", got)
	}
	if got := resolveMount(nil, "DFS_MOUNT", "~/dfs"); got != want {
		t.Errorf("variable: %s", got)
	}
	if got := resolveMount([]string{"--mount=~"}); got != ResolveMountPoint(home) {
		t.Errorf("~ alone: %s", got)
	}
	if got := resolveMount([]string{"--mount=/a/~/b~"}); got != "/a/~/b~" {
		t.Errorf("~ as a name: %s", got)
	}

	writeFile(t, filepath.Join(data, "dfsd.toml"), `mount = "~/dfs"`)
	if got := resolveMount(nil); got != want {
		t.Errorf("file: %s", got)
	}

	writeFile(t, filepath.Join(userDir, "dfsd.toml"), `data = "~/peer"`)
	for _, c := range []struct {
		args []string
		env  EnvLookup
	}{{nil, fakeEnv()}, {nil, fakeEnv("DFS_DATA", "~/peer")}, {[]string{"--data=~/peer"}, fakeEnv()}} {
		if got, err := ResolveData(parseFlags(t, c.args...), c.env); err != nil || got != data {
			t.Errorf("data with %v: %s, %v", c.args, got, err)
		}
	}

	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	dir := PathFlag(flags, "dir", "run", "")
	if err := flags.Parse([]string{"--dir=~/peer"}); err != nil || *dir != data {
		t.Errorf("any flag for a path: %s, %v", *dir, err)
	}
}

// To join again after dfsd leave, people remove the data directory, and with it the link to the settings in /etc.
func TestMachineSettingsApplyAfterDataDirIsRemoved(t *testing.T) {
	newDataDir(t)
	realData := machineData
	realFile := machineFile
	t.Cleanup(func() { machineData, machineFile = realData, realFile })
	machineData = t.TempDir()
	machineFile = filepath.Join(t.TempDir(), "dfsd.toml")
	writeFile(t, machineFile, `name = "of-etc"`)

	if cfg, _, err := Resolve(machineData, parseFlags(t), fakeEnv()); err != nil || cfg.Name != "of-etc" {
		t.Errorf("without the link: %q, %v", cfg.Name, err)
	}
	if cfg, _, err := Resolve(t.TempDir(), parseFlags(t), fakeEnv()); err != nil || cfg.Name == "of-etc" {
		t.Errorf("another peer: %q, %v", cfg.Name, err)
	}

	writeFile(t, filepath.Join(machineData, "dfsd.toml"), `name = "of-data"`)
	if cfg, _, err := Resolve(machineData, parseFlags(t), fakeEnv()); err != nil || cfg.Name != "of-data" {
		t.Errorf("with a file of its own: %q, %v", cfg.Name, err)
	}
}

func TestAmountsWithoutUnitAreRefusedFromEverySource(t *testing.T) {
	for name, least := range map[string]string{"capacity": "1M", "repair-rate": "10kB"} {
		data := newDataDir(t)
		check := func(source string, refused bool, env EnvLookup, args ...string) {
			t.Helper()
			if _, _, err := Resolve(data, parseFlags(t, args...), env); errors.Is(err, fault.Invalid) != refused {
				t.Errorf("%s from %s: got %v, want a refusal: %v", name, source, err, refused)
			}
		}

		check("a flag", true, fakeEnv(), "--"+name, "200")
		check("a variable", true, fakeEnv(envName(name), "200"))
		check("a flag with the least value", false, fakeEnv(), "--"+name, least)
		check("a flag with 0", false, fakeEnv(), "--"+name, "0")

		if err := RememberFlags(data, map[string]string{name: "200"}); err != nil {
			t.Fatal(err)
		}
		check("an earlier start", true, fakeEnv())
		check("a flag that overrules it", false, fakeEnv(), "--"+name, "200M")

		if err := RememberFlags(data, map[string]string{}); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(data, "dfsd.toml"), name+" = 200")
		check("the file of a known peer", true, fakeEnv())
	}
}

func TestInvalidValueErrorNamesItsSource(t *testing.T) {
	data := newDataDir(t)
	for want, args := range map[string][]string{"DFS_REPAIR_RATE": nil, "--repair-rate": {"--repair-rate=quick"}} {
		_, _, err := Resolve(data, parseFlags(t, args...), fakeEnv("DFS_REPAIR_RATE", "fast"))
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestReplicasIsAliasOfCopies(t *testing.T) {
	flags := pflag.NewFlagSet("up", pflag.ContinueOnError)
	AddFlags(flags)
	if err := flags.Parse([]string{"--replicas", "3"}); err != nil || flags.Lookup("copies").Value.String() != "3" {
		t.Errorf("--replicas: %v", err)
	}
	if got, err := parseTOML("dfsd.toml", []byte("replicas = 3")); err != nil || got["copies"] != "3" {
		t.Errorf("in the file: %v, %v", got, err)
	}
	if got, err := parseTOML("dfsd.toml", []byte("replicas = 3\ncopies = 2")); err == nil {
		t.Errorf("both: %v", got)
	}
}
