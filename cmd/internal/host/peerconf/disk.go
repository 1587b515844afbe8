package peerconf

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"dfs/blockstore/disks"
	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// ParseDisk reads DIR or DIR:SIZE. A relative DIR lies in base, or in the current directory if base is "".
func ParseDisk(text, base string) (spec admin.DiskAsk, err error) {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return spec, fault.New("disk", fault.Invalid, "%q is not printable UTF-8", text)
	}

	dir, size := splitDisk(text, runtime.GOOS == "windows")
	if size != "" {
		spec.Bytes, err = human.ParseSize(size)
		if err != nil {
			if _, statErr := os.Stat(text); statErr != nil {
				return spec, err
			}
			dir = text // its name has a colon
		}
	}

	switch {
	case dir == "":
		return spec, fault.New("disk", fault.Invalid, "%q: write DIR or DIR:SIZE", text)
	case spec.Bytes > 0 && spec.Bytes < 1<<20:
		return spec, cli.Hint(fault.New("disk", fault.Invalid, "a size of %d bytes is less than 1 MiB", spec.Bytes),
			"give it a unit, such as %s:200G", dir)
	}

	if dir, err = ExpandHome(dir); err != nil {
		return spec, err
	}
	if base != "" && !filepath.IsAbs(dir) {
		dir = filepath.Join(base, dir)
	}
	spec.Path, err = filepath.Abs(dir)
	return spec, fault.WrapKind("disk", fault.Invalid, err)
}

// splitDisk cuts the size off DIR:SIZE. With hasDriveLetters, the colon of a drive letter belongs to DIR, and a letter
// alone means the top of that drive.
func splitDisk(text string, hasDriveLetters bool) (dir, size string) {
	dir = text
	if i := strings.LastIndexByte(text, ':'); i >= 0 && !strings.ContainsAny(text[i:], `/\`) {
		dir, size = text[:i], text[i+1:]
	}
	if letter := strings.TrimSuffix(dir, ":"); hasDriveLetters && len(letter) == 1 && len(text) > 1 {
		dir = letter + `:\`
	}
	return dir, size
}

// resolveDisks reads one disk a line, and returns them with absolute paths and sizes in bytes.
func resolveDisks(lines, base string) (string, error) {
	var paths, resolved []string
	for line := range strings.SplitSeq(lines, "\n") {
		if line == "" {
			continue
		}
		d, err := ParseDisk(line, base)
		if err != nil {
			return "", err
		}
		text := fmt.Sprintf("%s:%d", d.Path, d.Bytes)
		if slices.Contains(resolved, text) {
			continue
		}
		if slices.Contains(paths, d.Path) {
			return "", fault.New("disk", fault.Invalid, "%s is named twice, with different sizes", d.Path)
		}
		paths = append(paths, d.Path)
		resolved = append(resolved, text)
	}
	return strings.Join(resolved, "\n"), nil
}

func setDisks(c *Config, lines string) (err error) {
	c.Disks, err = resolveDisks(lines, c.Data)
	return err
}

// givenDisks returns the disks of the repeated flag, or else those of the variable, which has commas between them.
func givenDisks(f *pflag.FlagSet, variable string) (string, error) {
	list := strings.Split(variable, ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	if f.Changed("disk") {
		list, _ = f.GetStringArray("disk") // AddFlags has made it so
	}
	return joinDisks(list, "")
}

// joinDisks is resolveDisks for a list, whose texts may have line breaks by mistake.
func joinDisks(list []string, base string) (string, error) {
	if i := slices.IndexFunc(list, func(s string) bool { return strings.Contains(s, "\n") }); i >= 0 {
		_, err := ParseDisk(list[i], base)
		return "", err
	}
	return resolveDisks(strings.Join(list, "\n"), base)
}

// DiskList returns the further disks.
func (c *Config) DiskList() (list []admin.DiskAsk) {
	for line := range strings.SplitSeq(c.Disks, "\n") {
		if d, err := ParseDisk(line, ""); err == nil { // only the empty line fails
			list = append(list, d)
		}
	}
	return list
}

// furtherDiskPaths returns the directories of the further disks that the peer has, and of those in its settings.
func (c *Config) furtherDiskPaths() (paths []string, err error) {
	var added struct{ Disks []disks.DiskSpec } // disks.ListOffline would wake them
	text, err := os.ReadFile(filepath.Join(c.Data, disks.ListFile))
	if err == nil {
		err = json.Unmarshal(text, &added)
	}
	if err != nil && !isMissing(err) {
		return nil, fault.Wrap(disks.ListFile, err)
	}

	for _, d := range added.Disks {
		paths = append(paths, d.Path)
	}
	for _, d := range c.DiskList() {
		paths = append(paths, d.Path)
	}
	return paths, nil
}
