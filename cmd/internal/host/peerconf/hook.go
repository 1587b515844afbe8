package peerconf

import (
	"path/filepath"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli/human"
)

// HookTarget returns the command or address in a value of on-event. Only "off" means none, because "false" is a
// command.
func HookTarget(text string) string {
	if human.NormalizeWord(text) == "off" {
		return ""
	}
	return text
}

// HookSettings returns Data, Name and OnEvent for a start that has failed. Unlike Resolve, it skips the sources that it
// cannot read. It looks into the data directory only if readData is set.
func HookSettings(data string, readData bool, f *pflag.FlagSet, env EnvLookup) Config {
	var file, stored map[string]string
	if readData {
		file, _ = readTOML(filepath.Join(data, "dfsd.toml"))
		stored, _ = RememberedFlags(data)
	}
	if file == nil && data == machineData {
		file, _ = readTOML(machineFile)
	}

	user, _ := readUserFile()
	value := func(name string) string {
		if flag := f.Lookup(name); flag != nil && flag.Changed {
			return flag.Value.String()
		}
		if v, ok := env(envName(name)); ok {
			return v
		}
		for _, source := range []map[string]string{file, user} {
			if v, ok := source[name]; ok {
				return v
			}
		}
		return stored[name]
	}

	return Config{Data: data, Name: value("name"), OnEvent: HookTarget(value("on-event"))}
}
