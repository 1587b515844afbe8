package peerconf

import (
	"cmp"
	"os"
	"regexp"
	"runtime"
	"strings"

	"dfs/cluster/people"
	"dfs/cluster/people/nss"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// mapSetting returns --map-user or --map-group.
func mapSetting(k people.Kind) settingDef {
	return settingDef{
		name:   k.Setting(),
		isList: true,
		syntax: human.TextOrOff,
		usage:  "HERE=DRIVE: map a local " + string(k) + "'s ID, as in NAME=1000; repeatable",
		set: func(c *Config, s string) error {
			m, err := people.Parse(k, s)
			*c.mapOf(k) = cmp.Or(m.String(), "off")
			if m != nil && runtime.GOOS == "windows" {
				return cli.Hint(fault.New(string(k), fault.Invalid, "Windows accounts have no UIDs on the drive"),
					"--%s off", k.Setting())
			}
			return err
		},
	}
}

// numberAsAlias matches a pair such as ann=1000:1002.
var numberAsAlias = regexp.MustCompile(`([^,\s=]+)=(\d+):([^,\s]+)`)

// checkAmbiguousPair returns an error if a map has a pair that looks like the UID:GID of chown. people.Parse reads it
// as ALIAS:NUMBER, which gives the account's files to somebody else. A peer that has such a map must still start.
func checkAmbiguousPair(k people.Kind, text string) error {
	m := numberAsAlias.FindStringSubmatch(text)
	if m == nil {
		return nil
	}
	pair := m[0]
	localName := m[1]
	first := m[2]
	second := m[3]
	err := fault.New(k.Setting(), fault.Invalid,
		"%s looks like user %s with group %s, but means %s %[3]s of the drive, whose name elsewhere is %[2]q",
		pair, first, second, k)
	if k == people.Group {
		return cli.Hint(err, "write only the group's number: map-group %s=%s", localName, second)
	}
	return cli.Hint(err, "for a user and a group write map-user %s=%s map-group GROUP=%s; "+
		"for user %[3]s write map-user %[1]s=%[3]s", localName, first, second)
}

func (c *Config) mapOf(k people.Kind) *string {
	if k == people.Group {
		return &c.MapGroup
	}
	return &c.MapUser
}

// replaceNamesByIDs replaces the names in the maps that are remembered. Otherwise the peer would not start again after
// one of these accounts was deleted.
func replaceNamesByIDs(flags map[string]string) {
	for _, k := range []people.Kind{people.User, people.Group} {
		if m, _ := people.Parse(k, flags[k.Setting()]); m != nil { // the setting reports errors
			flags[k.Setting()] = m.String()
		}
	}
}

// setTaskGroup does not look the group up: the peer must still start after the group was deleted.
func setTaskGroup(c *Config, s string) error {
	c.TaskGroup = s
	if s == "off" {
		c.TaskGroup = ""
	}
	if strings.ContainsAny(s, ",:") {
		return fault.New("task-group", fault.Invalid, "%q: the name or number of one group, or off", s)
	}
	return nil
}

// taskGroupWarnings says why the task-group lets nobody run tasks.
func (c *Config) taskGroupWarnings() (warnings []string) {
	if c.TaskGroup == "" {
		return nil
	}
	if _, err := nss.LookupGroup(c.TaskGroup); err != nil && strings.Trim(c.TaskGroup, "0123456789") != "" {
		warnings = append(warnings,
			"--task-group: this machine has no group "+cli.ShellQuote(c.TaskGroup)+"; name another, or write off")
	}
	if os.Getuid() != 0 {
		warnings = append(warnings, "--task-group has no effect: only a peer that root runs can act for other users")
	}
	return warnings
}

// commaListFlagValue is the value of a flag that may be repeated.
type commaListFlagValue string

func (l *commaListFlagValue) String() string { return string(*l) }
func (l *commaListFlagValue) Type() string   { return "strings" }

func (l *commaListFlagValue) Set(s string) error {
	*l = commaListFlagValue(strings.TrimPrefix(string(*l)+","+s, ","))
	return nil
}
