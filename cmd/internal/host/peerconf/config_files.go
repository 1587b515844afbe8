package peerconf

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/BurntSushi/toml"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

func readUserFile() (map[string]string, error) {
	dir, err := ConfigDir()
	if err != nil {
		return nil, nil // no home, no file
	}
	return readTOML(filepath.Join(dir, "dfsd.toml"))
}

// readTOML returns the settings in a file; no file, no settings. fault.Invalid for unknown ones.
func readTOML(path string) (map[string]string, error) {
	text, err := os.ReadFile(path)
	if isMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, oserr.Wrap("settings", err)
	}
	return parseTOML(path, text)
}

func parseTOML(path string, saved []byte) (map[string]string, error) {
	text := cli.DecodeText(string(saved))
	var raw map[string]any
	if _, err := toml.Decode(text, &raw); err != nil {
		return nil, syntaxError(path, text, err)
	}

	values := map[string]string{}
	for writtenName, v := range raw {
		name := human.SettingName(writtenName)
		if name != writtenName && raw[name] != nil {
			return nil, fault.New("settings", fault.Invalid, "%s: %s and %s are the same setting", path, name,
				writtenName)
		}
		if name != "data" && !slices.ContainsFunc(settings, func(s settingDef) bool { return s.name == name }) {
			return nil, fault.New("settings", fault.Invalid, "%s: there is no setting %q", path, name)
		}
		if array, isArray := v.([]any); isArray {
			var err error
			if v, err = joinList(name, array); err != nil {
				return nil, fault.Wrap("settings: "+path, err)
			}
		}

		switch v := v.(type) {
		case string:
			values[name] = v
		case int64:
			values[name] = strconv.FormatInt(v, 10)
		case bool:
			values[name] = strconv.FormatBool(v)
		default:
			return nil, fault.New("settings", fault.Invalid, "%s: %s must be a text, a whole number, true or false",
				path, name)
		}
	}
	return values, nil
}

// isMissing reports whether err means that there is no such file, also because the data directory is a file: CheckData
// reports that.
func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || oserr.Is(err, syscall.ENOTDIR)
}

// flagsFile remembers the settings of `dfsd up`, so that `dfsd up --data DIR` alone starts the peer again.
const flagsFile = "flags.json"

// RememberedFlags returns the settings of the last start in data.
func RememberedFlags(data string) (map[string]string, error) {
	values := map[string]string{}
	text, err := os.ReadFile(filepath.Join(data, flagsFile))
	if isMissing(err) {
		return values, nil
	}
	if err != nil {
		return nil, oserr.Wrap("remembered flags", err)
	}
	if err := json.Unmarshal(text, &values); err != nil {
		return nil, cli.Hint(fault.New("remembered flags", fault.Corrupt, "%s", filepath.Join(data, flagsFile)),
			"remove that file and name the flags again")
	}
	return values, nil
}

// RememberFlags replaces the settings remembered for data. A power cut leaves the old or the new ones.
func RememberFlags(data string, values map[string]string) error {
	path := filepath.Join(data, flagsFile)
	text := flagsText(values)
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return nil
	}
	return oserr.Wrap("remember flags", disk.Replace(data, flagsFile, []byte(text)))
}

func flagsText(values map[string]string) string {
	text, _ := json.MarshalIndent(values, "", "  ") // plain data
	return string(text) + "\n"
}

// ForgetFlags removes the settings remembered for data, if there are any.
func ForgetFlags(data string) error {
	if err := os.Remove(filepath.Join(data, flagsFile)); !errors.Is(err, fs.ErrNotExist) {
		return oserr.Wrap("forget flags", err)
	}
	return nil
}

// IsKnownPeer reports whether `dfsd up` or `join` has run in data before.
func IsKnownPeer(data string) bool {
	_, err := os.Stat(filepath.Join(data, flagsFile))
	return err == nil
}
