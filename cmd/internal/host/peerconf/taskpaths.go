package peerconf

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"dfs/blockstore/disks"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
)

// setTaskPaths checks only the spelling: the peer must still start after a link has changed, or a disk was added.
func setTaskPaths(c *Config, list string) error {
	c.TaskPaths = ""
	if list == "off" {
		return nil
	}
	var paths []string
	for text := range strings.SplitSeq(list, ",") {
		path, err := ExpandHome(strings.TrimSpace(text))
		if err != nil {
			return err
		}
		if !filepath.IsAbs(path) || strings.ContainsFunc(path, unicode.IsControl) {
			return fault.New("task-paths", fault.Invalid, "%q: absolute paths with commas between them, or off", text)
		}
		paths = append(paths, filepath.Clean(path))
	}
	c.TaskPaths = strings.Join(paths, ",")
	return nil
}

// AllowedTaskPaths returns the allowed paths of TaskPaths, each with its real place. The error names the first path
// that is refused; the others are returned nevertheless.
func (c *Config) AllowedTaskPaths() (allowed map[string]string, refusal error) {
	if c.TaskPaths == "" {
		return nil, nil
	}
	protectedPaths, err := c.protectedPaths()
	if err != nil {
		return nil, fault.Wrap("task-paths", err)
	}
	allowed = map[string]string{}
	for path := range strings.SplitSeq(c.TaskPaths, ",") {
		err := checkTaskPath(path, protectedPaths) // first, because access to the drive may wait
		if err == nil {
			real := filepath.Clean(ResolveMountPoint(path))
			if err = checkTaskPath(real, protectedPaths); err == nil {
				allowed[path] = real
				allowed[real] = real
			}
		}
		refusal = cmp.Or(refusal, err)
	}
	return allowed, refusal
}

func checkTaskPath(path string, protectedPaths []string) error {
	overlaps := func(other string) bool {
		return path == other || mounttab.IsBelow(path, other) || mounttab.IsBelow(other, path)
	}
	protectedPaths = slices.Concat(protectedPaths, dfsDirsInHomes(overlaps))
	var why string
	if i := slices.IndexFunc(protectedPaths, overlaps); i >= 0 {
		why = "it overlaps " + protectedPaths[i] + ", a place for data or settings of dfs"
	} else if path == "/tmp" || slices.ContainsFunc([]string{"/dev", "/proc", "/run", "/sys"}, overlaps) {
		why = "that would weaken their sandbox"
	} else {
		return nil
	}
	return cli.Hint(fault.New("task-paths", fault.Invalid, "%s is not shown to tasks: %s", path, why),
		"name only the program's own directory, such as /opt/conda")
}

// accountsFile is a variable for tests.
var accountsFile = "/etc/passwd"

// dfsDirsInHomes returns the wanted ones of the default directories of dfs that the machine's accounts have. Root's
// peer runs tasks as these users, who may have keys of their own peers there. Other homes are not touched: they may
// hang.
func dfsDirsInHomes(wanted func(string) bool) (dirs []string) {
	text, _ := os.ReadFile(accountsFile) // Windows has none
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(line, ":")
		if len(fields) < 7 {
			continue
		}
		for _, below := range []string{".local/share", ".local/state", ".config"} {
			if place := filepath.Join(fields[5], below, "dfs"); wanted(place) {
				if _, err := os.Lstat(place); err == nil {
					dirs = append(dirs, place)
				}
			}
		}
	}
	return dirs
}

// protectedPaths returns the places of dfs's data and settings, as they are named and where their links lead. Those of
// the machine's peer count even if it has none, so /etc and /var/lib are never shown whole.
func (c *Config) protectedPaths() (paths []string, err error) {
	config, _ := ConfigDir() // without a home there is none
	data, _ := DataDir()
	state, _ := userDir("XDG_STATE_HOME", ".local/state", "LOCALAPPDATA")
	candidates := []string{c.Data, c.Mount, c.UnlockFile, machineData, filepath.Dir(machineFile), config, data, state}

	for _, dir := range []string{c.Data, config} { // a link may have moved a part to another disk
		entries, _ := os.ReadDir(dir) // a new peer has none
		for _, e := range entries {
			if e.Type() == os.ModeSymlink {
				candidates = append(candidates, filepath.Join(dir, e.Name()))
			}
		}
	}

	furtherDisks, err := c.furtherDiskPaths()
	if err != nil {
		return nil, err
	}
	for _, path := range furtherDisks {
		candidates = append(candidates, filepath.Join(path, disks.Folder))
	}

	for _, path := range candidates {
		if path != "" {
			paths = append(paths, path, ResolveMountPoint(path))
		}
	}
	return paths, nil
}

// taskPathWarnings says why tasks do not see some of TaskPaths.
func (c *Config) taskPathWarnings() (warnings []string) {
	allowed, err := c.AllowedTaskPaths()
	if err != nil {
		warnings = append(warnings, fault.Text(err)+"; "+fault.NextStep(err))
	}
	for path := range strings.SplitSeq(c.TaskPaths, ",") {
		if real, ok := allowed[path]; ok {
			if _, err := os.Lstat(real); isMissing(err) {
				warnings = append(warnings, "--task-paths: "+path+" does not exist; tasks see it once it does")
			}
		}
	}
	return warnings
}
