package peerconf

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"dfs/cluster/people"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/fs/history/trash"
	"dfs/net/clock"
	"dfs/net/fault"
)

var (
	// looseSetting matches a name and a value as people write them in other files, or on the command line.
	looseSetting = regexp.MustCompile(`^-*([\w-]+)\s*[=:]?\s*(".*?"|'.*?'|.*?)(?:\s+#.*)?$`)
	looseQuotes  = regexp.MustCompile(`^["“„”]([^"“”]*)["“”]?$|^['‘]([^'’]*)['’]?$`)

	mailAddress = regexp.MustCompile(`^(mailto:\S+|[^\s/\\@]+@[\pL\d.-]+([,; ]+[^\s/@]+@[\pL\d.-]+)*)$`)
	webAddress  = regexp.MustCompile(`^(\w+://|www\.|[\w-]+(\.[\w-]+)+/|[\w.-]{2,}:\d+)\S*$`)
)

// syntaxError returns the error for a settings file that is not TOML. If the intent of the wrong line is clear, the
// next step is that line as it should be written.
func syntaxError(path, text string, err error) error {
	lines := strings.Split(text, "\n")
	if parse, ok := errors.AsType[toml.ParseError](err); ok {
		// For a mistake at a line break, the parser's number may be off by one.
		for n := max(1, parse.Position.Line-1); n <= min(len(lines), parse.Position.Line+1); n++ {
			line := strings.TrimSpace(lines[n-1])
			if corrected := correctLine(line); corrected != "" && isTOML(corrected) && !isTOML(line) {
				return cli.Hint(fault.New("settings", fault.Invalid, "%s: line %d is not valid TOML", path, n),
					"write it as: %s", corrected)
			}
		}
	}
	return fault.New("settings", fault.Invalid, "%s: %v", path, err)
}

func isTOML(line string) bool { return toml.Unmarshal([]byte(line), new(map[string]any)) == nil }

// correctLine returns a loosely written setting as TOML, or "".
func correctLine(line string) string {
	m := looseSetting.FindStringSubmatch(line)
	if m == nil {
		return ""
	}

	name := strings.ReplaceAll(strings.ToLower(m[1]), "_", "-")
	value := m[2]
	i := slices.IndexFunc(settings, func(s settingDef) bool { return s.name == name })
	switch {
	case i < 0 && name != "data", value == "" && strings.Contains(line, "="), strings.HasPrefix(value, "#"):
		return ""
	case i >= 0 && settings[i].isSwitch:
		on, err := human.ParseSwitch(cmp.Or(value, "true"))
		if err != nil {
			return ""
		}
		value = strconv.FormatBool(on)
	case name == "disk" && strings.HasPrefix(value, "["):
		list, closed := strings.CutSuffix(value[1:], "]")
		if !closed {
			return ""
		}
		disks := human.SplitSettings(list)
		for k, d := range disks {
			disks[k] = tomlString(strings.TrimSpace(d))
		}
		value = "[" + strings.Join(disks, ", ") + "]"
	case value != "":
		value = tomlString(value)
	}
	return name + " = " + value
}

// tomlString puts a value into the right quotes. Single ones keep the backslashes of Windows readable.
func tomlString(value string) string {
	value = looseQuotes.ReplaceAllString(value, "$1$2")
	if strings.ContainsAny(value, `\"`) && !strings.Contains(value, "'") {
		return "'" + value + "'"
	}
	return strconv.Quote(value)
}

// Warnings explains the settings that are valid, but probably do not mean what the user thinks. createsCluster says
// that this start creates the cluster. The warnings do not repeat OnEvent, which may contain a secret.
func (c *Config) Warnings(createsCluster bool) (warnings []string) {
	if createsCluster && c.Trash > 0 && c.Trash < 3600 && c.Trash%60 == 0 {
		warnings = append(warnings, fmt.Sprintf("--trash means %s; for months: dfsctl trash keep DIR %dmo",
			clock.InWords(trash.FormatRetention(c.Trash)), c.Trash/60))
	}

	for _, k := range []people.Kind{people.User, people.Group} {
		if err := checkAmbiguousPair(k, *c.mapOf(k)); err != nil {
			warnings = append(warnings, fault.Text(err)+"; "+fault.NextStep(err))
		}
	}

	warnings = append(warnings, c.taskGroupWarnings()...)
	warnings = append(warnings, c.taskSandboxWarnings()...)
	warnings = append(warnings, c.taskPathWarnings()...)
	warnings = append(warnings, c.ssdWarnings()...)
	for _, s := range []struct{ name, text string }{
		{"advertise", c.Advertise}, {"tracker", c.Trackers}, {"zone", c.Zone},
	} {
		if human.IsOff(s.text) {
			warnings = append(warnings, fmt.Sprintf("--%s takes %q as a name; for none: dfsd config unset %[1]s",
				s.name, s.text))
		}
	}

	switch hook := strings.TrimSpace(c.OnEvent); {
	case strings.HasPrefix(c.OnEvent, "http://"), strings.HasPrefix(c.OnEvent, "https://"):
	case human.IsOff(hook), human.IsOn(hook):
		warnings = append(warnings,
			"--on-event looks like a switch, but is run as a command: for no alerts write --on-event off")
	case mailAddress.MatchString(hook):
		warnings = append(warnings,
			"--on-event looks like a mail address, but is run as a command, so no mail is sent: "+
				"write --on-event 'mail -s dfs ADDRESS'")
	case webAddress.MatchString(hook):
		warnings = append(warnings, "--on-event looks like a web address, but is run as a command: "+
			"begin it with https:// or http://")
	}
	return warnings
}
