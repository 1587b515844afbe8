package peerconf

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// Kinds of sources, as `dfsd config --json` names them.
const (
	FromFlag     = "flag"
	FromVariable = "variable"
	FromFile     = "file"
	FromStored   = "stored" // in flagsFile
	FromDefault  = "default"
)

// SettingValue is the text of a setting, and its source.
type SettingValue struct {
	Text   string `json:"value"`
	Source string `json:"source"`
	Where  string `json:"where,omitempty"` // the flag, the variable or the path
}

// SettingSources has the texts of a peer's settings, unchecked, from each place that may have some.
type SettingSources struct {
	data, filePath            string
	given, file, user, stored map[string]string
	givenBy                   map[string]string // flag or variable
}

// ReadSources reads the settings of the peer in data.
func ReadSources(data string, flags *pflag.FlagSet, env EnvLookup) (_ *SettingSources, err error) {
	src := &SettingSources{data: data, filePath: filepath.Join(data, "dfsd.toml")}
	src.user, err = readUserFile()
	if err != nil {
		return nil, err
	}

	src.file, err = readTOML(src.filePath)
	if src.file == nil && err == nil && data == machineData { // the link went with the data of an earlier peer
		src.file, err = readTOML(machineFile)
		if src.file != nil {
			src.filePath = machineFile
		}
	}
	if err != nil {
		return nil, err
	}

	src.stored, err = RememberedFlags(data)
	if err != nil {
		return nil, err
	}

	src.given = map[string]string{}
	src.givenBy = map[string]string{}
	for _, s := range settings {
		text, given := env(envName(s.name))
		by := envName(s.name)
		if flags.Changed(s.name) {
			text = flags.Lookup(s.name).Value.String()
			given = true
			by = "--" + s.name
		}
		if given {
			src.givenBy[s.name] = by
			src.given[s.name], err = absolutePaths(s.name, s.normalize(text), flags)
			if err != nil {
				return nil, fault.Wrap(by, err)
			}
		}
	}

	delete(src.stored, supersededBy(src.given))
	return src, nil
}

// absolutePaths makes the paths in the text of a flag or variable independent of the current directory.
func absolutePaths(name, text string, f *pflag.FlagSet) (string, error) {
	switch {
	case text == "":
	case name == "disk":
		return givenDisks(f, text)
	case name == "mount":
		point, err := absMount(text)
		return point, fault.WrapKind("mount", fault.Invalid, err)
	case name == "unlock-file":
		return absFile(text)
	}
	return text, nil
}

// supersededBy returns the stored setting that newer ones replace besides themselves, or "".
func supersededBy(newer map[string]string) string {
	switch {
	case newer["mount"] != "" && newer["no-mount"] == "":
		return "no-mount"
	case newer["no-mount"] == "true" && newer["mount"] == "":
		return "mount"
	}
	return ""
}

// toRemember returns the settings to remember for later starts.
func (src *SettingSources) toRemember() map[string]string {
	keep := maps.Clone(src.stored)
	maps.Copy(keep, src.given)
	replaceNamesByIDs(keep)
	return keep
}

// value returns the value that wins, and the name of its source in errors.
func (src *SettingSources) value(s settingDef) (v SettingValue, from string) {
	if text, ok := src.given[s.name]; ok {
		if from = src.givenBy[s.name]; from == envName(s.name) {
			return SettingValue{text, FromVariable, from}, from
		}
		return SettingValue{text, FromFlag, from}, from
	}
	if text, ok := src.file[s.name]; ok {
		return SettingValue{text, FromFile, src.filePath}, s.name + " in dfsd.toml"
	}
	if text, ok := src.user[s.name]; ok {
		dir, _ := ConfigDir() // the file was read from there
		return SettingValue{text, FromFile, filepath.Join(dir, "dfsd.toml")}, s.name + " in the user's dfsd.toml"
	}
	if text, ok := src.stored[s.name]; ok {
		return SettingValue{text, FromStored, filepath.Join(src.data, flagsFile)}, s.name + " in " + flagsFile
	}

	v = SettingValue{Text: s.defaultText, Source: FromDefault}
	if s.isSwitch {
		v.Text = strconv.FormatBool(s.name == "allow-other" && os.Geteuid() == 0)
	} else if s.name == "name" {
		v.Text = defaultName()
	}
	return v, ""
}

// Values returns the value of each setting.
func (src *SettingSources) Values() map[string]SettingValue {
	values := map[string]SettingValue{}
	for _, s := range settings {
		values[s.name], _ = src.value(s)
	}
	return values
}

// CheckSettingName returns fault.Invalid unless a setting has this name.
func CheckSettingName(name string) error {
	_, err := settingNamed(name)
	return err
}

func settingNamed(name string) (settingDef, error) {
	nearest := slices.MinFunc(settings, func(a, b settingDef) int {
		return cli.EditDistance(name, a.name) - cli.EditDistance(name,
			b.name)
	})
	if nearest.name == name {
		return nearest, nil
	}
	err := fault.New("config", fault.Invalid, "there is no setting %q", name)
	switch {
	case name == "data", name == "unlock":
		err = cli.Hint(fault.New("config", fault.Invalid, "--%s is not stored with a peer", name), "give it to dfsd up")
	case cli.EditDistance(name, nearest.name) <= 2:
		err = cli.Hint(err, "write %s", nearest.name)
	default:
		err = cli.Hint(err, "to list the settings: dfsd config")
	}
	return settingDef{}, err
}
