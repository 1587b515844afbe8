// Package clitest passes every spelling of a kind of value to every flag and setting of that kind. It finds them in the
// tree of commands, so a new one is covered at once. It also limits the length of each command's help.
package clitest

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
)

// spellings has texts of one meaning in each row, with "|" between them. Different rows have different meanings.
var spellings = map[string][]string{
	"switch":      {"true|yes|on|1|Y|TRUE| On\r", "false|no|off|none|0|n|Off|None"},
	"count":       {"12000|12,000|12'000"},
	"size":        {"200000000000|200GB|200 GB|200 gb|0.2TB|200,000,000,000", "1536M|1.5G|1.5 GiB|1.5g\r"},
	"rate":        {"50000000|50MB|50MB/s|50 MB/s|50 MBps|50MB/sec|400Mbit/s|400 Mbps|0.4Gbit", "2M|2MiB/s|2 M/s"},
	"duration":    {"90m|1h30m|1.5h|90 min|90 Minutes|1 hour 30 min", "336h|14d|2 weeks|2W"},
	"retention":   {"336h|14d|2 weeks|2W"},
	"time of day": {"23|23:00|11pm|11:00 PM", "03:00|3|3am|3 a.m."},
	"hours":       {"23-5|11pm-5am|23:00–05:00|11 PM to 5 AM|11pm - 5", "2-5|2-5am"},
	"moment":      {"10m|10 minutes|10 Minutes ago", "yesterday 17:00|Yesterday at 5pm"},
	"off":         {"off|none|no|false|OFF|None"},
	"no limit":    {"off|none|no|false|Unlimited"},
}

// ambiguousSpellings has texts that could mean two things.
var ambiguousSpellings = map[string][]string{
	"switch":    {"perhaps"},
	"size":      {"1,500 GB", "1.5"},
	"rate":      {"50Mb/s", "50MB/h"},
	"duration":  {"5", "6M"},
	"retention": {"none", "no", "false", "never", "forever", "unlimited"},
	"hours":     {"1-5pm"},
}

// parsers has the parsers that commands apply to their flags.
var parsers = map[string]func(string) (any, error){
	"size":        func(s string) (any, error) { return human.ParseSize(s) },
	"rate":        func(s string) (any, error) { return human.ParseRate(s) },
	"duration":    func(s string) (any, error) { return human.ParseDuration(s) },
	"retention":   func(s string) (any, error) { return human.ParseDuration(s) },
	"time of day": func(s string) (any, error) { return human.ParseTimeOfDay(s) },
	"hours":       func(s string) (any, error) { return clock.ParseHours(s) },
	"moment":      func(s string) (any, error) { return human.ParsePast(s, time.Unix(1e9, 0)) },
}

// unitPattern matches the default and the help of a flag that needs a kind.
var unitPattern = regexp.MustCompile(`(^|such as )\d+([smhdKMGT]|:00)\b|how long|this time|\sbytes\s`)

// checkSpellings gives the spellings of a flag's kind to read, which returns their meanings.
func checkSpellings(t *testing.T, where string, f *pflag.Flag, read func(text string) (any, error)) {
	t.Helper()
	var meanings []any
	for kind := range strings.SplitSeq(human.SyntaxOf(f).String(), " or ") {
		rows := spellings[kind]
		if kind == "keyword" && f.DefValue != "" {
			rows = []string{f.DefValue + "|" + strings.ToUpper(f.DefValue) + " "}
		}
		for _, row := range rows {
			texts := strings.Split(row, "|")
			want, _ := read(texts[0])
			if slices.Contains(meanings, want) {
				t.Errorf("%s %s: %q makes no difference", where, f.Name, texts[0])
			}
			meanings = append(meanings, want)
			for _, text := range texts {
				if got, err := read(text); err != nil || got != want {
					t.Errorf("%s %s: %q is %v (%v), but %q is %v", where, f.Name, text, got, err, texts[0], want)
				}
			}
		}

		for _, text := range ambiguousSpellings[kind] {
			if got, err := read(text); err == nil {
				t.Errorf("%s %s: %q is taken for %v", where, f.Name, text, got)
			}
		}
	}
}

// Flags tests the flags of all commands of a program. It runs none of them.
func Flags(t *testing.T, root *cobra.Command) {
	root.SetOut(io.Discard)
	root.SetArgs([]string{"--version"})
	cli.Main(t.Context(), root, io.Discard) // it completes the commands
	for queue := []*cobra.Command{root}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		if cmd := queue[0]; cmd.IsAvailableCommand() && !strings.Contains(cmd.CommandPath(), "completion") {
			cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { checkFlag(t, cmd, f) })
		}
	}
}

func checkFlag(t *testing.T, cmd *cobra.Command, f *pflag.Flag) {
	kind, _, _ := strings.Cut(human.SyntaxOf(f).String(), " or ")
	switch typ := f.Value.Type(); {
	case f.Name == "help", f.Name == "version", typ == "strings": // cobra's own, and settings that add up
		return
	case kind == "" && (typ == "bool" || typ == "duration"),
		kind == "" && typ == "string" && unitPattern.MatchString(f.DefValue+" "+f.Usage):
		t.Errorf("%s --%s has no kind: define it with human.FlagValueSyntax.Flag", cmd.CommandPath(), f.Name)
	}

	path := strings.Fields(cmd.CommandPath())[1:]
	checkSpellings(t, cmd.CommandPath(), f, func(text string) (any, error) {
		args := []string{"--" + f.Name + "=" + text}
		if words := strings.Fields(text); len(words) == 2 {
			args = append([]string{"--" + f.Name}, words...)
		}
		err := cmd.ParseFlags(human.JoinUnits(cmd.Root(), slices.Concat(path, args))[len(path):])
		if plain := f.Value.String(); err == nil && parsers[kind] != nil && plain != "" && plain != "off" {
			return parsers[kind](plain)
		}
		return f.Value.String(), err
	})
}

// Settings tests all settings of a peer: as flags, as variables, in dfsd.toml, and with `dfsd config set`.
func Settings(t *testing.T) {
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME", "APPDATA"} {
		t.Setenv(name, t.TempDir())
	}
	for where, apply := range settingSources {
		newPeerSettings("").flags.VisitAll(func(f *pflag.Flag) {
			data := t.TempDir()
			checkSpellings(t, where, f, func(text string) (any, error) {
				p := newPeerSettings(data)
				if err := apply(p, f.Name, text); err != nil {
					return nil, err
				}
				cfg, _, err := peerconf.Resolve(data, p.flags, p.lookupEnv)
				return cfg, err
			})
		})
	}
}

var settingSources = map[string]func(p peerSettings, name, text string) error{
	"flag": func(p peerSettings, name, text string) error { return p.flags.Set(name, text) },
	"variable": func(p peerSettings, name, text string) error {
		p.env["DFS_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))] = text
		return nil
	},
	"dfsd.toml": peerSettings.writeTOML,
	"config set": func(p peerSettings, name, text string) error {
		ch, err := peerconf.ParseChange(slices.Concat([]string{name}, strings.Fields(text), []string{"zone", "attic"}))
		if err != nil {
			return err
		}
		return p.writeTOML(name, ch.Set[name])
	},
}

// peerSettings has the sources of settings.
type peerSettings struct {
	data  string
	flags *pflag.FlagSet
	env   map[string]string
}

func newPeerSettings(data string) peerSettings {
	p := peerSettings{data, pflag.NewFlagSet("up", pflag.ContinueOnError), map[string]string{}}
	peerconf.AddFlags(p.flags)
	return p
}

func (p peerSettings) lookupEnv(name string) (string, bool) { return p.env[name], p.env[name] != "" }

func (p peerSettings) writeTOML(name, text string) error {
	return os.WriteFile(filepath.Join(p.data, "dfsd.toml"), fmt.Appendf(nil, "%s = %q\n", name, text), 0o600)
}
