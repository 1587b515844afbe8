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
	dataDir, filePath                                     string
	givenValues, fileValues, userFileValues, storedValues map[string]string
	givenSource                                           map[string]string // flag or variable
}

// ReadSources reads the settings of the peer in data.
func ReadSources(data string, flags *pflag.FlagSet, env EnvLookup) (_ *SettingSources, err error) {
	src := &SettingSources{dataDir: data, filePath: filepath.Join(data, "dfsd.toml")}
	src.userFileValues, err = readUserFile()
	if err != nil {
		return nil, err
	}

	src.fileValues, err = readTOML(src.filePath)
	if src.fileValues == nil && err == nil && data == machineData { // the link went with the data of an earlier peer
		src.fileValues, err = readTOML(machineFile)
		if src.fileValues != nil {
			src.filePath = machineFile
		}
	}
	if err != nil {
		return nil, err
	}

	src.storedValues, err = RememberedFlags(data)
	if err != nil {
		return nil, err
	}

	src.givenValues = map[string]string{}
	src.givenSource = map[string]string{}
	for _, s := range settings {
		text, given := env(envName(s.name))
		source := envName(s.name)
		if flags.Changed(s.name) {
			text = flags.Lookup(s.name).Value.String()
			given = true
			source = "--" + s.name
		}
		if given {
			src.givenSource[s.name] = source
			src.givenValues[s.name], err = absolutePaths(s.name, s.normalize(text), flags)
			if err != nil {
				return nil, fault.Wrap(source, err)
			}
		}
	}

	delete(src.storedValues, supersededBy(src.givenValues))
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
	keep := maps.Clone(src.storedValues)
	maps.Copy(keep, src.givenValues)
	replaceNamesByIDs(keep)
	return keep
}

// value returns the value that wins, and the name of its source in errors.
func (src *SettingSources) value(s settingDef) (v SettingValue, from string) {
	if text, ok := src.givenValues[s.name]; ok {
		if from = src.givenSource[s.name]; from == envName(s.name) {
			return SettingValue{text, FromVariable, from}, from
		}
		return SettingValue{text, FromFlag, from}, from
	}
	if text, ok := src.fileValues[s.name]; ok {
		return SettingValue{text, FromFile, src.filePath}, s.name + " in dfsd.toml"
	}
	if text, ok := src.userFileValues[s.name]; ok {
		dir, _ := ConfigDir() // the file was read from there
		return SettingValue{text, FromFile, filepath.Join(dir, "dfsd.toml")}, s.name + " in the user's dfsd.toml"
	}
	if text, ok := src.storedValues[s.name]; ok {
		return SettingValue{text, FromStored, filepath.Join(src.dataDir, flagsFile)}, s.name + " in " + flagsFile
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
