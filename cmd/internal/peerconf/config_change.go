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
	"dfs/cmd/internal/human"
	"dfs/net/fault"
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
	ch := SettingsChange{Set: map[string]string{}}
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	AddFlags(f)
	for len(args) > 0 {
		args = append(strings.SplitN(args[0], "=", 2), args[1:]...) // NAME=VALUE, as in layouts and quotas
		s, err := settingNamed(human.SettingName(args[0]))
		if err != nil {
			return ch, err
		}

		if len(args) == 1 || (args[1] == "" && (s.text != "" || s.flag)) {
			return ch, cli.Hint(fault.New(s.name, fault.Invalid, "the value is missing"),
				"add it; for the default: dfsd config unset %s", s.name)
		}

		var text string
		text, args = s.kind.CutValue(args[1:])
		switch {
		case !utf8.ValidString(text):
			return ch, fault.New(s.name, fault.Invalid, "the value is not UTF-8")
		case f.Changed(s.name) && !s.list && s.name != "disk":
			return ch, fault.New(s.name, fault.Invalid, "it takes only one value")
		case f.Set(s.name, text) != nil: // only switches check their value here
			return ch, human.SwitchError(s.name, text)
		}

		ch.Set[s.name], err = absolutePaths(s.name, f.Lookup(s.name).Value.String(), f)
		if err != nil {
			return ch, err
		}
	}
	return ch, cmp.Or(ambiguousPair(people.User, ch.Set["map-user"]), ambiguousPair(people.Group, ch.Set["map-group"]))
}

// SettingInWords says how a setting understands a valid text: "6m" is "6 minutes". Texts without a unit stay.
func SettingInWords(name, text string) string {
	s, _ := settingNamed(name)
	text = s.normalize(text)
	switch {
	case text == "0" && s.zero != "":
		return "0 (" + s.zero + ")"
	case s.kind.InWords(text) != "":
		return s.kind.InWords(text)
	}
	return text
}

// Apply makes a change in memory, and returns the edits that store it. The caller checks the result with Config.
//
// A value goes into the peer's dfsd.toml if a dfsd.toml has the setting, and otherwise into flagsFile. The user's
// dfsd.toml stays as it is, because other peers may read it.
func (in *SettingSources) Apply(ch SettingsChange) (FileEdits, error) {
	replaceNamesByIDs(ch.Set)
	for _, name := range ch.Names() {
		if err := in.checkChange(name, ch); err != nil {
			return nil, err
		}
	}

	file, err := newFileEdit(in.filePath)
	if err != nil {
		return nil, err
	}
	kept, err := newFileEdit(filepath.Join(in.data, flagsFile))
	if err != nil {
		return nil, err
	}

	delete(in.kept, supersededBy(ch.Set))
	for _, name := range ch.Names() {
		text, set := ch.Set[name]
		_, inFile := in.file[name]
		_, inUser := in.user[name]
		switch {
		case !set:
			delete(in.kept, name)
			file.New = replaceStatement(file.New, name, "")
		case inFile && text == in.file[name]:
		case inFile || inUser:
			file.New = replaceStatement(file.New, name, tomlStatement(name, text))
			file.Private = file.Private || name == SecretSetting
		default:
			in.kept[name] = text
		}
	}

	kept.Old = cmp.Or(kept.Old, "{}")
	kept.New = flagsText(in.kept)
	in.file, err = parseTOML(in.filePath, []byte(file.New))
	return slices.DeleteFunc(FileEdits{file, kept}, func(e FileEdit) bool { return e.Old == e.New }), err
}

// checkChange checks one setting of a change by itself.
func (in *SettingSources) checkChange(name string, ch SettingsChange) error {
	s, err := settingNamed(name)
	if err != nil {
		return err
	}

	text, set := ch.Set[name]
	by := in.givenBy[name]
	if set && by != "" && text == in.toRemember()[name] {
		by = ""
	} else if set && name == supersededBy(in.given) {
		by = in.givenBy[map[string]string{"mount": "no-mount", "no-mount": "mount"}[name]]
	}

	switch now, _ := in.value(s); {
	case OnlyAtCreation(name):
		return cli.Hint(fault.New(name, fault.Refused, "only the creation of a cluster reads this setting"), "%s",
			creationOnly[name])
	case by != "":
		return cli.Hint(fault.New(name, fault.Refused, "the peer was started with %s, which overrides a stored value",
			by),
			"dfsd stop, this command again, and a start without %s", by)
	case !set && now.Source == FromFile && now.Where != in.filePath:
		return cli.Hint(fault.New(name, fault.Refused, "%s sets it for all peers of this user", now.Where),
			"delete its line there, then dfsd reload")
	case text == "":
		return nil
	case name == "listen" && strings.HasSuffix(text, ":0"):
		return cli.Hint(fault.New(name, fault.Invalid, "the other peers need a fixed port"), "name one, such as :9001")
	}

	c := Config{Data: in.data}
	if err := s.set(&c, s.normalize(text)); err != nil {
		if strings.HasPrefix(fault.Text(err), name+": ") {
			return err
		}
		return fault.Wrap(name, err)
	}
	if c.HasTinyCapacity() {
		return c.capacityError(name)
	}
	return nil
}

// tomlStatement returns a setting as TOML.
func tomlStatement(name, text string) string {
	var value any = text
	if s, _ := settingNamed(name); s.flag {
		value, _ = human.ParseSwitch(text) // checkChange has checked both
	} else if name == "disk" {
		value = strings.Split(text, "\n")
	}
	line, _ := toml.Marshal(map[string]any{name: value}) // plain data
	return strings.TrimSpace(string(line))
}

// replaceStatement replaces or adds the statement of a setting in valid TOML; "" deletes it. All comments stay.
func replaceStatement(text, name, with string) string {
	start := 0
	end := 0
	for line := range strings.Lines(text) {
		end += len(line)
		var parsed map[string]any
		if toml.Unmarshal([]byte(text[start:end]), &parsed) != nil {
			continue // the value has more lines
		}
		if _, found := parsed[name]; found {
			if with = strings.TrimSpace(with + " " + commentsIn(text[start:end])); with != "" {
				with += line[len(strings.TrimRight(line, "\r\n")):]
			}
			return text[:start] + with + text[end:]
		}
		start = end
	}

	if with == "" {
		return text
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + with + "\n"
}

// commentsIn returns the comments of one statement. The parser tells them from a # in a string.
func commentsIn(statement string) (all string) {
	for i := 0; i < len(statement); i++ {
		if statement[i] == '#' && (isTOML(statement[:i]) || isTOML(statement[:i]+"]")) {
			comment, _, _ := strings.Cut(statement[i:], "\n")
			all = all + comment + "\n"
			i = i + len(comment)
		}
	}
	return all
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
		return FileEdit{}, fault.WrapKind("settings", fault.Permission, err)
	}
	return FileEdit{Path: path, Old: string(text), New: string(text)}, nil
}

func (e FileEdit) write(text string) error {
	mode := os.FileMode(0o600)
	if info, err := os.Stat(e.Path); err == nil && !e.Private {
		mode = info.Mode().Perm()
	}
	err := disk.ReplaceWithMode(filepath.Dir(e.Path), filepath.Base(e.Path), []byte(text), mode)
	return cli.Hint(fault.WrapKind("settings", fault.Permission, err), "edit %s, then dfsd reload", e.Path)
}

// FileEdits store one or more changes.
type FileEdits []FileEdit

// Write writes the files. After an error it restores them.
func (all FileEdits) Write() error {
	for _, e := range all {
		if err := e.write(e.New); err != nil {
			_ = all.Undo() // the first error says more
			return err
		}
	}
	return nil
}

// Undo restores the files, except those that somebody has changed since Do.
func (all FileEdits) Undo() (err error) {
	for _, e := range slices.Backward(all) {
		if now, _ := os.ReadFile(e.Path); string(now) == e.New {
			err = errors.Join(err, e.write(e.Old))
		} else {
			err = errors.Join(err, fault.New("settings", fault.Conflict, "%s has changed meanwhile", e.Path))
		}
	}
	return err
}
