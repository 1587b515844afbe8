package peerconf

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/BurntSushi/toml"
	"github.com/spf13/pflag"

	"dfs/blockstore/disk"
	"dfs/cluster/people"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// SecretSetting may contain a password or a token.
const SecretSetting = "on-event"

// creationOnly has the settings that only the creation of a cluster reads, and the commands that do their job later.
var creationOnly = map[string]string{"copies": "dfsctl layout set DIR copies=N", "trash": "dfsctl trash keep DIR TIME"}

// OnlyAtCreation reports whether only the creation of a cluster reads a setting.
func OnlyAtCreation(name string) bool { return creationOnly[name] != "" }

// SettingsChange is a request of `dfsd config`.
type SettingsChange struct {
	Set   map[string]string
	Unset []string
}

// Names returns the names of its settings.
func (ch SettingsChange) Names() []string {
	return append(slices.Sorted(maps.Keys(ch.Set)), ch.Unset...)
}

// ParseChange reads pairs of name and value. Relative paths begin in the current directory.
func ParseChange(args []string) (SettingsChange, error) {
	change := SettingsChange{Set: map[string]string{}}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	AddFlags(flags)
	for len(args) > 0 {
		args = append(strings.SplitN(args[0], "=", 2), args[1:]...) // NAME=VALUE, as in layouts and quotas
		setting, err := settingNamed(human.SettingName(args[0]))
		if err != nil {
			return change, err
		}

		if len(args) == 1 || (args[1] == "" && (setting.defaultText != "" || setting.isSwitch)) {
			return change, cli.Hint(fault.New(setting.name, fault.Invalid, "the value is missing"),
				"add it; for the default: dfsd config unset %s", setting.name)
		}

		var text string
		text, args = setting.syntax.CutValue(args[1:])
		switch {
		case !utf8.ValidString(text):
			return change, fault.New(setting.name, fault.Invalid, "the value is not UTF-8")
		case flags.Changed(setting.name) && !setting.isList && setting.name != "disk":
			return change, fault.New(setting.name, fault.Invalid, "it takes only one value")
		case flags.Set(setting.name, text) != nil: // only switches check their value here
			return change, human.SwitchError(setting.name, text)
		}

		change.Set[setting.name], err = absolutePaths(setting.name, flags.Lookup(setting.name).Value.String(), flags)
		if err != nil {
			return change, err
		}
	}
	return change, cmp.Or(checkAmbiguousPair(people.User, change.Set["map-user"]),
		checkAmbiguousPair(people.Group, change.Set["map-group"]))
}

// SettingInWords says how a setting understands a valid text: "6m" is "6 minutes". Texts without a unit stay.
func SettingInWords(name, text string) string {
	s, _ := settingNamed(name)
	text = s.normalize(text)
	switch {
	case text == "0" && s.zeroMeaning != "":
		return "0 (" + s.zeroMeaning + ")"
	case s.syntax.InWords(text) != "":
		return s.syntax.InWords(text)
	}
	return text
}

// Apply makes a change in memory, and returns the edits that store it. The caller checks the result with Config.
//
// A value goes into the peer's dfsd.toml if a dfsd.toml has the setting, and otherwise into flagsFile. The user's
// dfsd.toml stays as it is, because other peers may read it.
func (src *SettingSources) Apply(change SettingsChange) (FileEdits, error) {
	replaceNamesByIDs(change.Set)
	for _, name := range change.Names() {
		if err := src.checkChange(name, change); err != nil {
			return nil, err
		}
	}

	tomlEdit, err := newFileEdit(src.filePath)
	if err != nil {
		return nil, err
	}
	flagsEdit, err := newFileEdit(filepath.Join(src.dataDir, flagsFile))
	if err != nil {
		return nil, err
	}

	delete(src.storedValues, supersededBy(change.Set))
	for _, name := range change.Names() {
		text, isSet := change.Set[name]
		_, inFile := src.fileValues[name]
		_, inUser := src.userFileValues[name]
		switch {
		case !isSet:
			delete(src.storedValues, name)
			tomlEdit.New = replaceStatement(tomlEdit.New, name, "")
		case inFile && text == src.fileValues[name]:
		case inFile || inUser:
			tomlEdit.New = replaceStatement(tomlEdit.New, name, tomlStatement(name, text))
			tomlEdit.Private = tomlEdit.Private || name == SecretSetting
		default:
			src.storedValues[name] = text
		}
	}

	flagsEdit.Old = cmp.Or(flagsEdit.Old, "{}")
	flagsEdit.New = flagsText(src.storedValues)
	src.fileValues, err = parseTOML(src.filePath, []byte(tomlEdit.New))
	return slices.DeleteFunc(FileEdits{tomlEdit, flagsEdit}, func(e FileEdit) bool { return e.Old == e.New }), err
}

// checkChange checks one setting of a change by itself.
func (src *SettingSources) checkChange(name string, change SettingsChange) error {
	setting, err := settingNamed(name)
	if err != nil {
		return err
	}

	text, isSet := change.Set[name]
	overriddenBy := src.givenSource[name]
	if isSet && overriddenBy != "" && text == src.toRemember()[name] {
		overriddenBy = ""
	} else if isSet && name == supersededBy(src.givenValues) {
		overriddenBy = src.givenSource[map[string]string{"mount": "no-mount", "no-mount": "mount"}[name]]
	}

	switch current, _ := src.value(setting); {
	case OnlyAtCreation(name):
		return cli.Hint(fault.New(name, fault.Refused, "only the creation of a cluster reads this setting"), "%s",
			creationOnly[name])
	case overriddenBy != "":
		return cli.Hint(fault.New(name, fault.Refused, "the peer was started with %s, which overrides a stored value",
			overriddenBy),
			"dfsd stop, this command again, and a start without %s", overriddenBy)
	case !isSet && current.Source == FromFile && current.Where != src.filePath:
		return cli.Hint(fault.New(name, fault.Refused, "%s sets it for all peers of this user", current.Where),
			"delete its line there, then dfsd reload")
	case text == "":
		return nil
	case name == "listen" && strings.HasSuffix(text, ":0"):
		return cli.Hint(fault.New(name, fault.Invalid, "the other peers need a fixed port"), "name one, such as :9001")
	}

	c := Config{Data: src.dataDir}
	if err := setting.set(&c, setting.normalize(text)); err != nil {
		if strings.HasPrefix(fault.Text(err), name+": ") {
			return err
		}
		return fault.Wrap(name, err)
	}
	return nil
}

// tomlStatement returns a setting as TOML.
func tomlStatement(name, text string) string {
	var value any = text
	if s, _ := settingNamed(name); s.isSwitch {
		value, _ = human.ParseSwitch(text) // checkChange has checked both
	} else if name == "disk" {
		value = strings.Split(text, "\n")
	}
	line, _ := toml.Marshal(map[string]any{name: value}) // plain data
	return strings.TrimSpace(string(line))
}

// replaceStatement replaces or adds the statement of a setting in valid TOML; "" deletes it. All comments stay. A
// changed text is plain UTF-8.
func replaceStatement(saved, name, replacement string) string {
	text := cli.DecodeText(saved)
	start := 0
	end := 0
	for line := range strings.Lines(text) {
		end += len(line)
		var parsed map[string]any
		if toml.Unmarshal([]byte(text[start:end]), &parsed) != nil {
			continue // the value has more lines
		}
		if _, found := parsed[name]; found {
			if replacement = strings.TrimSpace(replacement + " " + commentsIn(text[start:end])); replacement != "" {
				replacement += line[len(strings.TrimRight(line, "\r\n")):]
			}
			return text[:start] + replacement + text[end:]
		}
		start = end
	}

	if replacement == "" {
		return saved
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + replacement + "\n"
}

// commentsIn returns the comments of one statement. The parser tells them from a # in a string.
func commentsIn(statement string) (comments string) {
	for i := 0; i < len(statement); i++ {
		if statement[i] == '#' && (isTOML(statement[:i]) || isTOML(statement[:i]+"]")) {
			comment, _, _ := strings.Cut(statement[i:], "\n")
			comments = comments + comment + "\n"
			i += len(comment)
		}
	}
	return comments
}

// FileEdit replaces the text of a file with settings.
type FileEdit struct {
	Path, Old, New string
	Private        bool // the file gets a secret, so other users lose their access
}

// newFileEdit returns a FileEdit that changes nothing yet. It follows links, such as that of the packages into /etc.
func newFileEdit(path string) (FileEdit, error) {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	text, err := os.ReadFile(path)
	if err != nil && !isMissing(err) {
		return FileEdit{}, oserr.Wrap("settings", err)
	}
	return FileEdit{Path: path, Old: string(text), New: string(text)}, nil
}

func (e FileEdit) write(text string) error {
	mode := os.FileMode(0o600)
	if info, err := os.Stat(e.Path); err == nil && !e.Private {
		mode = info.Mode().Perm()
	}
	err := disk.ReplaceWithMode(filepath.Dir(e.Path), filepath.Base(e.Path), []byte(text), mode)
	return cli.Hint(oserr.Wrap("settings", err), "edit %s, then dfsd reload", e.Path)
}

// FileEdits store one or more changes.
type FileEdits []FileEdit

// Write writes the files. After an error it restores them.
func (edits FileEdits) Write() error {
	for _, e := range edits {
		if err := e.write(e.New); err != nil {
			_ = edits.Undo() // the first error says more
			return err
		}
	}
	return nil
}

// Undo restores the files, except those that somebody has changed since Write.
func (edits FileEdits) Undo() (err error) {
	for _, e := range slices.Backward(edits) {
		if now, _ := os.ReadFile(e.Path); string(now) == e.New {
			err = errors.Join(err, e.write(e.Old))
		} else {
			err = errors.Join(err, fault.New("settings", fault.Conflict, "%s has changed meanwhile", e.Path))
		}
	}
	return err
}
