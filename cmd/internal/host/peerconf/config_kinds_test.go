package peerconf

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

func TestSettingsAreNormalizedAndEchoedInWords(t *testing.T) {
	for _, c := range []struct{ typed, stored, answer string }{
		{"capacity=200 GB", "200 GB", "200 GB (200,000,000,000 bytes)"},
		{"capacity auto", "0", "0 (the free space)"},
		{"repair-rate 100 Mbit/s", "12.5MB", "12.5 MB (12,500,000 bytes) per second"},
		{"repair-rate 50mb", "50mb", "50 MB (50,000,000 bytes) per second"},
		{"repair-rate none", "0", "0 (no limit)"},
		{"upkeep-hours 11pm-5am", "23:00-5:00", "from 23:00 to 5:00 local time"},
		{"vote true", "yes", "yes"}, {"vote off", "no", "no"}, {"no-store on", "true", "true"},
		{"cache none", "off", "off"}, {"zone None", "None", "None"}, {"on-event false", "false", "false"},
	} {
		change, err := ParseChange(strings.Fields(c.typed))
		if err != nil {
			t.Fatalf("%s: %v", c.typed, err)
		}
		name := change.Names()[0]
		if answer := SettingInWords(name, change.Set[name]); change.Set[name] != c.stored || answer != c.answer {
			t.Errorf("%s is stored as %q, and the answer is %q", c.typed, change.Set[name], answer)
		}
	}
}

func TestOnlyOffDisablesAlerts(t *testing.T) {
	data := newDataDir(t)
	for typed, want := range map[string]string{"off": "", "Off": "", "false": "false", "none": "none"} {
		flags := parseFlags(t, "--on-event", typed)
		cfg, _, err := Resolve(data, flags, fakeEnv())
		if err != nil || cfg.OnEvent != want || HookSettings(data, true, flags, fakeEnv()).OnEvent != want ||
			(cfg.Warnings(false) == nil) != (want == "") {
			t.Errorf("%s: %q, %q, %v", typed, cfg.OnEvent, cfg.Warnings(false), err)
		}
	}
}

func TestJoinUnitsJoinsOnlyNumberAndUnit(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "h", "")
	root := &cobra.Command{}
	human.Timeout.Flag(root.Flags(), "for", "", "")
	root.Flags().String("name", "", "")
	for line, joins := range map[string]int{
		"--for 5 d":      1,
		"--for=5 min x":  1,
		"--for 5":        0,
		"--for":          0,
		"--for 0 d":      0,
		"--for 5m s":     0,
		"--for 5 h":      0,
		"--name 5 d":     0,
		"-- x --for 5 d": 0,
		"for 5 d":        0,
	} {
		args := strings.Fields(line)
		if got := human.JoinUnits(root, args); len(got) != len(args)-joins || strings.Join(got, " ") != line {
			t.Errorf("%s: %q", line, got)
		}
	}
}

func TestUIDColonGIDMappingIsRefusedOrWarnedOf(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("accounts have no numbers there")
	}
	const explanation = "looks like user 1000 with group 1002, but means "
	data := newDataDir(t)
	for _, name := range []string{"map-user", "map-group"} {
		_, err := ParseChange([]string{name, "7=8", name, "1001=1000:1002"})
		if cli.ExitCode(err) != cli.Usage || !strings.Contains(fault.Text(err), explanation) {
			t.Errorf("config set %s: %v", name, err)
		}
		if _, err := ParseChange([]string{name, "1001=ann2:1002"}); err != nil {
			t.Error(err)
		}

		writeFile(t, filepath.Join(data, "dfsd.toml"), name+` = "1001=1000:1002"`)
		cfg, _, err := Resolve(data, parseFlags(t), fakeEnv())
		if err != nil || cfg.MapUser+cfg.MapGroup != "1001=1000:1002" ||
			!strings.Contains(strings.Join(cfg.Warnings(false), ""), explanation) {
			t.Errorf("a stored %s: %v, %q", name, err, cfg.Warnings(false))
		}
	}
}

func FuzzSpellings(f *testing.F) {
	f.Add("0.4 Gbit/s")
	f.Add("today at 11:30 pm")
	f.Add("capacity 200 GB upkeep-hours=11pm to 5")
	f.Fuzz(func(t *testing.T, text string) {
		if size, err := human.ParseSize(text); err == nil {
			if rate, err := human.ParseRate(text); err != nil || rate != size {
				t.Errorf("%q is the size %d, but the rate %d: %v", text, size, rate, err)
			}
		}
		for _, s := range settings {
			if plain := s.normalize(text); s.normalize(plain) != plain {
				t.Errorf("%s %q is stored as %q, and read as %q", s.name, text, plain, s.normalize(plain))
			}
		}
		human.EndOf(text, time.Time{})
		ParseChange(strings.Fields(text))
	})
}
